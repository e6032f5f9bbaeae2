{{- /* One budget covers all brokers, because a partition can have replicas in both StatefulSets. */}}
{{- range $role, $isBroker := dict "broker" "true" "controller" "false" }}
{{- if or (eq $role "broker") (eq $.Values.quorum "split") }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "klamm.name" $ }}-{{ $role }}
  labels:
    {{- include "klamm.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "klamm.labels" $ | nindent 6 }}
      klamm/broker: {{ $isBroker | quote }}
{{- end }}
{{- end }}
