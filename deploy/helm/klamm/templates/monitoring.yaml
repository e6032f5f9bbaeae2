{{- include "klamm.defaults" . }}
{{- $monitoring := .Values.monitoring }}
{{- $metadata := dict "name" (include "klamm.name" .) "labels" (merge (include "klamm.labels" . | fromYaml) (default dict $monitoring.labels)) }}
{{- if $monitoring.podMonitor }}
{{- $scheme := ternary "https" "http" (eq (toString (get .Values.config "klamm.metrics.security.protocol")) "SSL") }}
# The operator gives each PodMonitor a job of its own, which the alerts treat as a cluster.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{ toJson $metadata }}
spec:
  selector:
    matchLabels:
      {{- include "klamm.labels" . | nindent 6 }}
  podMetricsEndpoints:
    - {{ merge (deepCopy (default dict $monitoring.endpoint)) (dict "port" "metrics" "scheme" $scheme) | toJson }}
{{- end }}
{{- if $monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{ toJson $metadata }}
spec:
  {{- .Files.Get "alerts.yaml" | nindent 2 }}
{{- end }}
