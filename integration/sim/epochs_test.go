package sim

import (
	"errors"
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// scanned is how far the batches of a log were looked at, and the leader epoch of the
// last of them.
type scanned struct {
	to    int64
	epoch protocol.LeaderEpoch
	// committedEpoch is the epoch of the last record below the high watermark.
	committedEpoch protocol.LeaderEpoch
}

// excusedBelow returns the end of the first records that a replica lists as missing, as far as they may be deleted or
// expired. A follower lists such records if a new leader has not learned of their deletion, and fetches them again.
func (c *checks) excusedBelow(l *life, topic *metadata.Topic, p *metadata.Partition, log *storage.Log) int64 {
	from, to := log.MissingStart()
	if damage := log.Damage(); c.w.tiered(topic.Name) && len(damage) > 0 && damage[0].From <= log.LocalLogStartOffset() {
		from, to = damage[0].From, damage[0].To // MissingStart is empty for a tiered log.
	}
	// On a full volume, retention removes segments before it can save the log start offset. After a crash in between,
	// even a leader lists them as missing. That explains only records that existed when the space was refused.
	k := key{topic.ID, p.ID}
	if from < to && trimmed(topic.Name) && c.w.tiers.existedAt(k, from, to, l.n.noRoomForStartsAt) {
		c.w.tiers.checkStart(k, topic.Name, to) // The records must have expired.
		return to
	}
	if from < to && l.n.id != p.Leader {
		return min(to, c.mayBeDeletedBelow(topic, p))
	}
	return 0
}

// mayBeDeletedBelow returns the offset below which a client has asked to delete the records, or they have expired.
func (c *checks) mayBeDeletedBelow(topic *metadata.Topic, p *metadata.Partition) int64 {
	k := key{topic.ID, p.ID}
	if trimmed(topic.Name) {
		return max(c.askedToDelete[k], c.w.tiers.of(k).start) // tiers.checkStart has verified it
	}
	return c.askedToDelete[k]
}

// isReleasedByLeader reports whether the leader's log begins at or above an offset, in a topic whose tiering the load may
// have turned off.
func (c *checks) isReleasedByLeader(topic *metadata.Topic, p *metadata.Partition, offset int64) bool {
	if !c.w.mix.tiered || safe(topic.Name) || p.Leader == protocol.NoNode {
		return false
	}
	leader := c.log(p.Leader, topic, p.ID)
	return leader != nil && offset <= leader.LogStartOffset()
}

// inEpochs looks at the leader epochs of what was appended to a log since the last look:
// they do not go back, and the log knows of each where it is.
func (c *checks) inEpochs(l *life, topic *metadata.Topic, p *metadata.Partition, log *storage.Log, highWatermark int64) {
	// A follower fetches again what only its leader had on its disk when tiering was turned off, and what the
	// load has deleted, if a restart has made the follower or its leader forget that.
	if (c.w.tiered(topic.Name) || c.w.mix.diskErrors) && !safe(topic.Name) && len(log.Damage()) > 0 {
		delete(l.scanned, log)
		return
	}
	at := l.scanned[log]
	start, leo := max(log.LocalLogStartOffset(), c.excusedBelow(l, topic, p, log)), log.LEO()
	if at.to > leo || at.to <= start && !safe(topic.Name) || at.to > start && log.EpochFor(at.to-1) != at.epoch {
		at = scanned{} // it was cut back, and has grown again perhaps
	}
	if at.to <= start {
		at.epoch = at.committedEpoch // The uncommitted records may have been truncated before the start moved past them.
	}
	for at.to = max(at.to, start); at.to < leo; {
		slice, err := log.Read(at.to, 64<<10, leo, true)
		if errors.Is(err, protocol.ErrNotLeaderForPartition) {
			return // it is closed: the broker has stopped
		}
		// A follower that fails while it discards deleted records can be left with a gap, which it has yet to classify.
		if errors.Is(err, protocol.ErrKafkaStorageError) && c.w.mix.diskErrors && !safe(topic.Name) && l.n.id != p.Leader {
			return
		}
		var batches []byte
		if err == nil {
			batches, err = slice.Bytes()
			slice.Release()
		}
		from := at.to
		for rest := batches; err == nil && len(rest) > 0; {
			var b batch.Batch
			if b, rest, err = batch.Next(rest); err != nil {
				break
			}
			epoch := protocol.LeaderEpoch(b.LeaderEpoch())
			if known := log.EpochFor(max(b.BaseOffset(), start)); epoch < at.epoch || epoch != known {
				c.w.failf("invariant 4: at node %d %s-%d has at offset %d a batch of leader epoch %d, before it one of %d, and takes it for one of %d",
					l.n.id, topic.Name, p.ID, b.BaseOffset(), epoch, at.epoch, known)
				return
			}
			at.to, at.epoch = b.NextOffset(), epoch
		}
		// A leader's first epoch begins at its log start offset. A diverged follower truncates there, even inside a batch.
		endsInGap := err == nil && at.to == from && (!safe(topic.Name) || trimmed(topic.Name))
		if endsInGap && (leo <= c.mayBeDeletedBelow(topic, p) || c.isReleasedByLeader(topic, p, leo)) {
			break
		}
		if c.isGapUndecided(l, topic, p, err) {
			return
		}
		if err != nil || at.to == from {
			c.w.failf("read %s-%d at node %d from %d: %v", topic.Name, p.ID, l.n.id, from, err)
			return
		}
	}
	if committed := min(highWatermark, at.to); committed > start {
		at.committedEpoch = log.EpochFor(committed - 1)
	}
	l.scanned[log] = at
}

// begins looks at the log of who leads in an epoch: that began at one offset, and what
// lies behind it this leader has appended.
func (c *checks) begins(l *life, topic *metadata.Topic, p *metadata.Partition, log *storage.Log) {
	latest, _ := log.LatestEpoch()
	_, start := log.EndOffsetFor(p.LeaderEpoch - 1)
	if p.LeaderEpoch == 0 {
		start = 0
	}
	k := key{topic.ID, p.ID}
	of := c.starts[k]
	if of == nil {
		of = map[protocol.LeaderEpoch]int64{}
		c.starts[k] = of
	}
	known, ok := of[p.LeaderEpoch]
	if !ok || start > known && c.continuesFromBucket(topic, p, start) {
		known = start
		of[p.LeaderEpoch] = start
	}
	if latest != p.LeaderEpoch || start != known && start > log.LogStartOffset() {
		c.w.failf("invariant 4: node %d leads %s-%d in epoch %d, which began at offset %d, and its log has epoch %d, and that at %d",
			l.n.id, topic.Name, p.ID, p.LeaderEpoch, known, latest, start)
	}
}

// isGapUndecided reports whether a read must be retried. After a start, that is so until a follower has asked its leader
// about a gap that it has copied from a compacted log.
func (c *checks) isGapUndecided(l *life, topic *metadata.Topic, p *metadata.Partition, err error) bool {
	return err != nil && c.w.hasPolicyCompact(topic.Name) && l.n.id != p.Leader && strings.Contains(err.Error(), "are being checked")
}
