{{- include "klamm.defaults" . }}
{{- $v := .Values }}
{{- $console := $v.console }}
{{- if $console.enabled }}
{{- include "klamm.console.check" . }}
{{- $name := printf "%s-console" (include "klamm.name" .) }}
{{- $scheme := ternary "http" "https" (empty $console.tlsSecretName) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    {{- include "klamm.console.labels" . | nindent 4 }}
spec:
  # Sessions are in memory, so two pods must never serve together.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "klamm.console.labels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "klamm.console.labels" . | nindent 8 }}
        {{- with include "klamm.podLabels" $console.podLabels }}{{ trim . | nindent 8 }}{{ end }}
      {{- with $console.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      imagePullSecrets: {{ toJson $v.image.pullSecrets }}
      {{- with $console.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with $console.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      securityContext: {{ include "klamm.podSecurityContext" . }}
      containers:
        - name: console
          {{- include "klamm.container" . | nindent 10 }}
          args:
            {{- include "klamm.console.args" . | nindent 12 }}
          ports:
            - {name: console, containerPort: 8080}
            - {name: health, containerPort: 9404}
          livenessProbe:
            httpGet: {path: /livez, port: health, scheme: HTTP}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: health, scheme: HTTP}
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 3
          resources: {{ toJson $console.resources }}
          {{- include "klamm.resizePolicy" . | nindent 10 }}
      {{- if or $v.tls.secretName $console.tlsSecretName }}
          volumeMounts:
            {{- if $v.tls.secretName }}
            - {name: klamm-trust, mountPath: /mnt/shared/trust, readOnly: true}
            {{- end }}
            {{- if $console.tlsSecretName }}
            - {name: klamm-https, mountPath: /mnt/shared/https, readOnly: true}
            {{- end }}
      volumes:
        {{- if include "klamm.trustBundle" . }}
        {{- include "klamm.trustBundleVolume" . | nindent 8 }}
        {{- else if $v.tls.secretName }}
        # The rest of this Secret would let the console act as a node.
        - name: klamm-trust
          secret: {secretName: {{ quote $v.tls.secretName }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- with $console.tlsSecretName }}
        - name: klamm-https
          secret: {secretName: {{ quote . }}}
        {{- end }}
      {{- end }}
{{- if include "klamm.console.exposed" . }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "klamm.console.labels" . | nindent 4 }}
  {{- with $console.serviceAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  selector:
    {{- include "klamm.console.labels" . | nindent 4 }}
  ports:
    - {name: {{ $scheme }}, port: 8080, targetPort: console, appProtocol: {{ $scheme }}}
{{- end }}
{{- with $console.allowFrom }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "klamm.console.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "klamm.console.labels" $ | nindent 6 }}
  policyTypes: [Ingress]
  # No policy applies to the kubelet's probes.
  ingress:
    - from: {{ toJson . }}
      ports: [{port: 8080, protocol: TCP}]
{{- end }}
{{- end }}
