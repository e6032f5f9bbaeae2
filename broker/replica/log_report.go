package replica

import (
	"maps"
	"slices"
	"sync"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// LogReport returns the report for the next heartbeat.
func (m *Manager) LogReport() logreport.Report { return m.recovery.logReport() }

// LogReportDue reports whether LogReport has something that it has not returned yet.
func (m *Manager) LogReportDue() bool { return m.recovery.logReportDue() }

// LogReportAnswered handles the response to a heartbeat. compares is false if the controller has
// ignored the report.
func (m *Manager) LogReportAnswered(ack logreport.Ack, compares bool) {
	m.repairs.SetControllerElects(compares)
	m.recovery.logReportAnswered(ack, compares)
}

// reportSet holds the replicas that heartbeats describe to the controller.
type reportSet struct {
	mu sync.Mutex // a leaf
	// urgent says for each replica whether the broker must stay fenced until it is reported.
	urgent map[*Partition]bool
	// due are the replicas that this round of heartbeats has not described yet.
	due []*Partition
	// sent are the replicas of the last heartbeat.
	sent []*Partition
	// changed is set if a replica was added or has changed since this round began.
	changed bool
	// repeated is set if this round has nothing new. Only such a round waits between heartbeats.
	repeated bool
}

func (s *reportSet) put(p *Partition, wanted, urgent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !wanted {
		delete(s.urgent, p)
		return
	}
	if s.urgent == nil {
		s.urgent = map[*Partition]bool{}
	}
	s.urgent[p], s.changed = urgent, true
}

// next returns the replicas for one heartbeat, the urgent ones first.
func (s *reportSet) next() (batch []*Partition, partial, moreUrgent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.due = slices.DeleteFunc(s.due, func(p *Partition) bool {
		_, wanted := s.urgent[p]
		return !wanted
	})
	if len(s.due) == 0 {
		s.repeated, s.changed = !s.changed, false
		s.due = slices.SortedFunc(maps.Keys(s.urgent), func(a, b *Partition) int {
			switch {
			case s.urgent[a] == s.urgent[b]:
				return a.tp.Compare(b.tp)
			case s.urgent[a]:
				return -1
			}
			return 1
		})
	}
	n := min(len(s.due), logreport.MaxLogs)
	batch, s.due = s.due[:n], s.due[n:]
	s.sent = batch
	if len(s.urgent) <= n {
		return batch, false, false
	}
	urgent := 0
	for _, is := range s.urgent {
		if is {
			urgent++
		}
	}
	for _, p := range batch {
		if s.urgent[p] {
			urgent--
		}
	}
	return batch, true, urgent > 0
}

// hasUnsent reports whether next has yet to return a new or changed replica.
func (s *reportSet) hasUnsent() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	hasUnsentParts := !s.repeated && len(s.due) > 0
	return len(s.urgent) > 0 && (s.changed || hasUnsentParts)
}

// acknowledged records that the controller has received the last heartbeat.
func (s *reportSet) acknowledged() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.sent {
		if s.urgent[p] {
			s.urgent[p] = false
		}
	}
	s.sent = nil
}

func (r *storeRecovery) track(p *Partition, after *metadata.Partition) {
	unconfirmed := r.startup.unconfirmed.has(p)
	leaderless := after.Leader == protocol.NoNode
	if !leaderless && !unconfirmed {
		r.reports.put(p, false, false)
		return
	}
	inISR := leaderless && slices.Contains(after.ISR, p.local)
	trusted := inISR || slices.Contains(after.ELR, p.local) || slices.Contains(after.LastKnownELR, p.local)
	urgent := inISR && unconfirmed
	if trusted && !urgent {
		// Without ELR, the last member stays in the ISR unless its report shows that it may lack records.
		urgent = p.describeLog(r).State.Has(logreport.Incomplete)
	}
	r.reports.put(p, leaderless || urgent, urgent)
}

func (r *storeRecovery) logReport() logreport.Report {
	batch, partial, moreUrgent := r.reports.next()
	// Until the controller has named the previous registration, no log can be shown to be whole.
	if _, known := r.startup.previousRegistration(); !known {
		return logreport.Report{Unfinished: len(batch) > 0}
	}
	if len(batch) > 0 {
		r.awaitRecord()
	}
	report := logreport.Report{Partial: partial, Unfinished: moreUrgent}
	for _, p := range batch {
		described := p.describeLog(r)
		r.addEvidence(p, &described)
		report.Logs = append(report.Logs, described)
	}
	return report
}

func (r *storeRecovery) logReportDue() bool { return r.reports.hasUnsent() }

func (r *storeRecovery) logReportAnswered(ack logreport.Ack, compares bool) {
	r.startup.compares.Store(compares)
	r.startup.mu.Lock()
	first := r.startup.previous == nil
	if first {
		r.startup.previous = &ack
	}
	r.startup.mu.Unlock()
	if !first {
		r.reports.acknowledged()
		return
	}
	// The first heartbeat has described no replica.
	r.reports.mu.Lock()
	r.reports.due, r.reports.changed = nil, true
	r.reports.mu.Unlock()
	r.notify()
}

// maxReportedEpochs limits the leader epochs in DescribeReplica.
const maxReportedEpochs = 100

// DescribeReplica returns what an operator needs to choose a leader, or nil if the broker
// has no such replica.
func (m *Manager) DescribeReplica(tp protocol.TopicPartition) *logreport.Replica {
	t, ok := m.image.Load().Topic(tp.Topic)
	if !ok {
		return nil
	}
	p, ok := m.Partition(t.ID, tp.Partition)
	if !ok {
		return nil
	}
	l := p.describeLog(m.recovery)
	out := &logreport.Replica{End: l.End, State: l.State}
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.State.Has(logreport.Offline) {
		if p.err != nil {
			out.Error = p.err.Error()
		}
		return out
	}
	out.LogStartOffset, out.HighWatermark = p.log.LogStartOffset(), p.highWatermark
	if state, ok := t.Partition(tp.Partition); ok {
		rank, hadAll := state.ISRRank(p.local, p.config.MinInSyncReplicas)
		out.Standing = logreport.StandingOf(l.State, rank, hadAll, slices.Contains(state.ELR, p.local))
	}
	for end := l.LEO; end > out.LogStartOffset && len(out.Epochs) < maxReportedEpochs; {
		epoch, start := epochBefore(p.log, end)
		out.Epochs, end = append(out.Epochs, logreport.EpochStart{Epoch: epoch, Offset: start}), start
	}
	slices.Reverse(out.Epochs)
	return out
}

// epochBefore returns the leader epoch of the record before end, and where that epoch starts.
func epochBefore(log Log, end int64) (epoch protocol.LeaderEpoch, start int64) {
	epoch = log.EpochFor(end - 1)
	// The previous epoch ends where this one starts.
	if _, start = log.EndOffsetFor(epoch - 1); start < 0 || start >= end {
		start = log.LogStartOffset()
	}
	return epoch, start
}
