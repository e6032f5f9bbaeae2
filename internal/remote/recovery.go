package remote

// A store remembers the leader epochs and producer IDs that a recovery of the metadata has lost, so the
// controller skips them. Controllers and brokers recognize a recovery by that rise.
const (
	// SkippedLeaderEpochs is assumed to exceed the elections of one partition that a recovery can lose.
	SkippedLeaderEpochs = 1000
	// SkippedProducerIDs is assumed to exceed the producer IDs whose allocation a recovery can lose.
	SkippedProducerIDs = 1 << 32

	// RecoveredEpochs and RecoveredProducerIDs are rises that only a recovery explains. They are half of
	// what it skips, because the lost metadata or another copy of the cluster may have used some.
	RecoveredEpochs      = SkippedLeaderEpochs / 2
	RecoveredProducerIDs = SkippedProducerIDs / 2
)
