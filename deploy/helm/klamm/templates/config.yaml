{{- $name := include "klamm.name" . }}
{{- /* Nodes with different voters or cluster IDs cannot form one quorum. */}}
{{- $fixed := printf "quorum=%s controllers.replicas=%d clusterId=%s" .Values.quorum (int .Values.controllers.replicas) (include "klamm.clusterId" .) }}
{{- $installed := dig "metadata" "annotations" "klamm/quorum" $fixed (lookup "v1" "ConfigMap" .Release.Namespace $name) }}
{{- if ne $installed $fixed }}
{{- fail (printf "the release was installed with %s, which cannot change to %s; restore the values, and use brokers.replicas to add brokers" $installed $fixed) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
  annotations:
    klamm/quorum: {{ $fixed | quote }}
data:
  server.properties: |
    {{- include "klamm.properties" . | trim | nindent 4 }}
