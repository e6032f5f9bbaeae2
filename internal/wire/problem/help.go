package problem

// Help returns the section of the manual that says what to do about a problem of the kind.
func (k Kind) Help() string {
	switch k {
	case DiskFull, DiskShort:
		return "docs/troubleshooting.md#a-full-disk"
	case DirOffline, DiskHanging:
		return "docs/troubleshooting.md#a-dead-disk"
	case BrokerDown, BrokerUnreachable, VoterLagging:
		return "docs/troubleshooting.md#a-dead-node"
	case ControllerWithoutVote, EvenVoters:
		return "docs/quorum.md#add-a-voter"
	case PartitionOffline:
		return "docs/troubleshooting.md#an-offline-partition"
	case NoQuorum, MetadataStale:
		return "docs/troubleshooting.md#a-lost-quorum"
	case RecordsLost:
		return "docs/recovery.md#records-are-lost"
	case ReplicaOffline:
		return "docs/disks.md#replicas-that-do-not-open"
	case ReplicaDamaged:
		return "docs/disks.md#damaged-records"
	case RetentionPaused, ClockAhead:
		return "docs/durability.md#where-a-log-begins"
	case LimitReached:
		return "docs/limits.md#when-state-fills-a-limit"
	case InternalTopicBlocked, InternalTopicMissing:
		return "docs/health.md#internal-topics"
	case RemoteUnavailable, RemoteUnreadable, RemoteLeaderWaiting, RemoteTaskFailing, RemoteUploadStalled, RemoteExpiryRule:
		return "docs/tiered-storage.md#failures"
	case RemoteSecondWriter:
		return "docs/tiered-storage.md#copies-of-a-cluster"
	case RemoteTopicUnknown:
		return "docs/tiered-storage.md#unknown-topics"
	case BackupStale, BackupNoBucket, BackupTaskFailing, BackupObjectsLost, BackupPointsLost, BackupHeld, RestoreFailing, RestoreUnfinished:
		return "docs/health.md#backup-and-restore"
	case NotChecked, HiddenImpaired:
		return "docs/health.md#permissions"
	}
	return "docs/health.md"
}
