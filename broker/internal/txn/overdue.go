package txn

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
)

const (
	// scanInterval is the time between two searches for open transactions.
	scanInterval = 2 * time.Second
	// partitionsPerScan stretches that interval on a broker with more partitions, to bound its idle CPU time.
	partitionsPerScan = 5000
	// suspectAge is how long a transaction is seen open before its coordinator is asked. A
	// partition knows neither the transactional ID nor the timeout.
	suspectAge = 3 * time.Second
	// lateAfter is how long after its deadline an open transaction is reported.
	lateAfter = 10 * time.Second
	// reportInterval is the time between two warnings about one transaction.
	reportInterval = 10 * time.Minute
	// hangingCheckInterval spares the coordinators questions that are unlikely to help.
	hangingCheckInterval = 30 * time.Second
)

// overdue tracks the open transactions of the partitions that this broker leads.
type overdue struct {
	// suspects belongs to runOverdue.
	suspects map[suspectKey]*suspect
	scanned  int // partitions of the last scan
	// late holds the partitions with a transaction that is reported, sorted.
	late atomic.Pointer[[]protocol.TopicPartition]
}

type suspectKey struct {
	topicID     protocol.UUID
	partition   int32
	producerID  int64
	firstOffset int64
}

func (s *Service) runOverdue(ctx context.Context) {
	for wait.Sleep(ctx, scanInterval*time.Duration(max(1, s.overdue.scanned/partitionsPerScan))) {
		due := s.scan(time.Now())
		s.report(time.Now()) // after the scan, because a marker may have arrived during the last check
		if len(due) > 0 {
			s.check(ctx, due)
		}
	}
}

// scan updates the suspects, and returns those whose coordinators should be asked.
func (s *Service) scan(now time.Time) (due []*suspect) {
	current := make(map[suspectKey]*suspect)
	s.overdue.scanned = 0
	for p := range s.cfg.Replicas().Partitions() {
		s.overdue.scanned++
		for _, open := range p.OpenTransactions() {
			key := suspectKey{p.TopicID(), p.TopicPartition().Partition, open.ProducerID, open.FirstOffset}
			t := s.overdue.suspects[key]
			if t == nil {
				t = &suspect{partition: p.TopicPartition(), nextCheck: now.Add(suspectAge), deadline: now.Add(s.cfg.MaxTimeout)}
				if open.Interrupted {
					t.nextCheck = now // the coordinator forgets the outcome with the producer's next request
				}
			}
			if t.OpenTransaction != open {
				t.OpenTransaction, t.coverStartMs = open, 0
			}
			current[key] = t
			if !t.nextCheck.After(now) {
				due = append(due, t)
			}
		}
	}
	s.overdue.suspects = current
	slices.SortFunc(due, func(a, b *suspect) int {
		return cmp.Or(a.partition.Compare(b.partition), cmp.Compare(a.FirstOffset, b.FirstOffset))
	})
	return due
}

// check asks the coordinators about the suspects, and ends those whose outcome is certain or lost. A
// marker is refused if the producer has written since the scan, so the coordinators' state is
// always newer than the records that it is applied to.
func (s *Service) check(ctx context.Context, suspects []*suspect) {
	ids := make([]int64, len(suspects))
	for i, t := range suspects {
		ids[i] = t.ProducerID
	}
	slices.Sort(ids)
	states, complete, err := s.lookUp(ctx, slices.Compact(ids))
	if err != nil && !errors.Is(err, context.Canceled) {
		s.log.Debug().Err(err).Msg("could not ask all coordinators about open transactions")
	}
	var markers []Marker
	var ended []*suspect
	decisionsLost := s.mayHaveLostDecisions(time.Now())
	for _, t := range suspects {
		state := states[t.ProducerID]
		if state == nil && err != nil {
			continue
		}
		t.outcomeLost = (t.Interrupted || decisionsLost) && (state != nil || complete)
		if marker, certain := t.judge(state, time.Now()); certain {
			markers, ended = append(markers, marker), append(ended, t)
		} else if t.hanging != "" {
			t.nextCheck = time.Now().Add(hangingCheckInterval)
		}
	}
	for i, codes := range s.WriteMarkers(markers)(ctx) {
		if codes[0] == protocol.None {
			s.logEnded(markers[i], ended[i].outcomeLost)
		}
	}
}

// logEnded reports a marker that this leader has written without a coordinator's request.
func (s *Service) logEnded(m Marker, outcomeLost bool) {
	message := "ended a hanging transaction, whose outcome the coordinator's state shows"
	if outcomeLost && !m.Commit {
		message = "aborted a transaction whose end was lost; it may have been committed"
	}
	s.counters.resolved.Add(1)
	s.log.Warn().Str("topic", m.Partitions[0].Topic).Int32("partition", m.Partitions[0].Partition).
		Int64("offset", m.ends.FirstOffset).Int64("producer_id", m.Producer.ID).Bool("committed", m.Commit).Msg(message)
}

// report logs and publishes the transactions that hang, or are long past their deadline.
func (s *Service) report(now time.Time) {
	var late []protocol.TopicPartition
	for _, t := range s.overdue.suspects {
		reason := t.hanging
		if reason == "" && now.Sub(t.deadline) > lateAfter {
			reason = "its coordinator has not ended it at its timeout"
		}
		if reason == "" {
			t.reportedAt = time.Time{}
			continue
		}
		late = append(late, t.partition)
		if now.Sub(t.reportedAt) >= reportInterval {
			t.reportedAt = now
			s.log.Warn().Str("topic", t.partition.Topic).Int32("partition", t.partition.Partition).
				Int64("offset", t.FirstOffset).Int64("producer_id", t.ProducerID).Str("reason", reason).
				Msg("a hanging transaction holds back read_committed consumers; inspect it with klamm txn list")
		}
	}
	s.overdue.late.Store(new(txnstate.SortedSet(late)))
}

// Problems returns one for each partition with a transaction that is reported. It takes no lock.
func (s *Service) Problems() (all []problem.Problem) {
	late := s.overdue.late.Load()
	if late == nil {
		return nil
	}
	for _, tp := range *late {
		all = append(all, problem.New(problem.HangingTransaction,
			"a transaction hangs in %s and holds back its read_committed consumers; see klamm txn list, and end it with klamm txn abort", tp).OfTopic(tp.Topic))
	}
	return all
}
