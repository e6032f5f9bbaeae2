package problem

import "slices"

// Kind classifies a problem. The values appear in JSON and as metric labels, and never change.
type Kind string

// The kinds that a broker reports about itself.
const (
	RecordsLost    Kind = "records_lost"
	DiskFull       Kind = "disk_full"
	DiskHanging    Kind = "disk_hanging"
	DiskShort      Kind = "disk_short"
	StrayLogs      Kind = "stray_logs"
	DirOffline     Kind = "log_dir_offline"
	ReplicaOffline Kind = "replica_offline"
	ReplicaDamaged Kind = "replica_damaged"
	MetadataStale  Kind = "metadata_stale"
	LimitReached   Kind = "limit_reached"
	Overloaded     Kind = "broker_overloaded"
	Evicted        Kind = "broker_evicted"

	HangingTransaction Kind = "hanging_transaction"

	// The admin client finds this for a controller that is no broker.
	ControllerWithoutVote Kind = "controller_without_vote"

	// InternalTopicBlocked becomes InternalTopicMissing once a client has needed the topic.
	InternalTopicBlocked Kind = "internal_topic_blocked"
	InternalTopicMissing Kind = "internal_topic_missing"
	InternalTopicGrown   Kind = "internal_topic_grown"

	// TaskStalled is for every background task that has no kind of its own.
	TaskStalled     Kind = "task_stalled"
	RetentionPaused Kind = "retention_paused"
	ClockAhead      Kind = "clock_ahead"

	RemoteUnavailable   Kind = "remote_unavailable"
	RemoteUnreadable    Kind = "remote_unreadable"
	RemoteLeaderWaiting Kind = "remote_leader_waiting"
	RemoteSecondWriter  Kind = "remote_second_writer"
	RemoteTaskFailing   Kind = "remote_task_failing"
	RemoteUploadStalled Kind = "remote_upload_stalled"
	RemoteExpiryRule    Kind = "remote_expiry_rule"
	RemoteTopicUnknown  Kind = "remote_topic_unknown"

	BackupStale       Kind = "backup_stale"
	BackupNoBucket    Kind = "backup_no_bucket"
	BackupTaskFailing Kind = "backup_task_failing"
	BackupObjectsLost Kind = "backup_objects_lost"
	BackupPointsLost  Kind = "backup_points_lost"
	BackupHeld        Kind = "backup_held"
	RestoreFailing    Kind = "restore_failing"
	RestoreUnfinished Kind = "restore_unfinished"

	MirrorFailing    Kind = "mirror_failing"
	MirrorStopped    Kind = "mirror_stopped"
	MirrorIncomplete Kind = "mirror_incomplete"

	BalancerBlocked Kind = "balancer_blocked"

	// Every broker finds these in the metadata, and the admin client lists each once.
	ConfigIgnored      Kind = "config_ignored"
	ConfigMismatch     Kind = "config_mismatch"
	MistakenGlob       Kind = "mistaken_glob"
	EvictionsSuspended Kind = "evictions_suspended"
)

// The kinds that the admin client finds.
const (
	NoQuorum          Kind = "no_quorum"
	VoterLagging      Kind = "voter_lagging"
	EvenVoters        Kind = "even_voters"
	BrokerDown        Kind = "broker_down"
	BrokerFenced      Kind = "broker_fenced"
	BrokerUnreachable Kind = "broker_unreachable"
	BrokerSlow        Kind = "broker_slow"
	PartitionOffline  Kind = "partition_offline"
	UnderMinISR       Kind = "under_min_isr"
	UnderReplicated   Kind = "under_replicated"
	SingleReplica     Kind = "single_replica"
	HiddenImpaired    Kind = "hidden_partitions_impaired"
	CheckFailed       Kind = "check_failed"
	NotChecked        Kind = "not_checked"
)

// finder says who finds the problems of a kind.
type finder int8

const (
	adminClient finder = iota
	oneBroker          // a broker reports the problem about itself
	allBrokers         // several brokers report the same problem, because they find it in the metadata
)

// description is everything that is known about a kind.
type description struct {
	kind     Kind
	severity Severity
	finder   finder
	help     string // a section of a page in docs/operate
}

