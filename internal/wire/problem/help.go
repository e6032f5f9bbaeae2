package problem

// Help returns the section of the manual that says what to do about a problem of the kind.
func (k Kind) Help() string {
	switch k {
	case NoQuorum, MetadataStale:
		return "docs/operate/runbook.md#a-lost-quorum"
	case BrokerDown, BrokerUnreachable, VoterLagging:
		return "docs/operate/runbook.md#a-dead-node"
	case UnderReplicated, UnderMinISR, BrokerFenced:
		return "docs/operate/runbook.md#replicas-are-out-of-sync"
	case PartitionOffline:
		return "docs/operate/runbook.md#an-offline-partition"
	case RecordsLost:
		return "docs/operate/runbook.md#lost-records"
	case HangingTransaction:
		return "docs/operate/runbook.md#a-stuck-consumer"
	case DiskFull, DiskShort:
		return "docs/operate/runbook.md#a-full-disk"
	case StrayLogs:
		return "docs/operate/runbook.md#stray-logs"
	case DirOffline, DiskHanging:
		return "docs/operate/runbook.md#a-dead-disk"
	case ReplicaDamaged:
		return "docs/operate/runbook.md#damaged-records"
	case ReplicaOffline:
		return "docs/operate/runbook.md#a-replica-does-not-open"
	case ControllerWithoutVote, EvenVoters:
		return "docs/operate/nodes.md#add-a-voter"
	case RetentionPaused, ClockAhead:
		return "docs/operate/runbook.md#retention-is-paused"
	case LimitReached:
		return "docs/operate/runbook.md#a-limit-is-reached"
	case InternalTopicBlocked, InternalTopicMissing:
		return "docs/operate/runbook.md#an-internal-topic-is-missing"
	case RemoteUnavailable, RemoteLeaderWaiting, RemoteTaskFailing, RemoteUploadStalled, RemoteExpiryRule:
		return "docs/operate/runbook.md#the-bucket-fails"
	case RemoteUnreadable, BackupObjectsLost, BackupPointsLost:
		return "docs/operate/runbook.md#the-bucket-has-lost-objects"
	case RemoteSecondWriter, RemoteTopicUnknown:
		return "docs/operate/runbook.md#the-bucket-has-foreign-objects"
	case BackupStale, BackupNoBucket, BackupTaskFailing, BackupHeld, RestoreFailing, RestoreUnfinished:
		return "docs/operate/runbook.md#the-backup-needs-attention"
	case MirrorFailing, MirrorStopped, MirrorIncomplete:
		return "docs/operate/runbook.md#a-mirror-has-a-problem"
	case BalancerBlocked:
		return "docs/operate/runbook.md#the-balancer-is-blocked"
	case SingleReplica:
		return "docs/operate/runbook.md#a-topic-has-one-replica"
	case ConfigIgnored, ConfigMismatch, MistakenGlob:
		return "docs/operate/runbook.md#a-setting-does-not-apply"
	case CheckFailed, NotChecked, HiddenImpaired:
		return "docs/operate/runbook.md#health-cannot-check-everything"
	}
	return "docs/operate/runbook.md" // a newer broker has reported the kind
}
