{{/* The console has a name of its own, so that no selector for the nodes matches its pod. */}}
{{- define "klamm.console.labels" -}}
app.kubernetes.io/name: klamm-console
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Whether other pods can reach the console. It is empty if the console listens only on localhost. */}}
{{- define "klamm.console.exposed" -}}
{{- with .Values.console }}{{ if or .tlsSecretName .trustedProxies .allowAnonymous }}true{{ end }}{{ end -}}
{{- end -}}

{{/* The security protocol that the values tls and sasl give the clients' listener. */}}
{{- define "klamm.console.protocol" -}}
{{- if .Values.sasl.enabled }}SASL_SSL{{ else if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end -}}
{{- end -}}

{{/* Refuses the values with which the console would not work, or would be open by accident. */}}
{{- define "klamm.console.check" -}}
{{- $v := .Values -}}
{{- $console := $v.console -}}
{{- if eq $v.tls.clientAuth "required" -}}
{{- fail "console.enabled conflicts with tls.clientAuth=required, because the console has no client certificate; use sasl.enabled with tls.clientAuth=requested" -}}
{{- end -}}
{{- $listener := printf "BROKER:%s" (include "klamm.console.protocol" .) -}}
{{- with get $v.config "listener.security.protocol.map" -}}
{{- if not (has $listener (toString . | upper | nospace | splitList ",")) -}}
{{- fail (printf "console.enabled needs %s in config.listener.security.protocol.map; secure that listener with the values tls and sasl" $listener) -}}
{{- end -}}
{{- end -}}
{{- if and $console.tlsSecretName (has $console.tlsSecretName (list $v.tls.secretName $v.external.tlsSecretName)) -}}
{{- fail "console.tlsSecretName names a Secret with the brokers' key; give the console a certificate of its own" -}}
{{- end -}}
{{- if $v.sasl.enabled -}}
{{- if $console.allowAnonymous }}{{ fail "console.allowAnonymous conflicts with sasl.enabled, with which every user logs in; set console.tlsSecretName or console.trustedProxies instead" }}{{ end -}}
{{- else if $console.trustedProxies -}}
{{- fail "console.trustedProxies needs a login; set sasl.enabled, or replace it with console.allowAnonymous=true" -}}
{{- else if and $console.tlsSecretName (not $console.allowAnonymous) -}}
{{- fail "with console.tlsSecretName, anyone who reaches the console could read the cluster without a login; set sasl.enabled, or console.allowAnonymous=true" -}}
{{- else if and $console.allowAnonymous $console.allowChanges -}}
{{- fail "console.allowChanges conflicts with console.allowAnonymous, because remote changes need a login; remove one of them" -}}
{{- end -}}
{{- range list "hosts" "allowFrom" "serviceAnnotations" -}}
{{- if and (get $console .) (not (include "klamm.console.exposed" $)) -}}
{{- fail (printf "console.%s has no effect while the console listens on localhost; set console.tlsSecretName or console.trustedProxies, or console.allowAnonymous without sasl" .) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The arguments of the console's container, as YAML. */}}
{{- define "klamm.console.args" -}}
{{- $v := .Values -}}
{{- $console := $v.console -}}
{{- $name := include "klamm.name" . -}}
{{- /* The brokers' certificate must have the pods' names, but need not have that of the Service. */ -}}
{{- $servers := list -}}
{{- range $i, $pod := splitList " " (include "klamm.brokerPods" .) -}}
{{- if lt $i 3 }}{{ $servers = append $servers (printf "%s.%s:9092" $pod (include "klamm.domain" $)) }}{{ end -}}
{{- end -}}
- console
- --bootstrap-server={{ join "," $servers }}
- --security-protocol={{ include "klamm.console.protocol" . }}
- --cluster-name={{ .Release.Namespace }}/{{ .Release.Name }}
- --health-listen=:9404
- --wait
{{- if $v.tls.secretName }}
- --tls-ca=/mnt/shared/trust/ca.crt
{{- end }}
{{- if $v.sasl.enabled }}
- --login
{{- if not (or (hasKey $v.config "sasl.enabled.mechanisms") (hasKey $v.config "listener.name.broker.sasl.enabled.mechanisms")) }}
- --sasl-mechanism=SCRAM-SHA-512
{{- end }}
{{- end }}
{{- if include "klamm.console.exposed" . }}
{{- $service := printf "%s-console.%s" $name .Release.Namespace }}
{{- $hosts := list (printf "%s-console" $name) $service (printf "%s.svc" $service) (printf "%s.svc.%s" $service $v.clusterDomain) }}
- --listen=:8080
- --allow-host={{ concat $hosts (default list $console.hosts) | join "," }}
{{- else }}
- --listen=127.0.0.1:8080
{{- end }}
{{- if $console.tlsSecretName }}
- --https-cert=/mnt/shared/https/tls.crt
- --https-key=/mnt/shared/https/tls.key
{{- end }}
{{- with $console.trustedProxies }}
- {{ printf "--trusted-proxy=%s" (join "," .) | quote }}
{{- end }}
{{- with $console.pathPrefix }}
- --path-prefix={{ . }}
{{- end }}
{{- if $console.allowAnonymous }}
- --allow-remote
{{- end }}
{{- if $console.allowChanges }}
- --allow-changes
{{- end }}
{{- range $console.extraArgs }}
- {{ quote . }}
{{- end }}
{{- end -}}
