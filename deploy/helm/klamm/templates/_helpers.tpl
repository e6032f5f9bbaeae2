{{/* The prefix of all names. It leaves room for "-controller" and a StatefulSet's revision hash. */}}
{{- define "klamm.name" -}}
{{- ternary .Release.Name (printf "%s-klamm" .Release.Name) (contains "klamm" .Release.Name) | trunc 41 | trimSuffix "-" -}}
{{- end -}}

{{- define "klamm.labels" -}}
app.kubernetes.io/name: klamm
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/* The DNS domain of the pods. */}}
{{- define "klamm.domain" -}}
{{ include "klamm.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The number of nodes that are only brokers. */}}
{{- define "klamm.brokers" -}}
{{- if kindIs "invalid" .Values.brokers.replicas -}}
{{ ternary 3 0 (eq .Values.quorum "split") }}
{{- else -}}
{{ int .Values.brokers.replicas }}
{{- end -}}
{{- end -}}

{{- define "klamm.clusterId" -}}
{{- $derived := printf "%s/%s" .Release.Namespace .Release.Name | sha256sum | trunc 21 | printf "%sA" -}}
{{- default $derived .Values.clusterId -}}
{{- end -}}

{{- define "klamm.voters" -}}
{{- $voters := list -}}
{{- range $i := until (int .Values.controllers.replicas) -}}
{{- $voters = append $voters (printf "%d@%s-controller-%d.%s:9093" $i (include "klamm.name" $) $i (include "klamm.domain" $)) -}}
{{- end -}}
{{- join "," $voters -}}
{{- end -}}

{{/* The server.properties of all nodes. Variables add what differs between them. */}}
{{- define "klamm.properties" -}}
{{- $brokers := add (include "klamm.brokers" .) (ternary (int .Values.controllers.replicas) 0 (eq .Values.quorum "combined")) -}}
{{- if lt $brokers 1 }}{{ fail "a split quorum needs brokers; set brokers.replicas to 1 or more" }}{{ end -}}
{{- $replicas := min 3 $brokers -}}
{{- $inSync := max 1 (sub $replicas 1) -}}
{{- $config := dict
  "controller.quorum.voters" (include "klamm.voters" .)
  "controller.listener.names" "CONTROLLER"
  "inter.broker.listener.name" "BROKER"
  "listener.security.protocol.map" "BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT"
  "log.dirs" "/var/lib/kafka/data/logs"
  "default.replication.factor" $replicas
  "min.insync.replicas" $inSync
  "offsets.topic.replication.factor" $replicas
  "transaction.state.log.replication.factor" $replicas
  "transaction.state.log.min.isr" $inSync
  "share.coordinator.state.topic.replication.factor" $replicas
  "share.coordinator.state.topic.min.isr" $inSync
-}}
{{- range $key, $value := .Values.config }}{{ $_ := set $config $key $value }}{{ end -}}
{{- range $key, $value := $config }}
{{- /* YAML numbers are floats, which would print as 6.048e+08. */ -}}
{{- $text := ternary (toString $value) (toJson $value) (kindIs "string" $value) -}}
{{ $key }}={{ $text | replace "\\" "\\\\" | replace "\n" "\\n" }}
{{ end -}}
{{- end -}}
