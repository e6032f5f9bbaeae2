{{- $name := include "klamm.name" . }}
{{- range $role := list "controller" "broker" }}
{{- $isController := eq $role "controller" }}
{{- $isBroker := or (not $isController) (eq $.Values.quorum "combined") }}
{{- $pool := ternary $.Values.controllers $.Values.brokers $isController }}
{{- $replicas := int (ternary $pool.replicas (include "klamm.brokers" $) $isController) }}
{{- $ports := dict }}
{{- if $isBroker }}{{ $_ := set $ports "broker" 9092 }}{{ end }}
{{- if $isController }}{{ $_ := set $ports "controller" 9093 }}{{ end }}
{{- $bound := list }}
{{- $advertised := list }}
{{- range $listener, $port := $ports }}
{{- $bound = append $bound (printf "%s://:%d" (upper $listener) $port) }}
{{- $advertised = append $advertised (printf "%s://$(POD_NAME).%s:%d" (upper $listener) (include "klamm.domain" $) $port) }}
{{- end }}
{{- if $replicas }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-{{ $role }}
  labels:
    {{- include "klamm.labels" $ | nindent 4 }}
spec:
  replicas: {{ $replicas }}
  serviceName: {{ $name }}-nodes
  # OrderedReady would wait forever for the first pod, which has no quorum. Updates still
  # replace one pod at a time.
  podManagementPolicy: Parallel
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
      annotations:
        checksum/config: {{ include "klamm.properties" $ | sha256sum | quote }}
        {{- with $.Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      # A Service named kafka would otherwise add KAFKA_* variables, which klamm reads as keys.
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 300
      imagePullSecrets: {{ toJson $.Values.image.pullSecrets }}
      nodeSelector: {{ toJson $pool.nodeSelector }}
      tolerations: {{ toJson $pool.tolerations }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "klamm.labels" $ | nindent 14 }}
              klamm/broker: {{ $isBroker | quote }}
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: klamm
          image: {{ printf "%s:%v" $.Values.image.repository $.Values.image.tag | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: CLUSTER_ID
              value: {{ include "klamm.clusterId" $ | quote }}
            - name: KAFKA_NODE_ID
              value: "{{ ternary "" "10" $isController }}$(POD_INDEX)"
            - name: KAFKA_PROCESS_ROLES
              value: {{ keys $ports | sortAlpha | join "," | quote }}
            - name: KAFKA_LISTENERS
              value: {{ join "," $bound | quote }}
            - name: KAFKA_ADVERTISED_LISTENERS
              value: {{ join "," $advertised | quote }}
            {{- with $.Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            {{- range $listener, $port := $ports }}
            - {name: {{ $listener }}, containerPort: {{ $port }}}
            {{- end }}
            - {name: metrics, containerPort: 9404}
          {{- $scheme := ternary "HTTPS" "HTTP" (eq (get $.Values.config "klamm.metrics.security.protocol") "SSL") }}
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
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: config, mountPath: /mnt/shared/config}
            {{- with $.Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        {{- with $.Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $pool.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ $pool.storage.size | quote }}}
{{- end }}
{{- end }}
