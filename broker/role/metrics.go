package role

import (
	"strconv"

	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/telemetry"
)

// registerMetrics adds the metrics of a broker that has loaded its logs.
func (s *services) registerMetrics(m *telemetry.Metrics) {
	m.Collect(s.emitReplicas, replicaFamilies()...)
	m.Collect(s.emitLogs, logEnd, logStart, logSize, offlineDir, offlineDirs, producerStates, openFiles)
	m.Collect(s.emitReplication, failedPartitions, stalledReplica, throttledOut, throttledIn)
	m.Collect(s.emitCleaner, cleanerRecopy, cleanerUtilization, cleanerTime, cleanerDelay, cleanerDirty, cleanerLastRun,
		uncleanableBytes, uncleanableCount, uncleanableLog, cleanerPasses, cleanerWritten, removalHeld)
	m.Collect(s.emitHealing, scrubBytes, scrubCompleted, scrubPass, crashScanBytes, damagedOffsets, repairedRanges, withdrawnReplicas)
	m.Collect(s.emitTier, remoteLagBytes, remoteLagSegments, remoteBytes, remoteSegments, remoteUploaded, remoteDownloaded,
		remoteRequests, remoteErrors, remoteCached, remoteAuditPass)
	m.Collect(s.emitBackup, backupAge, backupPoints, backupHold, backupLost)
	m.Collect(s.emitMirrors, mirrorBytes, mirrorLagRecords, mirrorLagUnknown, mirrorLagSeconds, mirrorOffsetsAge)
	m.Collect(s.emitBalancer, balancerMoves, balancerBytes, balancerBlocked)
	m.Collect(s.emitProblems, host.ProblemCount)
	m.Collect(s.emitDisks, host.ProblemCount, host.DirSize, host.DirFree, dirFull, dirRefused, diskDelay, cpuDelay, peerDelay)
	m.Collect(s.emitGroups, groupFamilies()...)
	m.Collect(s.emitLag, lagRecords, lagSeconds, lagOmitted)
	m.Collect(s.emitShares, shareSessions, shareSessionPartitions, shareSessionEvictions, shareAcknowledgements, shareLoads, shareLoadTime,
		shareDeadLetters, shareDeadLetterErrors, shareInFlight, shareLockTimeouts, shareWrites, shareWriteTime)
	m.Collect(s.emitTransactions, delayedMarkers, completionRetries, longestLoad, averageLoad, verificationCount, verificationTime, verificationFailures,
		lateTransactions, stableOffsetLag, hangingTransaction, resolvedTransactions, transactionalIDs)
}

func labelsOf(tp protocol.TopicPartition) []string {
	return []string{"topic", tp.Topic, "partition", strconv.Itoa(int(tp.Partition))}
}
