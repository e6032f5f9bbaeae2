{{- include "klamm.defaults" . }}
{{- $name := include "klamm.name" . }}
{{- $external := .Values.external }}
{{- if $external.enabled }}
{{- $pods := splitList " " (include "klamm.brokerPods" .) }}
{{- range $pod, $_ := $external.addresses }}
{{- if not (has $pod $pods) }}{{ fail (printf "external.addresses names %s, but the brokers' pods are %s" $pod (join ", " $pods)) }}{{ end }}
{{- end }}
{{- /* The first Service is the one to bootstrap from. */}}
{{- range $target := prepend $pods $name }}
{{- $isPod := ne $target $name }}
{{- $listed := hasKey (default dict $external.addresses) $target }}
{{- if and $isPod (eq $external.type "ClusterIP") (not $external.domain) (not $listed) }}
{{- fail (printf "external.type=ClusterIP needs external.domain, or an entry for %s in external.addresses" $target) }}
{{- end }}
{{- $annotations := deepCopy (default dict $external.annotations) }}
{{- if and $external.domain (not $listed) }}{{ $_ := set $annotations "external-dns.alpha.kubernetes.io/hostname" (printf "%s.%s" $target $external.domain) }}{{ end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $target }}-external
  labels:
    {{- include "klamm.labels" $ | nindent 4 }}
  annotations: {{ toJson $annotations }}
spec:
  type: {{ $external.type }}
  {{- with $external.sourceRanges }}
  {{- if ne $external.type "LoadBalancer" }}{{ fail "external.sourceRanges needs external.type=LoadBalancer" }}{{ end }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- if $isPod }}
  # A broker leads partitions before it is ready, and while it shuts down.
  publishNotReadyAddresses: true
  {{- end }}
  selector:
    {{- include "klamm.labels" $ | nindent 4 }}
    {{- if $isPod }}
    statefulset.kubernetes.io/pod-name: {{ $target }}
    {{- else }}
    klamm/broker: "true"
    {{- end }}
  ports:
    # A pod has this port only once it has been restarted with the listener.
    - {name: external, port: 9094, targetPort: external, appProtocol: tcp}
{{- end }}
{{- end }}
