package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// A leader acknowledges a record with acks=1 before any follower has it. A backlog is the records of that kind
// which a possible successor lacks, and which are no longer in flight. Only the leader knows of it, so it tells the
// controller, which then replaces the leader early only with a replica that is not behind.

// maxInFlightAge is for how long an in-sync follower may lack a record before it is behind.
const maxInFlightAge = time.Second

// shortfall describes a possible successor that lacks acknowledged records.
type shortfall struct {
	follower protocol.NodeID
	records  int64
	isInSync bool
	// since is when an in-sync follower last had all acknowledged records.
	since time.Time
}

// backlog is a copy of what a leader knows about its possible successors. It has its own lock, so that a heartbeat
// can read it while a hanging append holds Partition.mu.
type backlog struct {
	mu sync.Mutex // taken after Partition.mu, and before the lock of Manager.backlogs
	// isListed is set while Manager.backlogs has this backlog.
	isListed        bool
	partitionEpoch  protocol.PartitionEpoch
	hasELR          bool
	inSyncFollowers int
	shortfalls      []shortfall
}

func (b *backlog) isEmptyLocked() bool { return len(b.shortfalls) == 0 && !b.hasELR }

// describeLocked judges the in-sync followers by the records that they lacked at the given time.
func (b *backlog) describeLocked(tp protocol.TopicPartition, at time.Time) liveness.Backlog {
	d := liveness.Backlog{Topic: tp.Topic, Partition: tp.Partition, PartitionEpoch: b.partitionEpoch}
	successors := b.inSyncFollowers
	for _, s := range b.shortfalls {
		if s.isInSync {
			if at.Sub(s.since) <= maxInFlightAge {
				continue
			}
			successors--
		}
		d.Behind, d.Records = append(d.Behind, s.follower), max(d.Records, s.records)
	}
	d.NeedsLeader = len(d.Behind) > 0 && successors == 0
	return d
}

// Backlogs describes the possible successors of this broker's leaders, sorted by topic and partition. An in-sync
// follower is behind if it lacks a record that was no longer in flight at the given time. Backlogs takes no lock
// that a write holds.
func (m *Manager) Backlogs(at time.Time) (all []liveness.Backlog) {
	for p, b := range m.backlogs.all() {
		b.mu.Lock()
		if d := b.describeLocked(p.tp, at); len(d.Behind) > 0 || b.hasELR {
			all = append(all, d)
		}
		// Removing it here instead of at the last fetch saves a busy partition two changes of the set for each append.
		if b.isEmptyLocked() {
			b.isListed = false
			m.backlogs.remove(p)
		}
		b.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b liveness.Backlog) int { return a.TopicPartition().Compare(b.TopicPartition()) })
	return all
}

func (m *Manager) listBacklog(p *Partition, b *backlog) { m.backlogs.add(p, b) }

// acknowledgeLocked records an append whose producer does not wait for the followers.
func (p *Partition) acknowledgeLocked(appended storage.AppendResult) {
	before := p.acknowledgedLocked()
	p.leading.acknowledgedTo = max(p.leading.acknowledgedTo, appended.LastOffset+1)
	for i := range p.leading.followers {
		if f := &p.leading.followers[i]; max(f.leo, p.highWatermark) >= before {
			f.completeAt = time.Now()
		}
	}
}

// acknowledgedLocked returns the end of the records that have been acknowledged, or may have been.
func (p *Partition) acknowledgedLocked() int64 {
	return max(p.leading.acknowledgedTo, p.leading.recoveredTo, p.highWatermark)
}

// updateBacklogLocked copies what the possible successors lack to the partition's backlog.
func (p *Partition) updateBacklogLocked() {
	var buffer [8]shortfall // This keeps appends and fetches from allocating.
	shortfalls, hasELR := buffer[:0], false
	if p.role == roleLeader {
		shortfalls, hasELR = p.appendShortfallsLocked(shortfalls), len(p.state.ELR) > 0
	}
	if p.leading.backlog == nil {
		if len(shortfalls) == 0 && !hasELR {
			return
		}
		p.leading.backlog = new(backlog)
	}
	b := p.leading.backlog
	b.mu.Lock()
	defer b.mu.Unlock()
	b.partitionEpoch, b.hasELR, b.inSyncFollowers = p.state.PartitionEpoch, hasELR, len(p.isr.committed)-1
	b.shortfalls = append(b.shortfalls[:0], shortfalls...)
	if !b.isListed && !b.isEmptyLocked() {
		b.isListed = true
		p.events.listBacklog(p, b)
	}
}

