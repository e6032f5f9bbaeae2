package problem

// Help returns the section of the manual that says what to do about a problem of the kind.
func (k Kind) Help() string {
	switch k {
	case DiskFull, DiskShort:
		return "docs/operate/runbook.md#a-full-disk"
	case DirOffline, DiskHanging:
		return "docs/operate/runbook.md#a-dead-disk"
	case BrokerDown, BrokerUnreachable, VoterLagging:
		return "docs/operate/runbook.md#a-dead-node"
	case ControllerWithoutVote, EvenVoters:
		return "docs/reference/quorum.md#add-a-voter"
	case PartitionOffline:
		return "docs/operate/runbook.md#an-offline-partition"
	case NoQuorum, MetadataStale:
		return "docs/operate/runbook.md#a-lost-quorum"
	case RecordsLost:
		return "docs/reference/recovery.md#records-are-lost"
	case ReplicaOffline:
		return "docs/reference/disks.md#replicas-that-do-not-open"
	case ReplicaDamaged:
		return "docs/reference/disks.md#damaged-records"
	case RetentionPaused, ClockAhead:
		return "docs/internals/durability.md#where-a-log-begins"
	case LimitReached:
		return "docs/reference/limits.md#when-state-fills-a-limit"
	case InternalTopicBlocked, InternalTopicMissing:
		return "docs/reference/health.md#internal-topics"
	case RemoteUnavailable, RemoteUnreadable, RemoteLeaderWaiting, RemoteTaskFailing, RemoteUploadStalled, RemoteExpiryRule:
		return "docs/operate/tiered-storage.md#failures"
	case RemoteSecondWriter:
		return "docs/operate/tiered-storage.md#copies-of-a-cluster"
	case RemoteTopicUnknown:
		return "docs/operate/tiered-storage.md#unknown-topics"
	case BackupStale, BackupNoBucket, BackupTaskFailing, BackupObjectsLost, BackupPointsLost, BackupHeld, RestoreFailing, RestoreUnfinished:
		return "docs/reference/health.md#backup-and-restore"
	case NotChecked, HiddenImpaired:
		return "docs/reference/health.md#permissions"
	}
	return "docs/reference/health.md"
}
