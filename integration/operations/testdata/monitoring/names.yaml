# Unit tests of the recording rules, for promtool. Instances a and b are klamm, and k is Kafka.
rule_files: [../../../../deploy/monitoring/names-*.yaml]
tests:
  - name: an unclean election appears under Confluent's name, and only for klamm
    interval: 1m
    input_series:
      - {series: 'klamm_build_info{instance="a"}', values: 1 1}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{instance="a", env="e"}', values: 0 1}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{instance="k", env="e"}', values: 5 5}
    promql_expr_test:
      - expr: kafka_controller_controllerstats_uncleanleaderelectionspersec > bool 0
        eval_time: 0m
        exp_samples: [{labels: '{instance="a", env="e"}', value: 0}]
      - expr: kafka_controller_controllerstats_uncleanleaderelectionspersec > bool 0
        eval_time: 1m
        exp_samples: [{labels: '{instance="a", env="e"}', value: 1}]

  - name: a group and a partition have one series each, whichever brokers report them
    interval: 1m
    input_series:
      - {series: 'klamm_build_info{instance="a"}', values: 1}
      - {series: 'klamm_build_info{instance="b"}', values: 1}
      - {series: 'klamm_group_lag_records{instance="a", group="g", topic="t"}', values: 7}
      - {series: 'klamm_group_lag_records{instance="b", group="g", topic="t"}', values: 6}
      - {series: 'klamm_group_lag_seconds{instance="a", group="g", topic="t"}', values: 2}
      - {series: 'kafka_cluster_partition_replicascount{instance="a", topic="t", partition="0"}', values: 3}
      - {series: 'kafka_cluster_partition_replicascount{instance="b", topic="t", partition="1"}', values: 3}
      - {series: 'kafka_cluster_partition_underreplicated{instance="b", topic="t", partition="1"}', values: 1}
      - {series: 'kafka_log_log_logendoffset{instance="a", topic="t", partition="0"}', values: 10}
      - {series: 'kafka_log_log_logendoffset{instance="b", topic="t", partition="0"}', values: 12}
    promql_expr_test:
      - expr: '{__name__=~"kafka_consumergroup_lag|kafka_consumer_lag_millis|kafka_topic_partition_(current|under).*"}'
        exp_samples:
          - {labels: 'kafka_consumergroup_lag{consumergroup="g", topic="t"}', value: 7}
          - {labels: 'kafka_consumer_lag_millis{consumergroup="g", topic="t"}', value: 2000}
          - {labels: 'kafka_topic_partition_current_offset{topic="t", partition="0"}', value: 10}
          - {labels: 'kafka_topic_partition_under_replicated_partition{topic="t", partition="0"}', value: 0}
          - {labels: 'kafka_topic_partition_under_replicated_partition{topic="t", partition="1"}', value: 1}
