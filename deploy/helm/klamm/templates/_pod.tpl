{{/*
What the nodes' pods and the hooks' pods share. The argument is a dict with
  root        the chart's context
  controller  whether the node is in the controllers' StatefulSet
  hook        whether the pod is a hook, which poses as the first pod of that StatefulSet
*/}}

{{/* The ports of a node's listeners inside Kubernetes, as YAML. */}}
{{- define "klamm.ports" -}}
{{- if or (not .controller) (eq .root.Values.quorum "combined") }}
broker: 9092
{{- if .root.Values.tls.secretName }}
replication: 9091
{{- end }}
{{- end }}
{{- if .controller }}
controller: 9093
{{- end }}
{{- end -}}

{{- define "klamm.advertised" -}}
{{- $all := list -}}
{{- range $listener, $port := include "klamm.ports" . | fromYaml -}}
{{- $all = append $all (printf "%s://$(POD_NAME).%s:%v" (upper $listener) (include "klamm.domain" $.root) $port) -}}
{{- end -}}
{{- join "," $all -}}
{{- end -}}

{{- define "klamm.env" -}}
{{- $v := .root.Values -}}
{{- $ports := include "klamm.ports" . | fromYaml -}}
{{- $external := and $v.external.enabled (hasKey $ports "broker") -}}
{{- $bound := list -}}
{{- range $listener, $port := $ports }}{{ $bound = append $bound (printf "%s://:%v" (upper $listener) $port) }}{{ end -}}
{{- if $external }}{{ $bound = append $bound "EXTERNAL://:9094" }}{{ end -}}
{{- $env := list -}}
{{- if .hook -}}
{{- $env = list
  (dict "name" "POD_NAME" "value" (printf "%s-%s-0" (include "klamm.name" .root) (ternary "controller" "broker" .controller)))
  (dict "name" "POD_INDEX" "value" "0") -}}
{{- else -}}
{{- $env = list
  (dict "name" "POD_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name")))
  (dict "name" "POD_INDEX" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.labels['apps.kubernetes.io/pod-index']")))
  (dict "name" "KLAMM_PAUSED_PODS" "valueFrom" (dict "configMapKeyRef" (dict "name" (printf "%s-paused" (include "klamm.name" .root)) "key" "pods" "optional" true))) -}}
{{- end -}}
{{- $servers := list -}}
{{- range $i, $pod := splitList " " (include "klamm.brokerPods" .root) -}}
{{- if lt $i 3 }}{{ $servers = append $servers (printf "%s.%s:%d" $pod (include "klamm.domain" $.root) (ternary 9092 9091 (empty $v.tls.secretName))) }}{{ end -}}
{{- end -}}
{{- $values := dict
  "CLUSTER_ID" (include "klamm.clusterId" .root)
  "KAFKA_NODE_ID" (printf "%s$(POD_INDEX)" (ternary "" "10" .controller))
  "KAFKA_PROCESS_ROLES" (pick $ports "broker" "controller" | keys | sortAlpha | join ",")
  "KAFKA_LISTENERS" (join "," $bound)
  "KLAMM_BOOTSTRAP_SERVER" (join "," $servers)
-}}
{{- /* With an external listener, the init container writes advertised.listeners into the file. */ -}}
{{- if not $external -}}
{{- $_ := set $values "KAFKA_ADVERTISED_LISTENERS" (include "klamm.advertised" .) -}}
{{- else if .hook -}}
{{- $_ := set $values "KAFKA_ADVERTISED_LISTENERS" (printf "%s,EXTERNAL://external.invalid:9094" (include "klamm.advertised" .)) -}}
{{- end -}}
{{- if and $v.tls.secretName (not .hook) }}{{ $_ := set $values "KLAMM_COMMAND_CONFIG" "/mnt/shared/revision/client.properties" }}{{ end -}}
{{- range $v.extraEnv }}{{ $_ := unset $values .name }}{{ end -}}
{{- range $name, $value := $values }}{{ $env = append $env (dict "name" $name "value" $value) }}{{ end -}}
{{- if and $v.tieredStorage.secretName (hasKey $ports "broker") -}}
{{- range $name, $key := dict "KAFKA_KLAMM_REMOTE_S3_ACCESS_KEY_ID" $v.tieredStorage.accessKeyIdKey "KAFKA_KLAMM_REMOTE_S3_SECRET_ACCESS_KEY" $v.tieredStorage.secretAccessKeyKey -}}
{{- range $v.extraEnv }}{{ if eq .name $name }}{{ fail (printf "%s in extraEnv conflicts with tieredStorage.secretName; remove one of them" $name) }}{{ end }}{{ end -}}
{{- $env = append $env (dict "name" $name "valueFrom" (dict "secretKeyRef" (dict "name" $v.tieredStorage.secretName "key" $key))) -}}
{{- end -}}
{{- end -}}
{{- concat $env (default list $v.extraEnv) | toYaml -}}
{{- end -}}