// descriptions has one row for each kind, in the order of the metrics.
var descriptions = []description{
	{RecordsLost, Error, allBrokers, "runbook.md#lost-records"},
	{DiskFull, Error, oneBroker, "runbook.md#a-full-disk"},
	{DiskHanging, Error, oneBroker, "runbook.md#the-cluster-is-slow"},
	{DiskShort, Warning, oneBroker, "runbook.md#a-full-disk"},
	{StrayLogs, Warning, oneBroker, "runbook.md#stray-logs"},
	{DirOffline, Error, oneBroker, "runbook.md#a-dead-disk"},
	{ReplicaOffline, Error, oneBroker, "runbook.md#a-replica-does-not-open"},
	{ReplicaDamaged, Error, oneBroker, "runbook.md#damaged-records"},
	{MetadataStale, Error, oneBroker, "runbook.md#the-cluster-is-slow"},
	{LimitReached, Warning, oneBroker, "runbook.md#a-limit-is-reached"},
	{Overloaded, Warning, oneBroker, "runbook.md#the-cluster-is-slow"},
	{Evicted, Warning, oneBroker, "runbook.md#an-evicted-broker"},
	{ControllerWithoutVote, Warning, oneBroker, "nodes.md#add-a-voter"},
	{InternalTopicBlocked, Warning, oneBroker, "runbook.md#an-internal-topic-is-missing"},
	{InternalTopicMissing, Error, oneBroker, "runbook.md#an-internal-topic-is-missing"},
	{InternalTopicGrown, Warning, oneBroker, "runbook.md#a-stuck-consumer"},
	{TaskStalled, Warning, oneBroker, "runbook.md#a-background-task-has-stalled"},
	{RetentionPaused, Warning, oneBroker, "runbook.md#retention-is-paused"},
	{ClockAhead, Warning, oneBroker, "runbook.md#retention-is-paused"},
	{HangingTransaction, Error, oneBroker, "runbook.md#a-stuck-consumer"},

	{RemoteUnavailable, Error, oneBroker, "runbook.md#the-bucket-fails"},
	{RemoteUnreadable, Error, oneBroker, "runbook.md#the-bucket-has-lost-objects"},
	{RemoteLeaderWaiting, Error, oneBroker, "runbook.md#the-bucket-fails"},
	{RemoteSecondWriter, Error, oneBroker, "runbook.md#the-bucket-has-foreign-objects"},
	{RemoteTaskFailing, Warning, oneBroker, "runbook.md#the-bucket-fails"},
	{RemoteUploadStalled, Warning, oneBroker, "runbook.md#the-bucket-fails"},
	{RemoteExpiryRule, Warning, oneBroker, "runbook.md#the-bucket-fails"},
	{RemoteTopicUnknown, Warning, oneBroker, "runbook.md#the-bucket-has-foreign-objects"},

	{BackupStale, Error, oneBroker, "runbook.md#the-backup-needs-attention"},
	{BackupNoBucket, Error, oneBroker, "runbook.md#the-backup-needs-attention"},
	{BackupTaskFailing, Warning, oneBroker, "runbook.md#the-backup-needs-attention"},
	{BackupObjectsLost, Warning, oneBroker, "runbook.md#the-bucket-has-lost-objects"},
	{BackupPointsLost, Error, oneBroker, "runbook.md#the-bucket-has-lost-objects"},
	{BackupHeld, Warning, oneBroker, "runbook.md#the-backup-needs-attention"},
	{RestoreFailing, Error, oneBroker, "runbook.md#the-backup-needs-attention"},
	{RestoreUnfinished, Warning, oneBroker, "runbook.md#the-backup-needs-attention"},

	{MirrorFailing, Warning, oneBroker, "runbook.md#a-mirror-has-a-problem"},
	{MirrorStopped, Error, oneBroker, "runbook.md#a-mirror-has-a-problem"},
	{MirrorIncomplete, Warning, oneBroker, "runbook.md#a-mirror-has-a-problem"},
	{BalancerBlocked, Warning, oneBroker, "runbook.md#the-balancer-is-blocked"},

	{ConfigIgnored, Warning, allBrokers, "runbook.md#a-setting-does-not-apply"},
	{ConfigMismatch, Warning, allBrokers, "runbook.md#a-setting-does-not-apply"},
	{MistakenGlob, Warning, allBrokers, "runbook.md#a-setting-does-not-apply"},
	{EvictionsSuspended, Warning, allBrokers, "runbook.md#an-evicted-broker"},

	{NoQuorum, Error, adminClient, "runbook.md#a-lost-quorum"},
	{VoterLagging, Error, adminClient, "runbook.md#a-dead-node"},
	{EvenVoters, Warning, adminClient, "nodes.md#add-a-voter"},
	{BrokerDown, Error, adminClient, "runbook.md#a-dead-node"},
	{BrokerFenced, Error, adminClient, "runbook.md#replicas-are-out-of-sync"},
	{BrokerUnreachable, Error, adminClient, "runbook.md#a-dead-node"},
	{BrokerSlow, Warning, adminClient, "runbook.md#the-cluster-is-slow"},
	{PartitionOffline, Error, adminClient, "runbook.md#an-offline-partition"},
	{UnderMinISR, Error, adminClient, "runbook.md#replicas-are-out-of-sync"},
	{UnderReplicated, Error, adminClient, "runbook.md#replicas-are-out-of-sync"},
	{SingleReplica, Warning, adminClient, "runbook.md#a-topic-has-one-replica"},
	{HiddenImpaired, Error, adminClient, "runbook.md#health-cannot-check-everything"},
	{CheckFailed, Error, adminClient, "runbook.md#health-cannot-check-everything"},
	{NotChecked, Warning, adminClient, "runbook.md#health-cannot-check-everything"},
}

func (k Kind) describe() description {
	if i := slices.IndexFunc(descriptions, func(d description) bool { return d.kind == k }); i >= 0 {
		return descriptions[i]
	}
	return description{k, Error, oneBroker, "runbook.md"} // A newer broker has reported the kind.
}

// BrokerKinds lists the kinds that a broker reports.
func BrokerKinds() (kinds []Kind) {
	for _, d := range descriptions {
		if d.finder != adminClient {
			kinds = append(kinds, d.kind)
		}
	}
	return kinds
}

// Severity returns the severity of all problems of the kind.
func (k Kind) Severity() Severity { return k.describe().severity }

// Help returns the section of the manual that says what to do about a problem of the kind.
func (k Kind) Help() string { return "docs/operate/" + k.describe().help }

// IsShared reports whether several brokers report the same problem of the kind, which should be listed once.
func (k Kind) IsShared() bool { return k.describe().finder == allBrokers }