// appendShortfallsLocked appends the possible successors that lack acknowledged records to a slice.
func (p *Partition) appendShortfallsLocked(all []shortfall) []shortfall {
	acknowledged := p.acknowledgedLocked()
	electsAnyReplica := p.config.UncleanElections && len(p.isr.committed) == 1
	if acknowledged == p.highWatermark && !electsAnyReplica {
		return all
	}
	acknowledged = min(acknowledged, p.log.LEO()) // A mirror or a restore can replace a leader's log.
	for i := range p.leading.followers {
		f := &p.leading.followers[i]
		s := shortfall{follower: f.id, isInSync: slices.Contains(p.isr.committed, f.id), since: f.completeAt}
		switch {
		case s.isInSync, slices.Contains(p.state.ELR, f.id):
			s.records = acknowledged - max(f.leo, p.highWatermark) // The follower has all committed records.
		case electsAnyReplica:
			s.records = acknowledged - max(f.leo, p.log.LogStartOffset())
		}
		if s.records > 0 {
			all = append(all, s)
		}
	}
	return all
}

// hasBacklogLocked reports whether the partition needs this leader for records that this broker has acknowledged.
func (p *Partition) hasBacklogLocked() bool {
	b := p.leading.backlog
	if b == nil || p.leading.acknowledgedTo <= p.highWatermark {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.describeLocked(p.tp, time.Now()).NeedsLeader
}

// A leader that is replaced while it is alone in the ISR remembers its backlog, and lists it as a loss if it must
// truncate it (kept.go). Across a clean shutdown, a loss record without a copy carries that knowledge. The next start
// reads and removes the record. An earlier release lists it as a loss instead.

// backlogReason identifies those loss records. It is stored, and so must never change.
const backlogReason = "the broker stopped with these acknowledged records, which no follower had; they are lost if another replica is elected"

// saveBacklogsTimeout keeps a slow disk from delaying a shutdown until the supervisor kills the process.
const saveBacklogsTimeout = 5 * time.Second

// SaveBacklogs stores which acknowledged records no other replica is known to have. The caller is shutting down
// the broker, and has stopped all appends and fetchers.
func (m *Manager) SaveBacklogs() {
	began := time.Now()
	for p := range m.Partitions() {
		log, loss := p.unreplicated()
		if log == nil || loss.From >= loss.To {
			continue
		}
		if time.Since(began) > saveBacklogsTimeout {
			m.log.Warn().Msg("the time to record the unreplicated records of all partitions has run out; their loss may not be listed")
			return
		}
		if err := m.recovery.saveBacklog(p, log, loss); err != nil {
			m.log.Warn().Err(err).Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).
				Msg("cannot record the unreplicated records; their loss may not be listed")
		}
	}
}

// unreplicated returns the range of the acknowledged records that this replica took while it was alone in the ISR.
func (p *Partition) unreplicated() (*storage.Log, storage.Loss) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role == roleLeader && p.isr.maximalSize() > 1 {
		return nil, storage.Loss{}
	}
	return p.onlineLogLocked(), storage.Loss{Reason: backlogReason, From: p.highWatermark, To: p.leading.acknowledgedTo}
}

func (r *storeRecovery) saveBacklog(p *Partition, log *storage.Log, loss storage.Loss) error {
	return r.logs.NoteLoss(p.tp, log, loss)
}

// takeSavedBacklogs removes the loss records of SaveBacklogs, and returns the end offsets of their backlogs.
func (r *storeRecovery) takeSavedBacklogs() map[partitionKey]int64 {
	ends := make(map[partitionKey]int64)
	for _, s := range r.losses.saved() {
		if s.Loss.Reason != backlogReason {
			continue
		}
		ends[partitionKey{s.TopicID, s.Partition}] = s.Loss.To
		if err := r.logs.ReleaseLoss(s); err != nil {
			r.log.Warn().Err(err).Str("path", s.Path).Msg("cannot remove the record of unreplicated records")
		}
	}
	if len(ends) > 0 {
		r.readLosses()
	}
	return ends
}

// restoreBacklog gives a replica its saved backlog before it takes its first role.
func (r *storeRecovery) restoreBacklog(p *Partition, log partitionLog) {
	end, isSaved := r.savedBacklogs[p.key()]
	if !isSaved {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state == noState {
		p.leading.acknowledgedTo = min(end, log.LEO())
	}
}
