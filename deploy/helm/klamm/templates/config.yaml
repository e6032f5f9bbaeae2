{{- /* Refuses values that contradict each other, and records those that cannot change. */}}
{{- include "klamm.defaults" . }}
{{- $name := include "klamm.name" . }}
{{- $v := .Values }}
{{- if not $v.tls.secretName }}
{{- if or $v.sasl.enabled $v.authorization.enabled $v.external.tlsSecretName (include "klamm.trustBundle" .) (ne $v.tls.clientAuth "none") }}
{{- fail "sasl, authorization, tls.clientAuth, tls.trustBundle and external.tlsSecretName need tls.secretName, because the nodes authenticate each other by certificate" }}
{{- end }}
{{- end }}
{{- if and ($v.tls.trustBundle).configMapName ($v.tls.trustBundle).secretName }}{{ fail "tls.trustBundle.configMapName conflicts with tls.trustBundle.secretName; remove one of them" }}{{ end }}
{{- if and $v.external.enabled (not (or $v.sasl.enabled (eq $v.tls.clientAuth "required") $v.authorization.enabled $v.external.allowAnonymous)) }}
{{- fail "anyone who reaches the external listener would have all rights; set sasl.enabled, tls.clientAuth=required or authorization.enabled, or external.allowAnonymous=true" }}
{{- end }}
{{- if and $v.sasl.users (not $v.sasl.enabled) }}{{ fail "sasl.users has no effect without sasl.enabled=true" }}{{ end }}
{{- if and $v.authorization.superUsers (not $v.authorization.enabled) }}{{ fail "authorization.superUsers has no effect without authorization.enabled=true" }}{{ end }}
{{- if and $v.rack.enabled (hasKey $v.config "broker.rack") }}{{ fail "config.broker.rack conflicts with rack.enabled; remove one of them" }}{{ end }}
{{- range list "endpoint" "region" "secretName" "caSecretName" "serviceAccountAnnotations" }}
{{- if and (get $v.tieredStorage .) (not $v.tieredStorage.url) }}{{ fail (printf "tieredStorage.%s has no effect without tieredStorage.url" .) }}{{ end }}
{{- end }}
{{- if and $v.tieredStorage.caSecretName (hasPrefix "http://" (default "" $v.tieredStorage.endpoint)) }}{{ fail "tieredStorage.caSecretName needs an endpoint with https://" }}{{ end }}
{{- $keys := list "klamm.remote.s3.access.key.id" "klamm.remote.s3.secret.access.key" }}
{{- /* Values for chart 0.1.0, which has no tieredStorage, may hold the synonyms. */}}
{{- if $v.tieredStorage.url }}{{ $keys = concat $keys (list "rsm.config.storage.aws.access.key.id" "rsm.config.storage.aws.secret.access.key") }}{{ end }}
{{- range $keys }}
{{- $isReference := regexMatch `^\$\{[^:}]+:[^}]+\}$` (toString (get $v.config .)) }}
{{- if and (hasKey $v.config .) $v.tieredStorage.secretName }}{{ fail (printf "config.%s conflicts with tieredStorage.secretName; remove one of them" .) }}{{ end }}
{{- if and (hasKey $v.config .) (not $isReference) }}{{ fail (printf "config.%s would be visible in the pods' annotations; use tieredStorage.secretName" .) }}{{ end }}
{{- end }}
{{- range list "klamm.remote.source.s3.access.key.id" "klamm.remote.source.s3.secret.access.key" }}
{{- if and (hasKey $v.config .) (not (regexMatch `^\$\{[^:}]+:[^}]+\}$` (toString (get $v.config .)))) }}{{ fail (printf "config.%s would be visible in the pods' annotations; use a config provider's reference, such as ${env:NAME}" .) }}{{ end }}
{{- end }}
{{- if ge (int $v.rollout.settleSeconds) (int $v.rollout.timeoutSeconds) }}{{ fail "rollout.timeoutSeconds must be greater than rollout.settleSeconds" }}{{ end }}

{{- /* lookup finds nothing under helm template, so the check repeats this. Here it also covers --no-hooks. */}}
{{- $current := lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- $fixed := include "klamm.fixed" . }}
{{- /* The second ConfigMap outlasts helm uninstall, as the claims do. */}}
{{- range list $current (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-founded" $name)) }}
{{- $installed := regexReplaceAll " controllers.replicas=[0-9]+" (dig "metadata" "annotations" "klamm/quorum" $fixed .) "" }}
{{- if ne $installed $fixed }}
{{- fail (printf "the release was installed with %s, which cannot change to %s; restore the values" $installed $fixed) }}
{{- end }}
{{- end }}

{{- /* Pods of chart 0.1.0 mount this ConfigMap, so its data stays as it is until they are replaced. */}}
{{- $mounted := false }}
{{- if $current.data }}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
{{- range .spec.volumes }}{{ if eq (dig "configMap" "name" "" .) $name }}{{ $mounted = true }}{{ end }}{{ end }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
  annotations:
    klamm/quorum: {{ $fixed | quote }}
    # Argo CD renders without lookup, and would remove the data.
    argocd.argoproj.io/hook: Skip
{{- if $mounted }}
data: {{ toJson $current.data }}
{{- end }}
