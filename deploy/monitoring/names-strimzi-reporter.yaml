# Recording rules that give klamm's metrics the names of Strimzi's metrics reporter.
# The match with klamm_build_info leaves out any Kafka brokers in the same Prometheus.
groups:
  - name: klamm-names-strimzi-reporter
    rules:
      - record: kafka_network_requestmetrics_requestspersec_total
        expr: kafka_network_requestmetrics_requests_total and on (job, instance) klamm_build_info
      - record: kafka_network_requestmetrics_errorspersec_total
        expr: kafka_network_requestmetrics_errors_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_bytesinpersec_total
        expr: kafka_server_brokertopicmetrics_bytesin_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_bytesoutpersec_total
        expr: kafka_server_brokertopicmetrics_bytesout_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_bytesrejectedpersec_total
        expr: kafka_server_brokertopicmetrics_bytesrejected_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_messagesinpersec_total
        expr: kafka_server_brokertopicmetrics_messagesin_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_totalproducerequestspersec_total
        expr: kafka_server_brokertopicmetrics_totalproducerequests_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_failedproducerequestspersec_total
        expr: kafka_server_brokertopicmetrics_failedproducerequests_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_totalfetchrequestspersec_total
        expr: kafka_server_brokertopicmetrics_totalfetchrequests_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_failedfetchrequestspersec_total
        expr: kafka_server_brokertopicmetrics_failedfetchrequests_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_replicationbytesinpersec_total
        expr: kafka_server_brokertopicmetrics_replicationbytesin_total and on (job, instance) klamm_build_info
      - record: kafka_server_brokertopicmetrics_replicationbytesoutpersec_total
        expr: kafka_server_brokertopicmetrics_replicationbytesout_total and on (job, instance) klamm_build_info
      - record: kafka_server_replicamanager_isrshrinkspersec_total
        expr: kafka_server_replicamanager_isrshrinks_total and on (job, instance) klamm_build_info
      - record: kafka_server_replicamanager_isrexpandspersec_total
        expr: kafka_server_replicamanager_isrexpands_total and on (job, instance) klamm_build_info
      - record: kafka_controller_controllerstats_uncleanleaderelectionspersec_total
        expr: kafka_controller_controllerstats_uncleanleaderelections_total and on (job, instance) klamm_build_info
      - record: kafka_server_raft_metrics_current_state_info
        expr: kafka_server_raftmetrics_current_state and on (job, instance) klamm_build_info
      - record: kafka_server_raft_metrics_current_vote
        expr: kafka_server_raftmetrics_current_vote and on (job, instance) klamm_build_info
      - record: kafka_server_raft_metrics_high_watermark
        expr: kafka_server_raftmetrics_high_watermark and on (job, instance) klamm_build_info
      - record: kafka_server_raft_metrics_log_end_offset
        expr: kafka_server_raftmetrics_log_end_offset and on (job, instance) klamm_build_info
      - record: kafka_server_raft_metrics_append_records_rate
        expr: kafka_server_raftmetrics_append_records_rate and on (job, instance) klamm_build_info
      - record: kafka_server_raft_metrics_fetch_records_rate
        expr: kafka_server_raftmetrics_fetch_records_rate and on (job, instance) klamm_build_info
      - record: kafka_server_raft_metrics_commit_latency_avg
        expr: kafka_server_raftmetrics_commit_latency_avg and on (job, instance) klamm_build_info
      - record: kafka_server_raft_channel_metrics_incoming_byte
        expr: kafka_server_raftchannelmetrics_incoming_byte_total and on (job, instance) klamm_build_info
      - record: kafka_server_raft_channel_metrics_outgoing_byte
        expr: kafka_server_raftchannelmetrics_outgoing_byte_total and on (job, instance) klamm_build_info
      - record: kafka_server_raft_channel_metrics_request
        expr: kafka_server_raftchannelmetrics_request_total and on (job, instance) klamm_build_info
      - record: kafka_server_raft_channel_metrics_response
        expr: kafka_server_raftchannelmetrics_response_total and on (job, instance) klamm_build_info
