{{/* The server.properties of a pool, given as (list $ POOL). Variables add what differs between its pods. */}}
{{- define "klamm.properties" -}}
{{- $pool := last . -}}
{{- with first . -}}
{{- $v := .Values -}}
{{- $replicas := min 3 (len (splitList " " (include "klamm.brokerPods" .))) -}}
{{- $inSync := max 1 (sub $replicas 1) -}}
{{- $dirs := list -}}
{{- range $volume := splitList " " (include "klamm.claims" $pool) }}{{ $dirs = append $dirs (printf "/var/lib/kafka/%s/logs" $volume) }}{{ end -}}
{{- $config := dict
  "controller.listener.names" "CONTROLLER"
  "inter.broker.listener.name" "BROKER"
  "listener.security.protocol.map" (printf "BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT%s" (ternary ",EXTERNAL:PLAINTEXT" "" (not (empty $v.external.enabled))))
  "log.dirs" (join "," $dirs)
  "initial.broker.registration.timeout.ms" 2147483647
  "default.replication.factor" $replicas
  "min.insync.replicas" $inSync
  "offsets.topic.replication.factor" $replicas
  "transaction.state.log.replication.factor" $replicas
  "transaction.state.log.min.isr" $inSync
  "share.coordinator.state.topic.replication.factor" $replicas
  "share.coordinator.state.topic.min.isr" $inSync
-}}
{{- /* A pod does not start without its claims. Directories that the user has chosen may be unmounted disks. */ -}}
{{- $ownDirs := not (or (hasKey $v.config "log.dirs") (hasKey $v.config "metadata.log.dir")) -}}
{{- range $v.extraEnv }}{{ if has .name (list "KAFKA_LOG_DIRS" "KAFKA_METADATA_LOG_DIR") }}{{ $ownDirs = false }}{{ end }}{{ end -}}
{{- if $ownDirs }}{{ $_ := set $config "klamm.format.empty.dirs" true }}{{ end -}}
{{- if not (get $v.config "controller.quorum.voters") -}}
{{- $_ := set $config "klamm.quorum.controllers" (include "klamm.controllers" .) -}}
{{- $_ := set $config "klamm.quorum.founded.file" "/var/lib/kafka/shared/founded" -}}
{{- $_ := set $config "klamm.quorum.founded.file.create" false -}}
{{- end -}}
{{- range $key, $value := include "klamm.tieredStorage" $v.tieredStorage | fromYaml -}}
{{- if hasKey $v.config $key }}{{ fail (printf "config.%s conflicts with the values of tieredStorage; remove it" $key) }}{{ end -}}
{{- $_ := set $config $key $value -}}
{{- end -}}
{{- range $name, $key := dict "intervalMs" "klamm.backup.interval.ms" "excludeTopics" "klamm.backup.exclude.topics" "sourceUrl" "klamm.remote.source.url" -}}
{{- with get $v.backup $name -}}
{{- if not $v.tieredStorage.url }}{{ fail (printf "backup.%s needs a bucket; set tieredStorage.url" $name) }}{{ end -}}
{{- if hasKey $v.config $key }}{{ fail (printf "config.%s conflicts with backup.%s; remove one of them" $key $name) }}{{ end -}}
{{- $_ := set $config $key . -}}
{{- end -}}
{{- end -}}
{{- $security := include "klamm.security" . | fromYaml -}}
{{- range $key, $value := $security }}{{ $_ := set $config $key $value }}{{ end -}}
{{- range $key, $value := $v.config -}}
{{- if and (hasKey $security $key) (has $key (list "authorizer.class.name" "super.users" "inter.broker.listener.name" "ssl.client.auth")) -}}
{{- fail (printf "config.%s conflicts with the values tls, sasl and authorization; use those" $key) -}}
{{- else if and (kindIs "float64" $value) (or (gt $value 9007199254740991.0) (lt $value -9007199254740991.0)) -}}
{{- fail (printf "config.%s is a number beyond 2^53, which Helm would round; put it in quotes" $key) -}}
{{- end -}}
{{- $_ := set $config $key $value -}}
{{- end -}}
{{- range $key, $value := $config }}
{{- /* YAML numbers are floats, which would print as 6.048e+08. */ -}}
{{- $text := ternary (toString $value) (toJson $value) (kindIs "string" $value) -}}
{{ $key }}={{ $text | replace "\\" "\\\\" | replace "\n" "\\n" }}
{{ end -}}
{{- end -}}
{{- end -}}

