{{/* The prefix of all names. It leaves room for "-controller" and a StatefulSet's revision hash. */}}
{{- define "klamm.name" -}}
{{- ternary .Release.Name (printf "%s-klamm" .Release.Name) (contains "klamm" .Release.Name) | trunc 41 | trimSuffix "-" -}}
{{- end -}}

{{- define "klamm.labels" -}}
app.kubernetes.io/name: klamm
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The labels that the values add to a pod, as YAML. The argument is their map. */}}
{{- define "klamm.podLabels" -}}
{{- range $key, $value := . }}
{{- if has $key (list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" "klamm/broker") }}
{{- fail (printf "the chart selects pods by the label %s; remove it from podLabels, rollout.podLabels and console.podLabels" $key) }}
{{- end }}
{{ quote $key }}: {{ quote $value }}
{{- end }}
{{- end -}}

{{/* The DNS domain of the pods. */}}
{{- define "klamm.domain" -}}
{{ include "klamm.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The number of nodes that are only brokers. */}}
{{- define "klamm.brokers" -}}
{{- if kindIs "invalid" .Values.brokers.replicas -}}
{{ ternary 3 0 (eq .Values.quorum "split") }}
{{- else -}}
{{ int .Values.brokers.replicas }}
{{- end -}}
{{- end -}}

{{- define "klamm.clusterId" -}}
{{- $derived := printf "%s/%s" .Release.Namespace .Release.Name | sha256sum | trunc 21 | printf "%sA" -}}
{{- default $derived .Values.clusterId -}}
{{- end -}}

{{/* The values that cannot change once the cluster has data. */}}
{{- define "klamm.fixed" -}}
quorum={{ .Values.quorum }} clusterId={{ include "klamm.clusterId" . }}
{{- end -}}

{{/* The values that Kubernetes cannot change in a pool's StatefulSet. The argument is the pool. */}}
{{- define "klamm.storage" -}}
{{- printf "size=%v className=%s volumes=%d" .storage.size (default "" .storage.className) (len (splitList " " (include "klamm.claims" .))) -}}
{{- end -}}

{{/*
A checksum of the chart's version and the values, which the StatefulSets carry. The rollout waits for it.
It also makes Argo CD, which compares no hooks, notice a value that only a hook reads.
Neither the nodes nor the hooks read the values of the console.
*/}}
{{- define "klamm.revision" -}}
{{- list .Chart.Version (omit .Values "global" "console") | toJson | sha256sum | trunc 16 -}}
{{- end -}}

{{/* The names of the pods that are brokers, separated by spaces. */}}
{{- define "klamm.brokerPods" -}}
{{- $name := include "klamm.name" . -}}
{{- $pods := list -}}
{{- if eq .Values.quorum "combined" -}}
{{- range until (int .Values.controllers.replicas) }}{{ $pods = append $pods (printf "%s-controller-%d" $name .) }}{{ end -}}
{{- end -}}
{{- range until (int (include "klamm.brokers" .)) }}{{ $pods = append $pods (printf "%s-broker-%d" $name .) }}{{ end -}}
{{- if not $pods }}{{ fail "a split quorum needs brokers; set brokers.replicas to 1 or more" }}{{ end -}}
{{- join " " $pods -}}
{{- end -}}

{{- define "klamm.image" -}}
image: {{ printf "%s:%v" .Values.image.repository .Values.image.tag | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end -}}

{{/*
Every template begins with this. helm upgrade --reuse-values takes the defaults of the installed
chart, so the values that earlier versions lack get their defaults here too.
*/}}
{{- define "klamm.defaults" -}}
{{- $defaults := dict
  "rollout" (dict "policy" "can-stop" "settleSeconds" 30 "timeoutSeconds" 3600
    "resources" (dict "requests" (dict "cpu" "10m" "memory" "64Mi") "limits" (dict "memory" "1Gi")))
  "tls" (dict "secretName" "" "subject" "CN=klamm" "clientAuth" "none")
  "sasl" dict
  "authorization" dict
  "external" (dict "type" "LoadBalancer")
  "rack" (dict "label" "topology.kubernetes.io/zone")
  "tieredStorage" (dict "accessKeyIdKey" "AWS_ACCESS_KEY_ID" "secretAccessKeyKey" "AWS_SECRET_ACCESS_KEY")
  "backup" dict
  "monitoring" dict
  "console" (dict "resources" (dict "requests" (dict "cpu" "50m" "memory" "256Mi") "limits" (dict "memory" "512Mi")))
-}}
{{- range $section, $keys := $defaults -}}
{{- if not (hasKey $.Values $section) }}{{ $_ := set $.Values $section dict }}{{ end -}}
{{- range $key, $value := $keys -}}
{{- if not (hasKey (get $.Values $section) $key) }}{{ $_ := set (get $.Values $section) $key $value }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if not (hasKey .Values "spreadOverZones") }}{{ $_ := set .Values "spreadOverZones" true }}{{ end -}}
{{- if or (not (hasKey .Values "podSecurityContext")) (not (hasKey .Values "spreadOverNodes")) -}}
{{- $context := dict "runAsNonRoot" true "fsGroup" 1000 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- range $key, $value := .Values.podSecurityContext }}{{ $_ := set $context $key $value }}{{ end -}}
{{- $_ := set .Values "podSecurityContext" $context -}}
{{- end -}}
{{- end -}}
