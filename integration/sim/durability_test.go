package sim

import (
	"bytes"
	"runtime"
	"slices"

	"github.com/klamm/klamm/internal/logfile/cleanmark"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// end is up to where a log has to be there again.
type end struct {
	topic protocol.UUID
	// offset is what must be there, and synced what remains of that after a power cut.
	offset, synced int64
}

// remember takes note of what the next life has to have: all that was written, or with
// a power cut all that was synced (invariant 12).
func (n *node) remember(l *life, lostPower bool) {
	if l.broker == nil {
		return
	}
	select {
	case <-l.stopped:
		n.unclean = false
	default:
		// A kill can come between the last write of a controlled shutdown and the exit.
		hasClosedLogs := l.isStopping && n.hasCleanMarks(l.broker.Epoch())
		n.unclean = !hasClosedLogs && (n.unclean || l.broker.Epoch() >= 0)
	}
	switch {
	case l.hanging.count > 0, l.store == nil && l.hasDiskFailed() && !l.injected.hasAny:
		n.ends = nil // A hanging write may hold the lock of its log.
	case l.store != nil:
		n.ends = map[protocol.TopicPartition]end{}
		isInterrupted := n.w.interruptions.asleep > 0
		isTruncating := isInterrupted && isAnyLogBeingTruncated()
		for tp, log := range l.store.Logs() {
			at := end{log.TopicID(), log.LEO(), log.FlushedTo()}
			// A gap that a truncation has left at the end has no records, and only a later append makes it last.
			if ranges := log.Damage(); len(ranges) > 0 {
				if last := ranges[len(ranges)-1]; last.Suspected && last.To == at.offset && !n.hasBatchFrom(log.Path(), last.From) {
					at.offset, at.synced = last.From, min(at.synced, last.From)
				}
			}
			// A log that restarts at a later offset shows that offset before its directory is synced. It has no record to keep.
			mayBeRestarting := lostPower && isInterrupted && at.offset == log.LocalLogStartOffset()
			// After a failed operation or amid a truncation, the files of a log need not be what it believes.
			if l.hasFaultIn(log.Dir().Path()) || (isTruncating && l.mayTruncate(tp, log)) {
				committed := l.permanentEnd(tp, at.topic)
				at.offset, at.synced = min(at.offset, committed), min(at.synced, committed)
			}
			if !mayBeRestarting {
				n.ends[tp] = at
			}
		}
	}
	if lostPower {
		for tp, at := range n.ends {
			n.ends[tp] = end{at.topic, at.synced, at.synced}
		}
	}
}

// hasBatchFrom reports whether a replica's files have a batch that ends at or after an offset.
func (n *node) hasBatchFrom(dir string, offset int64) bool {
	return slices.ContainsFunc(n.intactBatchesIn(dir), func(b storedBatch) bool { return b.LastOffset() >= offset })
}

// hasCleanMarks reports whether every log directory records a clean shutdown in a broker epoch.
func (n *node) hasCleanMarks(epoch protocol.BrokerEpoch) bool {
	return epoch >= 0 && !slices.ContainsFunc(n.logDirs(), func(dir string) bool {
		marked, isClean, err := cleanmark.Read(n.fs, dir)
		return err != nil || !isClean || marked != epoch
	})
}

// isAnyLogBeingTruncated reports whether a goroutine is inside Log.TruncateTo.
func isAnyLogBeingTruncated() bool {
	for size := 1 << 20; ; size *= 2 {
		stacks := make([]byte, size)
		if n := runtime.Stack(stacks, true); n < size {
			return bytes.Contains(stacks[:n], []byte("storage.(*Log).TruncateTo("))
		}
	}
}

// mayTruncate reports whether a log has no record of its current leader, and so may have diverged from that leader's.
func (l *life) mayTruncate(tp protocol.TopicPartition, log *storage.Log) bool {
	p, ok := l.broker.Image().Partition(tp)
	latest, _ := log.LatestEpoch()
	return ok && p.Leader != l.n.id && latest < p.LeaderEpoch
}

// permanentEnd returns the offset below which a replica never truncates its log, and so must not lose a record to a
// failed operation either. That is its high watermark, if no client or policy removes records of the topic.
func (l *life) permanentEnd(tp protocol.TopicPartition, topicID protocol.UUID) int64 {
	r, ok := l.repl.Partition(topicID, tp.Partition)
	if !ok || !safeForClients(tp.Topic) || l.n.w.mix.tiered || l.n.w.mix.losesRecords() || l.n.w.inMirrorRun() {
		return 0
	}
	highWatermark, _ := r.HighWatermark()
	return highWatermark
}

// recovered compares what a life has loaded with what it has to have.
func (l *life) recovered(store *storage.Store) {
	if l.hasDiskFailed() || l.n.running() != l {
		return // The store lacks the logs of a directory that has failed, or whose process has been ended meanwhile.
	}
	l.n.removeStaleCopies(store)
	for tp, at := range l.n.ends {
		log, ok := store.Get(tp)
		switch {
		case at.offset == 0:
		case (l.injected.hasAny || l.n.reportedFree > 0) && store.Unopened(tp): // The broker opens it later.
		case !ok || log.TopicID() != at.topic:
			l.n.w.failf("invariant 12: node %d has no log of %s-%d, which reached to %d", l.n.id, tp.Topic, tp.Partition, at.offset)
		case log.LEO() < at.offset && !l.n.isCutAtBadSector(log):
			l.n.w.failf("invariant 12: at node %d the log of %s-%d ends at %d, and reached to %d", l.n.id, tp.Topic, tp.Partition, log.LEO(), at.offset)
		}
	}
	l.n.badSectorDirs = nil
}
