{{- /*
check runs before Helm changes anything, and rollout afterwards (cmd/internal/chart). The rights of
rollout are ordinary objects, so that it can continue after Helm has stopped waiting.

Argo CD prefers its own annotations to Helm's. It would run rollout as PostSync, which waits for healthy
StatefulSets, although only rollout replaces a broken pod. As a Sync hook, it starts beside them.
*/}}
{{- include "klamm.defaults" . }}
{{- $name := include "klamm.name" . }}
{{- $v := .Values }}
{{- $users := dict }}
{{- range $i, $user := $v.sasl.users }}
{{- if hasKey $users $user.name }}{{ fail (printf "sasl.users lists %s twice" $user.name) }}{{ end }}
{{- $_ := set $users $user.name (printf "/mnt/shared/users/%d" $i) }}
{{- end }}
{{- /* The hooks pose as a broker. These variables turn that into the first controller. */}}
{{- $env := include "klamm.env" (dict "root" . "controller" false "hook" true) }}
{{- $controllerEnv := list }}
{{- range include "klamm.env" (dict "root" . "controller" true "hook" true) | fromYamlArray }}
{{- if not (has . (fromYamlArray $env)) }}
{{- $controllerEnv = append $controllerEnv (printf "%s=%s" .name .value | replace "$(POD_NAME)" (printf "%s-controller-0" $name) | replace "$(POD_INDEX)" "0") }}
{{- end }}
{{- end }}
{{- $storage := dict }}
{{- range $role, $pool := dict "controller" $v.controllers "broker" $v.brokers }}
{{- if or (eq $role "controller") (int (include "klamm.brokers" $)) }}
{{- $_ := set $storage $role (dict "text" (include "klamm.storage" $pool) "volumes" (len (splitList " " (include "klamm.claims" $pool)))) }}
{{- end }}
{{- end }}
{{- $release := dict
  "name" $name "instance" .Release.Name "namespace" .Release.Namespace "domain" (include "klamm.domain" .)
  "combined" (eq $v.quorum "combined") "controllers" (int $v.controllers.replicas) "brokers" (int (include "klamm.brokers" .))
  "policy" $v.rollout.policy "settleSeconds" (int $v.rollout.settleSeconds) "timeoutSeconds" (int $v.rollout.timeoutSeconds)
  "fixed" (include "klamm.fixed" .) "minISR" (get $v.config "min.insync.replicas" | toString)
  "clusterConfigs" (include "klamm.clusterConfigs" . | fromJson)
  "revision" (include "klamm.revision" .) "storage" $storage "users" $users "controllerEnv" $controllerEnv }}
{{- /* A hook has no claims, so it gets only the mounts of extraVolumes. */}}
{{- $mounts := list }}
{{- range $mount := $v.extraVolumeMounts }}
{{- range $v.extraVolumes }}{{ if eq .name $mount.name }}{{ $mounts = append $mounts $mount }}{{ end }}{{ end }}
{{- end }}
{{- $volumes := include "klamm.sharedVolumes" . }}
{{- if $users }}
{{- $passwords := list }}
{{- range $i, $user := $v.sasl.users }}
{{- $passwords = append $passwords (dict "secret" (dict "name" $user.secretName "items" (list (dict "key" (default "password" $user.key) "path" (toString $i))))) }}
{{- end }}
{{- $volumes = printf "%s\n- %s" $volumes (dict "name" "klamm-users" "projected" (dict "sources" $passwords) | toJson) }}
{{- end }}
{{- range $job, $when := dict "check" "pre" "rollout" "post" }}
{{- $events := printf "%s-install,%[1]s-upgrade,%[1]s-rollback" $when }}
{{- $metadata := dict "name" (printf "%s-%s" $name $job) "labels" (include "klamm.labels" $ | fromYaml) }}
{{- if eq $job "check" }}
{{- $_ := set $metadata "annotations" (dict
  "helm.sh/hook" $events "helm.sh/hook-weight" "-1" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded"
  "argocd.argoproj.io/hook" "PreSync") }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{ toJson $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ toJson $metadata }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [list]}
  - {apiGroups: [""], resources: [pods, persistentvolumeclaims], verbs: [list]}
  # Changing an object's owners needs the right to delete it.
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-founded], verbs: [get, create, patch, delete]}
  {{- if eq $job "check" }}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}], verbs: [get]}
  - {apiGroups: [batch], resources: [jobs], resourceNames: [{{ $name }}-rollout], verbs: [get, delete]}
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}-controller, {{ $name }}-broker], verbs: [patch]}
  {{- else }}
  {{- $pods := list }}
  {{- range until (int $v.controllers.replicas) }}{{ $pods = append $pods (printf "%s-controller-%d" $name .) }}{{ end }}
  {{- $pods = concat $pods (splitList " " (include "klamm.brokerPods" $)) | uniq | toJson }}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ $pods }}, verbs: [delete]}
  - {apiGroups: [""], resources: [pods/eviction], resourceNames: {{ $pods }}, verbs: [create]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-paused], verbs: [get]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-{{ $job }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-{{ $job }}, namespace: {{ $.Release.Namespace | quote }}}
{{- range $events := ternary (list "pre-install,pre-upgrade" "pre-rollback") (list $events) (eq $job "check") }}
{{- $rollback := eq $events "pre-rollback" }}
{{- $pod := dict "env" (fromYamlArray $env) "volumes" (fromYamlArray $volumes) }}
{{- if eq $job "check" }}{{ include "klamm.makeInputsOptional" $pod }}{{ end }}
{{- $inputs := dict }}
{{- range $pod.inputs }}{{ $_ := set $inputs .source (printf "/mnt/shared/inputs/%s" .volume.name) }}{{ end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job }}{{ if $rollback }}-rollback{{ end }}
  labels:
    {{- include "klamm.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
    {{- if not $rollback }}
    argocd.argoproj.io/hook: {{ ternary "PreSync" "Sync" (eq $job "check") }}
    {{- end }}
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  # A drain may evict the Job's pod. That is no failure, and the next pod continues.
  podReplacementPolicy: Failed
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget, status: "True"}]
  template:
    metadata:
      # The Services and the disruption budgets must not select this pod.
      labels:
        app.kubernetes.io/name: klamm-{{ $job }}
        app.kubernetes.io/instance: {{ $.Release.Name | quote }}
        {{- with include "klamm.podLabels" $v.rollout.podLabels }}{{ trim . | nindent 8 }}{{ end }}
      annotations:
        klamm/controller.properties: {{ include "klamm.properties" (list $ $v.controllers) | quote }}
        klamm/broker.properties: {{ include "klamm.properties" (list $ $v.brokers) | quote }}
        {{- range $key, $value := $v.rollout.podAnnotations }}
        {{ quote $key }}: {{ quote $value }}
        {{- end }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}-{{ $job }}
      enableServiceLinks: false
      imagePullSecrets: {{ toJson $v.image.pullSecrets }}
      nodeSelector: {{ toJson $v.controllers.nodeSelector }}
      tolerations: {{ toJson $v.controllers.tolerations }}
      {{- with $v.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      securityContext: {{ include "klamm.podSecurityContext" $ }}
      containers:
        - name: {{ $job }}
          {{- include "klamm.container" $ | nindent 10 }}
          args: [kubernetes, {{ $job }}, {{ set (set $release "rollback" $rollback) "inputs" $inputs | toJson | quote }}]
          env:
            {{- toYaml $pod.env | nindent 12 }}
          resources: {{ toJson $v.rollout.resources }}
          volumeMounts:
            - {name: klamm-revision, mountPath: /mnt/shared/config}
            {{- if $users }}
            - {name: klamm-users, mountPath: /mnt/shared/users}
            {{- end }}
            {{- range $pod.inputs }}
            - {name: {{ .volume.name }}, mountPath: /mnt/shared/inputs/{{ .volume.name }}, readOnly: true}
            {{- end }}
            {{- include "klamm.sharedMounts" (list $ $mounts) | nindent 12 }}
      volumes:
        - name: klamm-revision
          downwardAPI:
            items:
              - {path: server.properties, fieldRef: {fieldPath: "metadata.annotations['klamm/broker.properties']"}}
              - {path: controller.properties, fieldRef: {fieldPath: "metadata.annotations['klamm/controller.properties']"}}
        {{- range $pod.volumes }}
        - {{ toJson . }}
        {{- end }}
        {{- range $pod.inputs }}
        - {{ toJson .volume }}
        {{- end }}
{{- end }}
{{- end }}
