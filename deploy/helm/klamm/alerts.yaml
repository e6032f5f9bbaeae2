# Prometheus alert rules for klamm. They treat a scrape job as a cluster.
groups:
  - name: klamm
    rules:
      - alert: KlammAbsent
        expr: absent(klamm_build_info)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No klamm node reports metrics.
          description: All nodes are down, or Prometheus does not scrape their klamm.metrics.listener.
      # The series of a node that is down are absent, and with service discovery so is its "up".
      - alert: KlammClusterDown
        expr: count by (job) (last_over_time(klamm_build_info[1d])) unless count by (job) (klamm_build_info)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No node of cluster {{ $labels.job }} reports metrics.
          description: Check the nodes' processes and their klamm.metrics.listener. See docs/operate/runbook.md#a-lost-quorum.
      - alert: KlammNodeDown
        expr: up{job=~".*klamm.*"} == 0 or (up == 0 and on (job, instance) last_over_time(klamm_build_info[1d]))
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          description: Check the node's process and its klamm.metrics.listener. See docs/operate/runbook.md#a-dead-node.
      - alert: KlammNodeNotReady
        expr: klamm_ready == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} is not ready.
          description: klamm probe {{ $labels.instance }} prints the reason.
      - alert: KlammNoActiveController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} has no active controller.
          description: Failed brokers cannot be replaced as leaders. Start a majority of the controllers. See docs/operate/runbook.md#a-lost-quorum.
      - alert: KlammOfflinePartitions
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} has {{ $value }} partitions without a leader.
          description: klamm cluster health names the brokers that must return. See docs/operate/runbook.md#an-offline-partition.
      - alert: KlammUnderMinISR
        expr: sum by (job) (kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} has {{ $value }} partitions that refuse writes with acks=all.
          description: Their ISR is below min.insync.replicas. Start the missing brokers. See docs/operate/runbook.md#replicas-are-out-of-sync.
      - alert: KlammUnderReplicatedPartitions
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} has {{ $value }} under-replicated partitions.
          description: A broker is down or too slow. klamm cluster health lists the problems. See docs/operate/runbook.md#replicas-are-out-of-sync.
      - alert: KlammUncleanLeaderElection
        # increase() misses an election before the first scrape of a new instance.
        expr: >-
          max by (job) (increase(kafka_controller_controllerstats_uncleanleaderelections_total[15m])) > 0
          or max by (job) (kafka_controller_controllerstats_uncleanleaderelections_total > 0
            unless kafka_controller_controllerstats_uncleanleaderelections_total offset 15m)
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} may have lost records in an unclean leader election.
          description: klamm metadata history lists the elections with their causes.
      - alert: KlammRecordsLost
        expr: klamm_problems{kind="records_lost"} > 0
        labels: {severity: critical}
        annotations:
          summary: Broker {{ $labels.instance }} reports lost records.
          description: klamm cluster health lists them until an operator acknowledges them. See docs/operate/runbook.md#lost-records.
      - alert: KlammDiskShortOfSpace
        expr: klamm_problems{kind="disk_short"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A log directory of {{ $labels.instance }} is short of space.
          description: klamm cluster health names it. Lower the retention of topics, or add space. See docs/operate/runbook.md#a-full-disk.
      - alert: KlammRetentionPaused
        expr: klamm_problems{kind=~"retention_paused|clock_ahead"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} has paused or delayed compaction and the deletion of records by age.
          description: klamm cluster health says why. See docs/operate/runbook.md#retention-is-paused.
      - alert: KlammTaskStalled
        expr: klamm_problems{kind="task_stalled"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A background task of broker {{ $labels.instance }}, such as compaction, makes no progress.
          description: klamm cluster health says why. See docs/operate/runbook.md#a-background-task-has-stalled.
      - alert: KlammLimitReached
        expr: klamm_problems{kind="limit_reached"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} refuses clients at a memory limit.
          description: klamm cluster health names the limit. See docs/operate/runbook.md#a-limit-is-reached.
      - alert: KlammBrokerOverloaded
        expr: klamm_problems{kind="broker_overloaded"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} lacks CPU time for its clients.
          description: klamm cluster health says how many logins and requests wait. See docs/operate/runbook.md#the-cluster-is-slow.
      - alert: KlammBrokerSlow
        expr: >-
          count by (job, instance) (klamm_disk_delay_seconds >= 2 or klamm_problems{kind="broker_evicted"} > 0 or klamm_peer_delay_seconds >= 0.2)
          or count by (job, instance) (klamm_cpu_delay_seconds >= 0.5)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} is evicted, or waits for its disk, its CPU or a peer.
          description: klamm cluster health names the slow broker and the cause. See docs/operate/runbook.md#the-cluster-is-slow.
      - alert: KlammRemoteStorageUnavailable
        expr: klamm_problems{kind="remote_unavailable"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Broker {{ $labels.instance }} cannot use remote storage.
          description: Remote records are unavailable, and the disks grow. klamm backup status has the cause. See docs/operate/runbook.md#the-bucket-fails.
      - alert: KlammRemoteTasksStuck
        expr: klamm_problems{kind=~"remote_task_failing|remote_upload_stalled"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Uploads or deletions of tiered storage are stuck on {{ $labels.instance }}.
          description: klamm backup status has the errors and the upload lag. See docs/operate/runbook.md#the-bucket-fails.
      - alert: KlammRemoteObjectsExpire
        expr: klamm_problems{kind="remote_expiry_rule"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A lifecycle rule will delete the remote objects of broker {{ $labels.instance }}.
          description: klamm backup status names the rule and its date. See docs/operate/runbook.md#the-bucket-fails.
      - alert: KlammRemoteTopicUnknown
        expr: klamm_problems{kind="remote_topic_unknown"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} has found remote objects of an unknown topic or a former store.
          description: klamm backup status names its ID. See docs/operate/runbook.md#the-bucket-has-foreign-objects.
      - alert: KlammBackupStale
        expr: max by (job) (klamm_problems{kind="backup_stale"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The backup of cluster {{ $labels.job }} has no recent atomic recovery point.
          description: klamm cluster health has its age and the cause. See docs/operate/runbook.md#the-backup-needs-attention.
      - alert: KlammBackupObjectsLost
        expr: increase(klamm_backup_lost_objects_total[1h]) > 0 or (klamm_backup_lost_objects_total > 0 unless klamm_backup_lost_objects_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} has found objects of the backup missing.
          description: klamm backup verify names the newest intact point. See docs/operate/runbook.md#the-bucket-has-lost-objects.
      - alert: KlammBackupNeedsAttention
        expr: klamm_problems{kind=~"backup_task_failing|backup_held|restore_unfinished"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} reports the warning {{ $labels.kind }}.
          description: klamm cluster health says what to do. See docs/operate/runbook.md#the-backup-needs-attention.
      - alert: KlammMirrorLagging
        expr: max by (job, mirror) (klamm_mirror_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Mirror {{ $labels.mirror }} is more than five minutes behind its source.
          description: klamm mirror status shows the lag of each topic. See docs/operate/runbook.md#a-mirror-has-a-problem.
      - alert: KlammMirrorOffsetsOld
        expr: min by (job, mirror) (klamm_mirror_group_offsets_age_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The group offsets of mirror {{ $labels.mirror }} are more than five minutes old.
          description: klamm mirror status says what they wait for. See docs/operate/runbook.md#a-mirror-has-a-problem.
      - alert: KlammMirrorNeedsAttention
        expr: klamm_problems{kind=~"mirror_failing|mirror_incomplete"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Broker {{ $labels.instance }} reports the warning {{ $labels.kind }}.
          description: klamm mirror status has the cause. See docs/operate/runbook.md#a-mirror-has-a-problem.
      - alert: KlammBalancerBlocked
        expr: klamm_problems{kind="balancer_blocked"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The balancer cannot repair or move some replicas.
          description: klamm cluster balancer status has the cause. See docs/operate/runbook.md#the-balancer-is-blocked.
      # The remaining errors that a broker reports. The kinds that are left out have their own rules.
      - alert: KlammBrokerProblem
        expr: klamm_problems{severity="error", kind!~"records_lost|hanging_transaction|log_dir_offline|replica_damaged|remote_unavailable|backup_stale"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} reports the problem {{ $labels.kind }}.
          description: klamm cluster health has the details and says what to do. See docs/operate/runbook.md.
      - alert: KlammLogDirectoryOffline
        expr: kafka_log_logmanager_logdirectoryoffline > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Log directory {{ $labels.logDirectory }} of {{ $labels.instance }} is offline.
          description: Repair or replace the disk, and restart the broker. See docs/operate/runbook.md#a-dead-disk.
      - alert: KlammDamagedLog
        expr: klamm_log_damaged_offsets > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Partition {{ $labels.topic }}-{{ $labels.partition }} has unreadable offsets on {{ $labels.instance }}.
          description: No replica has supplied them. See docs/operate/runbook.md#damaged-records.
      - alert: KlammHangingTransaction
        expr: kafka_server_replicamanager_partitionswithlatetransactionscount > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A hanging transaction blocks read_committed consumers on {{ $labels.instance }}.
          description: Find it with klamm txn list. See docs/operate/runbook.md#a-stuck-consumer.
      # A group that has had no member and no commit for a day has no klamm_group_lag_seconds.
      - alert: KlammGroupLagging
        expr: max by (job, group, topic) (klamm_group_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on topic {{ $labels.topic }}.
          description: klamm group describe shows the lag of each partition. See docs/operate/runbook.md#a-stuck-consumer.
      - alert: KlammSlowProduce
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(klamm_request_duration_seconds_bucket{request="Produce"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One in 100 Produce requests to {{ $labels.instance }} takes over a second.
          description: Check the broker's disk, its followers and the client quotas.
      # cert-manager renews a certificate when a third of its lifetime is left.
      - alert: KlammCertificateExpiring
        expr: klamm_tls_certificate_expiry_days < 14 unless klamm_tls_certificate_expiry_days > klamm_tls_certificate_lifetime_days / 4
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The certificate of listener {{ $labels.listener }} on {{ $labels.instance }} expires within 14 days.
          description: Renew it. See docs/operate/credentials.md#certificates.
