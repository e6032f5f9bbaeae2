# Recording rules that give klamm's metrics the names of kafka_exporter. Do not load them if that
# exporter watches the same cluster, because sums would double.
# The match with klamm_build_info leaves out any Kafka brokers in the same Prometheus.
#
# The rules drop a broker's labels, so that a series continues after a change of the leader or the
# coordinator. Add any other label that differs between your brokers.
groups:
  - name: klamm-names-kafka-exporter
    rules:
      # klamm sums the lag over a topic's partitions, so there is no partition label.
      - record: kafka_consumergroup_lag
        expr: max without (instance, pod, kubernetes_pod_name, node_name, node_ip, group) (label_replace(klamm_group_lag_records, "consumergroup", "$1", "group", "(?s)(.*)"))
      - record: kafka_consumergroup_lag_sum
        expr: max without (instance, pod, kubernetes_pod_name, node_name, node_ip, group) (label_replace(klamm_group_lag_records, "consumergroup", "$1", "group", "(?s)(.*)"))
      - record: kafka_consumer_lag_millis
        expr: max without (instance, pod, kubernetes_pod_name, node_name, node_ip, group) (label_replace(1000 * klamm_group_lag_seconds, "consumergroup", "$1", "group", "(?s)(.*)"))
      - record: kafka_consumergroup_members
        expr: max without (instance, pod, kubernetes_pod_name, node_name, node_ip, group) (label_replace(klamm_group_members, "consumergroup", "$1", "group", "(?s)(.*)"))
      # Only a partition's leader reports replicascount.
      - record: kafka_topic_partition_replicas
        expr: max without (instance, pod, kubernetes_pod_name, node_name, node_ip) (kafka_cluster_partition_replicascount and on (job, instance) klamm_build_info)
      - record: kafka_topic_partition_under_replicated_partition
        expr: max without (instance, pod, kubernetes_pod_name, node_name, node_ip) ((kafka_cluster_partition_underreplicated or 0 * kafka_cluster_partition_replicascount) and on (job, instance) klamm_build_info)
      - record: kafka_topic_partition_oldest_offset
        expr: max without (instance, pod, kubernetes_pod_name, node_name, node_ip) (kafka_log_log_logstartoffset and kafka_cluster_partition_replicascount and on (job, instance) klamm_build_info)
      # This is the log end offset, so it includes records that are not replicated yet.
      - record: kafka_topic_partition_current_offset
        expr: max without (instance, pod, kubernetes_pod_name, node_name, node_ip) (kafka_log_log_logendoffset and kafka_cluster_partition_replicascount and on (job, instance) klamm_build_info)
