# Recording rules that give klamm's metrics the names of confluentinc/jmx-monitoring-stacks.
# The match with klamm_build_info leaves out any Kafka brokers in the same Prometheus.
#
# The names that end in persec are counters. Grafana's kafka-observ-lib reads some of them as rates,
# so do not load this file for it.
groups:
  - name: klamm-names-confluent
    rules:
      - record: kafka_network_requestmetrics_requestspersec
        expr: kafka_network_requestmetrics_requests_total and on (job, instance) klamm_build_info
      - record: kafka_network_requestmetrics_errorspersec
        expr: kafka_network_requestmetrics_errors_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_bytesinpersec
        expr: kafka_server_brokertopicmetrics_bytesin_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_bytesoutpersec
        expr: kafka_server_brokertopicmetrics_bytesout_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_bytesrejectedpersec
        expr: kafka_server_brokertopicmetrics_bytesrejected_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_messagesinpersec
        expr: kafka_server_brokertopicmetrics_messagesin_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_totalproducerequestspersec
        expr: kafka_server_brokertopicmetrics_totalproducerequests_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_failedproducerequestspersec
        expr: kafka_server_brokertopicmetrics_failedproducerequests_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_totalfetchrequestspersec
        expr: kafka_server_brokertopicmetrics_totalfetchrequests_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_failedfetchrequestspersec
        expr: kafka_server_brokertopicmetrics_failedfetchrequests_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_replicationbytesinpersec
        expr: kafka_server_brokertopicmetrics_replicationbytesin_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_replicationbytesoutpersec
        expr: kafka_server_brokertopicmetrics_replicationbytesout_total and on (job, instance) klamm_build_info
      - record: kafka_server_replicamanager_isrshrinkspersec
        expr: kafka_server_replicamanager_isrshrinks_total and on (job, instance) klamm_build_info
      - record: kafka_server_replicamanager_isrexpandspersec
        expr: kafka_server_replicamanager_isrexpands_total and on (job, instance) klamm_build_info
      - record: kafka_controller_controllerstats_uncleanleaderelectionspersec
        expr: kafka_controller_controllerstats_uncleanleaderelections_total and on (job, instance) klamm_build_info
      - record: kafka_server_socketservermetrics_connection_count
        expr: kafka_server_socket_server_metrics_connection_count and on (job, instance) klamm_build_info
