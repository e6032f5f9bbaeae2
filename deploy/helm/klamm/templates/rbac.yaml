{{- /* The brokers' identity, and the rights of their init container, which looks up its rack and its external address. */}}
{{- include "klamm.defaults" . }}
{{- $name := include "klamm.name" . }}
{{- $v := .Values }}
{{- if or $v.rack.enabled $v.external.enabled $v.tieredStorage.url }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
  {{- with $v.tieredStorage.serviceAccountAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
{{- $roles := dict }}
{{- if $v.external.enabled }}{{ $_ := set $roles "Role" "services" }}{{ end }}
{{- if or $v.rack.enabled (and $v.external.enabled (eq $v.external.type "NodePort")) }}{{ $_ := set $roles "ClusterRole" "nodes" }}{{ end }}
{{- range $kind, $resource := $roles }}
{{- $role := ternary $name (printf "%s:%s" $.Release.Namespace $name) (eq $kind "Role") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ $role | quote }}
  labels:
    {{- include "klamm.labels" $ | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [{{ $resource }}], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $role | quote }}
  labels:
    {{- include "klamm.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $role | quote }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ $.Release.Namespace | quote }}}
{{- end }}
{{- end }}