{{/* The rest take the chart's context, unless they say otherwise. */}}

{{- define "klamm.podSecurityContext" -}}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{ omit .Values.podSecurityContext "fsGroup" | toJson }}
{{- else -}}
{{ toJson .Values.podSecurityContext }}
{{- end -}}
{{- end -}}

{{/*
The affinity of a pool's pods, given as (list $ POOL ROLE), as JSON. Zones are preferred with an
anti-affinity, because a spread constraint would turn off the one for host names on nodes without a zone.
*/}}
{{- define "klamm.affinity" -}}
{{- $root := first . -}}
{{- $v := $root.Values -}}
{{- $zone := "topology.kubernetes.io/zone" -}}
{{- $affinity := deepCopy (default dict (index . 1).affinity) -}}
{{- if and $v.spreadOverZones (not (and $v.rack.enabled (eq $v.rack.label $zone))) -}}
{{- $labels := set (include "klamm.labels" $root | fromYaml) "app.kubernetes.io/component" (last .) -}}
{{- $term := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" $zone "labelSelector" (dict "matchLabels" $labels)) -}}
{{- $apart := default dict $affinity.podAntiAffinity -}}
{{- $preferred := "preferredDuringSchedulingIgnoredDuringExecution" -}}
{{- $_ := set $affinity "podAntiAffinity" (set $apart $preferred (append (default list (get $apart $preferred)) $term)) -}}
{{- end -}}
{{- with $affinity }}{{ toJson . }}{{ end -}}
{{- end -}}

{{/* The fields that all containers have in common. */}}
{{- define "klamm.container" -}}
{{ include "klamm.image" . }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{/* The argument is (list $ EXTRA-MOUNTS). */}}
{{- define "klamm.sharedMounts" -}}
{{- $extra := last . }}
{{- with first . }}
{{- if .Values.tls.secretName }}
- {name: klamm-tls, mountPath: /mnt/shared/tls, readOnly: true}
{{- if include "klamm.trustBundle" . }}
- {name: klamm-trust, mountPath: /mnt/shared/trust, readOnly: true}
{{- end }}
{{- if and .Values.external.enabled .Values.external.tlsSecretName }}
- {name: klamm-external-tls, mountPath: /mnt/shared/external-tls, readOnly: true}
{{- end }}
{{- end }}
{{- if .Values.tieredStorage.caSecretName }}
- {name: klamm-remote-ca, mountPath: /mnt/shared/remote-ca, readOnly: true}
{{- end }}
{{- end }}
{{- with $extra }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "klamm.trustBundleVolume" -}}
{{- $bundle := .Values.tls.trustBundle }}
{{- $items := list (dict "key" (default "ca.crt" $bundle.key) "path" "ca.crt") | toJson -}}
- name: klamm-trust
  {{- if $bundle.configMapName }}
  configMap: {name: {{ $bundle.configMapName | quote }}, items: {{ $items }}}
  {{- else }}
  secret: {secretName: {{ $bundle.secretName | quote }}, items: {{ $items }}}
  {{- end }}
{{- end -}}

{{- define "klamm.sharedVolumes" -}}
{{- if .Values.tls.secretName }}
- name: klamm-tls
  secret: {secretName: {{ .Values.tls.secretName | quote }}}
{{- if include "klamm.trustBundle" . }}
{{ include "klamm.trustBundleVolume" . }}
{{- end }}
{{- if and .Values.external.enabled .Values.external.tlsSecretName }}
- name: klamm-external-tls
  secret: {secretName: {{ .Values.external.tlsSecretName | quote }}}
{{- end }}
{{- end }}
{{- with .Values.tieredStorage.caSecretName }}
- name: klamm-remote-ca
  secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/*
klamm reads its memory limit only at its start. Before 1.33, Kubernetes resizes no container and drops the field, which
Argo CD would show as a difference.
*/}}
{{- define "klamm.resizePolicy" -}}
{{- if semverCompare ">=1.33.0-0" .Capabilities.KubeVersion.Version -}}
resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}, {resourceName: cpu, restartPolicy: NotRequired}]
{{- end -}}
{{- end -}}
