# Unit tests of the alert rules, for promtool. A sample is a minute.
rule_files: [../../../../deploy/monitoring/alerts.yaml]
tests:
  - name: service discovery drops all targets of the only cluster
    interval: 1m
    input_series:
      - {series: 'klamm_build_info{job="pods", instance="a"}', values: 1 1 stale}
    alert_rule_test:
      - eval_time: 1m
        alertname: KlammAbsent
      - eval_time: 5m
        alertname: KlammAbsent
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No klamm node reports metrics.
              description: All nodes are down, or Prometheus does not scrape their klamm.metrics.listener.

  - name: one of two clusters is down, in a job whose name lacks klamm
    interval: 1m
    input_series:
      - {series: 'klamm_build_info{job="pods", instance="a"}', values: 1 1 stale}
      - {series: 'up{job="pods", instance="a"}', values: 1 1 0x10}
      - {series: 'up{job="pods", instance="another-program"}', values: 0x12}
      - {series: 'klamm_build_info{job="other", instance="b"}', values: 1x12}
    alert_rule_test:
      - eval_time: 5m
        alertname: KlammClusterDown
        exp_alerts:
          - exp_labels: {severity: critical, job: pods}
            exp_annotations:
              summary: No node of cluster pods reports metrics.
              description: Check the nodes' processes and their klamm.metrics.listener. See docs/operate/runbook.md#a-lost-quorum.
      - eval_time: 5m
        alertname: KlammNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: pods, instance: a}
            exp_annotations:
              summary: Prometheus cannot scrape a.
              description: Check the node's process and its klamm.metrics.listener. See docs/operate/runbook.md#a-dead-node.

  - name: an unclean election precedes the first scrape
    interval: 1m
    input_series:
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="klamm", instance="a"}', values: _ _ 1x30}
    alert_rule_test:
      - eval_time: 3m
        alertname: KlammUncleanLeaderElection
        exp_alerts:
          - exp_labels: {severity: critical, job: klamm}
            exp_annotations:
              summary: Cluster klamm may have lost records in an unclean leader election.
              description: klamm metadata history lists the elections with their causes.
      - eval_time: 20m
        alertname: KlammUncleanLeaderElection

  - name: a broker reports problems
    interval: 1m
    input_series:
      - {series: 'klamm_problems{instance="a", kind="records_lost", severity="error"}', values: 1x10}
      - {series: 'klamm_problems{instance="a", kind="disk_full", severity="error"}', values: 1x10}
      - {series: 'klamm_problems{instance="a", kind="disk_short", severity="warning"}', values: 1x10}
      - {series: 'klamm_problems{instance="a", kind="limit_reached", severity="warning"}', values: 1x10}
      - {series: 'klamm_problems{instance="a", kind="broker_overloaded", severity="warning"}', values: 1x10}
      - {series: 'klamm_problems{instance="a", kind="metadata_stale", severity="error"}', values: 0x10}
      - {series: 'klamm_disk_delay_seconds{instance="a"}', values: 0x10}
      - {series: 'klamm_peer_delay_seconds{instance="a", peer="2"}', values: 0.001x10}
      - {series: 'klamm_peer_delay_seconds{instance="b", peer="1"}', values: 0.4x10}
      - {series: 'klamm_peer_delay_seconds{instance="b", peer="3"}', values: 0.4x10}
    alert_rule_test:
      - eval_time: 0m
        alertname: KlammRecordsLost
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, kind: records_lost}
            exp_annotations:
              summary: Broker a reports lost records.
              description: klamm cluster health lists them until an operator acknowledges them. See docs/operate/runbook.md#lost-records.
      - eval_time: 6m
        alertname: KlammDiskShortOfSpace
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: disk_short}
            exp_annotations:
              summary: A log directory of a is short of space.
              description: klamm cluster health names it. Lower the retention of topics, or add space. See docs/operate/runbook.md#a-full-disk.
      - eval_time: 6m
        alertname: KlammLimitReached
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: limit_reached}
            exp_annotations:
              summary: Broker a refuses clients at a memory limit.
              description: klamm cluster health names the limit. See docs/operate/runbook.md#a-limit-is-reached.
      - eval_time: 6m
        alertname: KlammBrokerSlow
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: Broker b is evicted, or waits for its disk, its CPU or a peer.
              description: klamm cluster health names the slow broker and the cause. See docs/operate/runbook.md#the-cluster-is-slow.
      - eval_time: 6m
        alertname: KlammBrokerOverloaded
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: broker_overloaded}
            exp_annotations:
              summary: Broker a lacks CPU time for its clients.
              description: klamm cluster health says how many logins and requests wait. See docs/operate/runbook.md#the-cluster-is-slow.
      - eval_time: 6m
        alertname: KlammBrokerProblem
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, kind: disk_full}
            exp_annotations:
              summary: Node a reports the problem disk_full.
              description: klamm cluster health has the details and says what to do. See docs/operate/runbook.md.
  - name: tiered storage has problems
    interval: 1m
    input_series:
      - {series: 'klamm_problems{instance="a", kind="remote_unavailable", severity="error"}', values: 1x20}
      - {series: 'klamm_problems{instance="a", kind="remote_task_failing", severity="warning"}', values: 1x20}
      - {series: 'klamm_problems{instance="a", kind="remote_expiry_rule", severity="warning"}', values: 1x20}
      - {series: 'klamm_problems{instance="a", kind="remote_topic_unknown", severity="warning"}', values: 1x20}
    alert_rule_test:
      - eval_time: 16m
        alertname: KlammRemoteStorageUnavailable
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, kind: remote_unavailable}
            exp_annotations:
              summary: Broker a cannot use remote storage.
              description: Remote records are unavailable, and the disks grow. klamm backup status has the cause. See docs/operate/runbook.md#the-bucket-fails.
      - eval_time: 16m
        alertname: KlammRemoteTasksStuck
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: remote_task_failing}
            exp_annotations:
              summary: Uploads or deletions of tiered storage are stuck on a.
              description: klamm backup status has the errors and the upload lag. See docs/operate/runbook.md#the-bucket-fails.
      - eval_time: 16m
        alertname: KlammRemoteObjectsExpire
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, kind: remote_expiry_rule}
            exp_annotations:
              summary: A lifecycle rule will delete the remote objects of broker a.
              description: klamm backup status names the rule and its date. See docs/operate/runbook.md#the-bucket-fails.
      - eval_time: 16m
        alertname: KlammRemoteTopicUnknown
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: remote_topic_unknown}
            exp_annotations:
              summary: Broker a has found remote objects of an unknown topic or a former store.
              description: klamm backup status names its ID. See docs/operate/runbook.md#the-bucket-has-foreign-objects.
      - {eval_time: 16m, alertname: KlammBrokerProblem, exp_alerts: []}
  - name: a clock is ahead
    interval: 1m
    input_series:
      - {series: 'klamm_problems{instance="a", kind="clock_ahead", severity="warning"}', values: 1x20}
    alert_rule_test:
      - {eval_time: 6m, alertname: KlammRetentionPaused, exp_alerts: []}
      - eval_time: 16m
        alertname: KlammRetentionPaused
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: clock_ahead}
            exp_annotations:
              summary: Broker a has paused or delayed compaction and the deletion of records by age.
              description: klamm cluster health says why. See docs/operate/runbook.md#retention-is-paused.
  - name: a log cannot be compacted
    interval: 1m
    input_series:
      - {series: 'klamm_problems{instance="a", kind="task_stalled", severity="warning"}', values: 1x40}
    alert_rule_test:
      - {eval_time: 16m, alertname: KlammTaskStalled, exp_alerts: []}
      - eval_time: 31m
        alertname: KlammTaskStalled
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: task_stalled}
            exp_annotations:
              summary: A background task of broker a, such as compaction, makes no progress.
              description: klamm cluster health says why. See docs/operate/runbook.md#a-background-task-has-stalled.
  - name: the backup has problems
    interval: 1m
    input_series:
      - {series: 'klamm_problems{job="klamm", instance="a", kind="backup_stale", severity="error"}', values: 1x20}
      - {series: 'klamm_problems{job="klamm", instance="b", kind="backup_stale", severity="error"}', values: 1x20}
      - {series: 'klamm_problems{instance="a", kind="backup_held", severity="warning"}', values: 1x20}
      - {series: 'klamm_backup_lost_objects_total{instance="a"}', values: 1x80}
    alert_rule_test:
      - eval_time: 6m
        alertname: KlammBackupStale
        exp_alerts:
          - exp_labels: {severity: critical, job: klamm}
            exp_annotations:
              summary: The backup of cluster klamm has no recent atomic recovery point.
              description: klamm cluster health has its age and the cause. See docs/operate/runbook.md#the-backup-needs-attention.
      - eval_time: 6m
        alertname: KlammBackupObjectsLost
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: Broker a has found objects of the backup missing.
              description: klamm backup verify names the newest intact point. See docs/operate/runbook.md#the-bucket-has-lost-objects.
      - eval_time: 6m
        alertname: KlammBackupNeedsAttention
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: backup_held}
            exp_annotations:
              summary: Broker a reports the warning backup_held.
              description: klamm cluster health says what to do. See docs/operate/runbook.md#the-backup-needs-attention.
      - {eval_time: 6m, alertname: KlammBrokerProblem, exp_alerts: []}
      - {eval_time: 70m, alertname: KlammBackupObjectsLost, exp_alerts: []}

  - name: a mirror falls behind
    interval: 1m
    input_series:
      - {series: 'klamm_mirror_lag_seconds{job="klamm", instance="a", mirror="old", topic="t"}', values: 400x20}
      - {series: 'klamm_mirror_lag_seconds{job="klamm", instance="b", mirror="old", topic="t"}', values: 1x20}
      - {series: 'klamm_problems{instance="a", kind="mirror_failing", severity="warning"}', values: 1x20}
      - {series: 'klamm_mirror_group_offsets_age_seconds{job="klamm", instance="a", mirror="old"}', values: 400x20}
    alert_rule_test:
      - eval_time: 6m
        alertname: KlammMirrorOffsetsOld
        exp_alerts:
          - exp_labels: {severity: warning, job: klamm, mirror: old}
            exp_annotations:
              summary: The group offsets of mirror old are more than five minutes old.
              description: klamm mirror status says what they wait for. See docs/operate/runbook.md#a-mirror-has-a-problem.
      - eval_time: 6m
        alertname: KlammMirrorLagging
        exp_alerts:
          - exp_labels: {severity: warning, job: klamm, mirror: old}
            exp_annotations:
              summary: Mirror old is more than five minutes behind its source.
              description: klamm mirror status shows the lag of each topic. See docs/operate/runbook.md#a-mirror-has-a-problem.
      - eval_time: 6m
        alertname: KlammMirrorNeedsAttention
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: mirror_failing}
            exp_annotations:
              summary: Broker a reports the warning mirror_failing.
              description: klamm mirror status has the cause. See docs/operate/runbook.md#a-mirror-has-a-problem.

  - name: the balancer is blocked
    interval: 1m
    input_series:
      - {series: 'klamm_problems{instance="a", kind="balancer_blocked", severity="warning"}', values: 1x20}
    alert_rule_test:
      - {eval_time: 6m, alertname: KlammBalancerBlocked, exp_alerts: []}
      - eval_time: 11m
        alertname: KlammBalancerBlocked
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: balancer_blocked}
            exp_annotations:
              summary: The balancer cannot repair or move some replicas.
              description: klamm cluster balancer status has the cause. See docs/operate/runbook.md#the-balancer-is-blocked.

  - name: a short-lived certificate alerts only once its renewal is overdue
    interval: 1m
    input_series:
      - {series: 'klamm_tls_certificate_expiry_days{instance="a", listener="DUE"}', values: 11x20}
      - {series: 'klamm_tls_certificate_lifetime_days{instance="a", listener="DUE"}', values: 32x20}
      - {series: 'klamm_tls_certificate_expiry_days{instance="a", listener="LONG"}', values: 15x20}
      - {series: 'klamm_tls_certificate_lifetime_days{instance="a", listener="LONG"}', values: 365x20}
      - {series: 'klamm_tls_certificate_expiry_days{instance="a", listener="OVERDUE"}', values: 7x20}
      - {series: 'klamm_tls_certificate_lifetime_days{instance="a", listener="OVERDUE"}', values: 32x20}
      - {series: 'klamm_tls_certificate_expiry_days{instance="older-release", listener="DUE"}', values: 11x20}
    alert_rule_test:
      - eval_time: 15m
        alertname: KlammCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, listener: OVERDUE}
            exp_annotations:
              summary: The certificate of listener OVERDUE on a expires within 14 days.
              description: Renew it. See docs/operate/credentials.md#certificates.
          - exp_labels: {severity: warning, instance: older-release, listener: DUE}
            exp_annotations:
              summary: The certificate of listener DUE on older-release expires within 14 days.
              description: Renew it. See docs/operate/credentials.md#certificates.