{{/* The dynamic configs for the values of policy and balancer, as JSON. The rollout sets them. */}}
{{- define "klamm.clusterConfigs" -}}
{{- $configs := dict -}}
{{- range $group, $keys := dict
  "policy" (dict "minReplicationFactor" "min.replication.factor" "maxPartitions" "max.partitions" "topicNames" "topic.names"
    "configLimits" "config.limits" "exemptTopics" "exempt.topics" "protectedTopics" "protected.topics")
  "balancer" (dict "mode" "mode" "replaceAfterMs" "replace.after.ms" "maxBytesPerSecond" "max.bytes.per.second" "excludeTopics" "exclude.topics") -}}
{{- range $name, $suffix := $keys -}}
{{- $key := printf "klamm.%s.%s" $group $suffix -}}
{{- if hasKey $.Values.config $key }}{{ fail (printf "config.%s is a dynamic config; use %s.%s" $key $group $name) }}{{ end -}}
{{- with get (default dict (get $.Values $group)) $name -}}
{{- $_ := set $configs $key (ternary (toString .) (toJson .) (kindIs "string" .)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $configs -}}
{{- end -}}

{{/* The names of a pool's claim templates, separated by spaces. */}}
{{- define "klamm.claims" -}}
data{{ range untilStep 1 (int (default 1 (.storage).volumes)) 1 }} data-{{ . }}{{ end }}
{{- end -}}

{{- define "klamm.controllers" -}}
{{- $all := list -}}
{{- range $i := until (int .Values.controllers.replicas) -}}
{{- $all = append $all (printf "%d@%s-controller-%d.%s:9093" $i (include "klamm.name" $) $i (include "klamm.domain" $)) -}}
{{- end -}}
{{- join "," $all -}}
{{- end -}}

{{/*
The keys for tls, sasl and authorization, as YAML. Nodes authenticate each other by certificate,
so brokers get a listener of their own beside that of the clients.
*/}}
{{- define "klamm.security" -}}
{{- $v := .Values -}}
{{- if $v.tls.secretName -}}
{{- $clients := ternary "SASL_SSL" "SSL" (not (empty $v.sasl.enabled)) -}}
{{- $listeners := ternary (list "broker" "external") (list "broker") (not (empty $v.external.enabled)) }}
listener.security.protocol.map: REPLICATION:SSL,CONTROLLER:SSL{{ range $listeners }},{{ upper . }}:{{ $clients }}{{ end }}
inter.broker.listener.name: REPLICATION
ssl.keystore.type: PEM
ssl.keystore.location: /mnt/shared/tls
ssl.truststore.type: PEM
ssl.truststore.location: {{ include "klamm.trustStore" . }}
ssl.client.auth: {{ $v.tls.clientAuth }}
listener.name.replication.ssl.client.auth: required
listener.name.controller.ssl.client.auth: required
{{- range $listeners }}
listener.name.{{ . }}.ssl.client.auth: {{ $v.tls.clientAuth }}
{{- if $v.sasl.enabled }}
listener.name.{{ . }}.scram-sha-512.sasl.jaas.config: org.apache.kafka.common.security.scram.ScramLoginModule required;
{{- end }}
{{- end }}
{{- if $v.sasl.enabled }}
sasl.enabled.mechanisms: SCRAM-SHA-512
{{- end }}
{{- if and $v.external.enabled $v.external.tlsSecretName }}
listener.name.external.ssl.keystore.location: /mnt/shared/external-tls
{{- end }}
{{- if $v.authorization.enabled }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: {{ prepend (default list $v.authorization.superUsers) (printf "User:%s" $v.tls.subject) | join ";" | quote }}
{{- end }}
{{- end -}}
{{- end -}}

{{/* The keys for the values of tieredStorage, as YAML. The credentials are variables instead. */}}
{{- define "klamm.tieredStorage" -}}
{{- with .url }}
remote.log.storage.system.enable: true
klamm.remote.url: {{ quote . }}
{{- end }}
{{- with .endpoint }}
klamm.remote.s3.endpoint: {{ quote . }}
{{- end }}
{{- with .region }}
klamm.remote.s3.region: {{ quote . }}
{{- end }}
{{- if .caSecretName }}
klamm.remote.s3.ca.file: /mnt/shared/remote-ca/ca.crt
{{- end }}
{{- end -}}

{{/* The client properties with which commands in a pod act as the node. */}}
{{- define "klamm.clientProperties" -}}
security.protocol=SSL
ssl.keystore.type=PEM
ssl.keystore.location=/mnt/shared/tls
ssl.truststore.type=PEM
ssl.truststore.location={{ include "klamm.trustStore" . }}
{{ end -}}

{{/* The name of the ConfigMap or Secret with the trusted CAs. It is empty if they are in the TLS Secret. */}}
{{- define "klamm.trustBundle" -}}
{{- with .Values.tls.trustBundle }}{{ default "" (or .configMapName .secretName) }}{{ end -}}
{{- end -}}

{{- define "klamm.trustStore" -}}
/mnt/shared/{{ if include "klamm.trustBundle" . }}trust{{ else }}tls{{ end }}/ca.crt
{{- end -}}
