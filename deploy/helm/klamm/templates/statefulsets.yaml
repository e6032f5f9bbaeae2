{{- include "klamm.defaults" . }}
{{- $name := include "klamm.name" . }}
{{- $v := .Values }}
{{- range $role := list "controller" "broker" }}
{{- $isController := eq $role "controller" }}
{{- $isBroker := or (not $isController) (eq $v.quorum "combined") }}
{{- $pool := ternary $v.controllers $v.brokers $isController }}
{{- $replicas := int (ternary $pool.replicas (include "klamm.brokers" $) $isController) }}
{{- $node := dict "root" $ "controller" $isController "hook" false }}
{{- $external := and $isBroker $v.external.enabled }}
{{- $prepared := or $external (and $isBroker $v.rack.enabled) }}
{{- $claims := splitList " " (include "klamm.claims" $pool) }}
{{- if $replicas }}
{{- $storage := include "klamm.storage" $pool }}
{{- /* lookup finds nothing under helm template, so the check repeats this. Here it also covers --no-hooks. */}}
{{- $dropped := printf "data-%d-%s-%s-0" (len $claims) $name $role }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $dropped }}
{{- fail (printf "the claim %s may hold replicas, so storage.volumes cannot be lowered to %d" $dropped (len $claims)) }}
{{- end }}
{{- $installed := dig "metadata" "annotations" "klamm/storage" $storage (lookup "apps/v1" "StatefulSet" $.Release.Namespace (printf "%s-%s" $name $role)) }}
{{- if ne $installed $storage }}
{{- fail (printf "the StatefulSet %s-%s has the storage %s, which Kubernetes cannot change to %s; see docs/operate/kubernetes.md#grow-the-volumes" $name $role $installed $storage) }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-{{ $role }}
  labels:
    {{- include "klamm.labels" $ | nindent 4 }}
  annotations:
    klamm/quorum: {{ include "klamm.fixed" $ | quote }}
    klamm/revision: {{ include "klamm.revision" $ | quote }}
    klamm/storage: {{ $storage | quote }}
spec:
  replicas: {{ $replicas }}
  serviceName: {{ $name }}-nodes
  # OrderedReady would wait forever for the first pod, which has no quorum.
  podManagementPolicy: Parallel
  # A RollingUpdate stops pods while others are down. The rollout hook replaces them instead.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      {{- include "klamm.labels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $role }}
  template:
    metadata:
      labels:
        {{- include "klamm.labels" $ | nindent 8 }}
        app.kubernetes.io/component: {{ $role }}
        klamm/broker: {{ $isBroker | quote }}
        {{- with include "klamm.podLabels" $v.podLabels }}{{ trim . | nindent 8 }}{{ end }}
      annotations:
        # Unlike a ConfigMap, an annotation belongs to one revision, so a change reaches only new pods.
        klamm/server.properties: {{ include "klamm.properties" (list $ $pool) | quote }}
        {{- if $v.tls.secretName }}
        klamm/client.properties: {{ include "klamm.clientProperties" $ | quote }}
        {{- end }}
        {{- if $external }}
        # A pod reads its address from its Service only when it is created.
        klamm/external: {{ $v.external.type }}
        {{- end }}
        {{- if and $isBroker $v.tieredStorage.serviceAccountAnnotations }}
        # A pod gets its workload identity only when it is created.
        klamm/identity: {{ toJson $v.tieredStorage.serviceAccountAnnotations | sha256sum | quote }}
        {{- end }}
        {{- $evictable := "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" }}
        {{- if and $prepared (not (hasKey (default dict $v.podAnnotations) $evictable)) }}
        {{ $evictable }}: klamm-prepared
        {{- end }}
        {{- range $key, $value := $v.podAnnotations }}
        {{ quote $key }}: {{ quote $value }}
        {{- end }}
    spec:
      # A Service named kafka would otherwise add KAFKA_* variables, which klamm reads as keys.
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 300
      imagePullSecrets: {{ toJson $v.image.pullSecrets }}
      nodeSelector: {{ toJson $pool.nodeSelector }}
      tolerations: {{ toJson $pool.tolerations }}
      {{- with $v.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with include "klamm.affinity" (list $ $pool $role) }}
      affinity: {{ . }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: {{ default "ScheduleAnyway" $v.spreadOverNodes }}
          {{- with $v.nodeTaintsPolicy }}
          nodeTaintsPolicy: {{ . }}
          {{- end }}
          labelSelector:
            matchLabels:
              {{- include "klamm.labels" $ | nindent 14 }}
              klamm/broker: {{ $isBroker | quote }}
        {{- if and $v.rack.enabled (ne $v.rack.label "kubernetes.io/hostname") }}
        - maxSkew: 1
          topologyKey: {{ $v.rack.label | quote }}
          whenUnsatisfiable: DoNotSchedule
          {{- with $v.nodeTaintsPolicy }}
          nodeTaintsPolicy: {{ . }}
          {{- end }}
          labelSelector:
            matchLabels:
              {{- include "klamm.labels" $ | nindent 14 }}
              app.kubernetes.io/component: {{ $role }}
        {{- end }}
      securityContext: {{ include "klamm.podSecurityContext" $ }}
      {{- if or $prepared (and $isBroker $v.tieredStorage.url) }}
      serviceAccountName: {{ $name }}
      {{- end }}
      {{- if $prepared }}
      {{- $pod := dict "name" "$(POD_NAME)" "namespace" $.Release.Namespace "node" "$(NODE_NAME)" }}
      {{- if $v.rack.enabled }}{{ $_ := set $pod "rackLabel" $v.rack.label }}{{ end }}
      {{- if $external }}{{ $pod = merge $pod (dict "advertised" (include "klamm.advertised" $node)) (dict "addresses" (default dict $v.external.addresses) "domain" (default "" $v.external.domain)) }}{{ end }}
      initContainers:
        - name: prepare
          {{- include "klamm.container" $ | nindent 10 }}
          args: [kubernetes, prepare, {{ toJson $pod | quote }}]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          resources: {{ toJson $pool.resources }}
          volumeMounts:
            - {name: klamm-revision, mountPath: /mnt/shared/revision}
            - {name: klamm-prepared, mountPath: /mnt/shared/config}
            - {name: klamm-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
      {{- end }}
      containers:
        - name: klamm
          {{- include "klamm.container" $ | nindent 10 }}
          env:
            {{- include "klamm.env" $node | nindent 12 }}
          ports:
            {{- range $listener, $port := include "klamm.ports" $node | fromYaml }}
            - {name: {{ $listener }}, containerPort: {{ $port }}}
            {{- end }}
            {{- if $external }}
            - {name: external, containerPort: 9094}
            {{- end }}
            - {name: metrics, containerPort: 9404}
          {{- $scheme := ternary "HTTPS" "HTTP" (eq (toString (get $v.config "klamm.metrics.security.protocol")) "SSL") }}
          livenessProbe:
            httpGet: {path: /livez, port: metrics, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The threshold outlasts the election of a new controller.
          readinessProbe:
            httpGet: {path: /readyz, port: metrics, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 3
          resources: {{ toJson $pool.resources }}
          {{- include "klamm.resizePolicy" $ | nindent 10 }}
          volumeMounts:
            {{- range $claims }}
            - {name: {{ . }}, mountPath: /var/lib/kafka/{{ . }}}
            {{- end }}
            - {name: {{ ternary "klamm-prepared" "klamm-revision" (not (empty $prepared)) }}, mountPath: /mnt/shared/config}
            - {name: klamm-revision, mountPath: /mnt/shared/revision}
            - {name: klamm-founded, mountPath: /var/lib/kafka/shared}
            {{- include "klamm.sharedMounts" (list $ $v.extraVolumeMounts) | nindent 12 }}
      volumes:
        - name: klamm-founded
          configMap: {name: {{ $name }}-founded}
        - name: klamm-revision
          downwardAPI:
            items:
              - {path: server.properties, fieldRef: {fieldPath: "metadata.annotations['klamm/server.properties']"}}
              {{- if $v.tls.secretName }}
              - {path: client.properties, fieldRef: {fieldPath: "metadata.annotations['klamm/client.properties']"}}
              {{- end }}
        {{- if $prepared }}
        - name: klamm-prepared
          emptyDir: {}
        # Only the init container may use the Kubernetes API.
        - name: klamm-token
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- include "klamm.sharedVolumes" $ | nindent 8 }}
  volumeClaimTemplates:
    {{- range $claims }}
    - metadata: {name: {{ . }}}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $pool.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ $pool.storage.size | quote }}}
    {{- end }}
{{- end }}
{{- end }}
