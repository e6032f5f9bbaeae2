package replica

import (
	"slices"
	"sync/atomic"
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

// backlog is a leader's published description of its partition. Only records changes, so that a heartbeat can read
// it while a hanging append holds Partition.mu.
type backlog struct {
	liveness.Backlog
	records atomic.Int64
}

// Backlogs describes the possible successors of this broker's leaders, sorted by topic and partition. It takes
// no lock that a write holds.
func (m *Manager) Backlogs() []liveness.Backlog {
	published := m.backlogs.all()
	all := make([]liveness.Backlog, 0, len(published))
	for _, p := range sortedPartitions(published) {
		b := published[p].Backlog
		b.Records = published[p].records.Load()
		all = append(all, b)
	}
	return all
}

func (m *Manager) backlogChanged(p *Partition, b *backlog) {
	if b == nil {
		m.backlogs.remove(p)
		return
	}
	m.backlogs.add(p, b)
}

// acknowledgeLocked records an append whose producer does not wait for the followers.
func (p *Partition) acknowledgeLocked(appended storage.AppendResult) {
	p.leading.acknowledgedTo = max(p.leading.acknowledgedTo, appended.LastOffset+1)
	for i := range p.leading.followers {
		if f := &p.leading.followers[i]; f.leo >= appended.FirstOffset {
			f.lackingSince = time.Now()
		}
	}
}

// updateBacklogLocked publishes which possible successors are behind.
func (p *Partition) updateBacklogLocked() {
	if p.role != roleLeader {
		p.publishBacklogLocked(nil)
		return
	}
	var buffer [8]protocol.NodeID // This keeps appends and fetches from allocating.
	behind, records := p.behindLocked(buffer[:0])
	if len(behind) == 0 && len(p.state.ELR) == 0 {
		p.publishBacklogLocked(nil)
		return
	}
	b := p.leading.backlog
	if b != nil && b.PartitionEpoch == p.state.PartitionEpoch && slices.Equal(b.Behind, behind) {
		b.records.Store(records)
		return
	}
	hasSuccessor := slices.ContainsFunc(p.isr.committed, func(id protocol.NodeID) bool {
		return id != p.local && !slices.Contains(behind, id)
	})
	b = &backlog{Backlog: liveness.Backlog{
		Topic:          p.tp.Topic,
		Partition:      p.tp.Partition,
		PartitionEpoch: p.state.PartitionEpoch,
		Behind:         append([]protocol.NodeID(nil), behind...),
		NeedsLeader:    len(behind) > 0 && !hasSuccessor,
	}}
	b.records.Store(records)
	p.publishBacklogLocked(b)
}

// hasBacklogLocked reports whether the partition needs this leader for records that this broker has acknowledged.
func (p *Partition) hasBacklogLocked() bool {
	b := p.leading.backlog
	return b != nil && b.NeedsLeader && p.leading.acknowledgedTo > p.highWatermark
}

func (p *Partition) publishBacklogLocked(b *backlog) {
	if p.leading.backlog != b {
		p.leading.backlog = b
		p.events.backlogChanged(p, b)
	}
}

// behindLocked appends the possible successors that are behind to a slice. It also returns the largest number of
// records that one of them may lack.
func (p *Partition) behindLocked(behind []protocol.NodeID) (_ []protocol.NodeID, records int64) {
	acknowledged := max(p.leading.acknowledgedTo, p.leading.recoveredTo, p.highWatermark)
	electsAnyReplica := p.config.UncleanElections && len(p.isr.committed) == 1
	if acknowledged == p.highWatermark && !electsAnyReplica {
		return behind, 0
	}
	acknowledged = min(acknowledged, p.log.LEO()) // A mirror or a restore can replace a leader's log.
	for i := range p.leading.followers {
		f := &p.leading.followers[i]
		end := max(f.leo, p.highWatermark) // The ISR and the ELR have all committed records.
		switch {
		case slices.Contains(p.isr.committed, f.id):
			if end >= acknowledged || !p.hasFallenBehindLocked(f) {
				continue
			}
		case slices.Contains(p.state.ELR, f.id):
		case electsAnyReplica:
			end = max(f.leo, p.log.LogStartOffset())
		default:
			continue
		}
		if end < acknowledged {
			behind, records = append(behind, f.id), max(records, acknowledged-end)
		}
	}
	return behind, records
}

// hasFallenBehindLocked reports whether a follower lacks records that were older than maxInFlightAge at the last
// fetch of any follower. It does not use the current time, because all fetches end when this leader has a fault. The
// records from after that moment must not prevent its replacement.
func (p *Partition) hasFallenBehindLocked(f *follower) bool {
	for i := range p.leading.followers {
		fetched := p.leading.followers[i].fetched
		if fetched.Sub(f.caughtUp) > maxInFlightAge && fetched.Sub(f.lackingSince) > maxInFlightAge {
			return true
		}
	}
	return false
}

// A leader that is replaced while it is alone in the ISR remembers its backlog, and lists it as a loss if it must
// truncate it (kept.go). Across a clean shutdown, a loss record without a copy carries that knowledge. The next start
// reads and removes the record, so it is listed only by a release that does not know it.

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
