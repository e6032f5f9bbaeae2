package transactions

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// settleTime is how long a report waits for elections and for coordinators that load.
// After it, an incomplete report is more useful than none.
const settleTime = 3 * time.Second

// List returns all open transactions, including those that only partitions have open.
func (c *Cluster) List(ctx context.Context) (*Report, error) {
	return c.report(ctx, func() ([]Transaction, []error, error) {
		partitions := slices.DeleteFunc(slices.Collect(maps.Keys(c.leaders)), func(tp protocol.TopicPartition) bool {
			return tp.Topic == protocol.TransactionStateTopic // it has no producers
		})
		s := c.survey(ctx, partitions, kmsg.Tags{})
		return s.transactions(), s.problems(), nil
	})
}

// Describe returns a report with the latest transaction of a transactional ID, open or not.
func (c *Cluster) Describe(ctx context.Context, id string) (*Report, error) {
	return c.report(ctx, func() ([]Transaction, []error, error) {
		t, err := c.describe(ctx, id)
		if err != nil {
			return nil, nil, err
		}
		states := c.inspect(ctx, t.topicPartitions())
		return []Transaction{t.withOffsets(states)}, states.problems(), nil
	})
}

// report repeats collect while it fails, and for settleTime while it has retriable problems.
func (c *Cluster) report(ctx context.Context, collect func() (found []Transaction, problems []error, err error)) (*Report, error) {
	var report *Report
	began := time.Now()
	err := c.retry(ctx, func() error {
		found, problems, err := collect()
		if err != nil {
			return err
		}
		if report == nil || ctx.Err() == nil {
			report = &Report{Transactions: found, Problems: []string{}}
			for _, problem := range problems {
				if !slices.Contains(report.Problems, problem.Error()) {
					report.Problems = append(report.Problems, problem.Error())
				}
			}
		}
		if slices.ContainsFunc(problems, retriable) && time.Since(began) < settleTime {
			return errors.New("the report is incomplete")
		}
		return nil
	})
	if report != nil {
		return report, nil
	}
	return nil, err
}

// survey holds the results of the three steps in the package comment.
type survey struct {
	before partitionStates
	// open are the coordinators' open transactions. owners are the transactions, in any
	// state, of the producers in before that open does not account for.
	open, owners coordinated
	access       error // why ACLs may hide an owner
	after        partitionStates
}

// survey takes the three steps. The requests to coordinators get the given tagged fields.
func (c *Cluster) survey(ctx context.Context, partitions []protocol.TopicPartition, tags kmsg.Tags) *survey {
	s := &survey{before: c.askLeaders(ctx, partitions, describeProducers)}
	filter := kmsg.NewListTransactionsRequest()
	filter.UnknownTags = tags
	for _, state := range openStates {
		filter.StateFilters = append(filter.StateFilters, string(state))
	}
	s.open = c.askCoordinators(ctx, filter)

	var involved []protocol.TopicPartition
	for _, t := range s.open.transactions {
		involved = append(involved, t.topicPartitions()...)
	}
	filter.StateFilters = nil
	for tp, o := range s.suspects {
		involved, filter.ProducerIDFilters = append(involved, tp), append(filter.ProducerIDFilters, o.producerID)
	}
	if len(filter.ProducerIDFilters) > 0 {
		s.owners, s.access = c.askCoordinators(ctx, filter), c.checkAccess(ctx)
	}
	s.after = c.inspect(ctx, involved)
	return s
}

// suspects yields the transactions that partitions had open and the coordinators did not.
func (s *survey) suspects(yield func(protocol.TopicPartition, openTxn) bool) {
	for tp, state := range s.before {
		for _, o := range state.open {
			if t := s.open.transactions[o.producerID]; !t.willMark(tp) && !yield(tp, o) {
				return
			}
		}
	}
}

// transactions returns what is open, oldest first.
func (s *survey) transactions() []Transaction {
	open := make(map[int64]Transaction)
	for producerID, t := range s.open.transactions {
		if t.State.open() {
			open[producerID] = t
		}
	}
	all := []Transaction{}
	for tp, was := range s.suspects {
		o, ok := s.after.find(tp, was.producerID)
		if !ok || o.startOffset != was.startOffset {
			continue // it completed during the survey
		}
		if owner := s.owners.transactions[o.producerID]; owner.willMark(tp) {
			open[o.producerID] = owner
		} else {
			all = append(all, s.orphan(tp, o))
		}
	}
	for _, t := range open {
		all = append(all, t.withOffsets(s.after))
	}
	slices.SortFunc(all, func(a, b Transaction) int {
		return cmp.Or(cmp.Compare(a.StartTimeMs, b.StartTimeMs), cmp.Compare(a.ProducerID, b.ProducerID),
			slices.CompareFunc(a.topicPartitions(), b.topicPartitions(), protocol.TopicPartition.Compare))
	})
	return all
}

// orphan describes a transaction for which no coordinator has promised a marker.
func (s *survey) orphan(tp protocol.TopicPartition, o openTxn) Transaction {
	t := Transaction{
		State: Hanging, Coordinator: protocol.NoNode, ProducerID: o.producerID, ProducerEpoch: o.producerEpoch,
		TimeoutMs: -1, StartTimeMs: o.lastTimestampMs, AgeMs: ageMs(o.lastTimestampMs),
		Partitions: []Partition{s.after.part(tp, o.producerID)},
	}
	if owner, ok := s.owners.transactions[o.producerID]; ok {
		t.TransactionalID, t.Coordinator = owner.TransactionalID, owner.Coordinator
	} else if s.doubt() != nil {
		t.State = Unknown
	}
	return t
}

// doubt returns why a producer may have a coordinator although none has reported it.
func (s *survey) doubt() error {
	return errors.Join(append([]error{s.access}, s.owners.problems...)...)
}

func (s *survey) problems() []error {
	all := slices.Concat(s.before.problems(), s.open.problems, s.owners.problems, s.after.problems())
	if s.access != nil {
		all = append(all, s.access)
	}
	return all
}

// withOffsets returns the transaction with what it holds back in each partition.
func (t Transaction) withOffsets(states partitionStates) Transaction {
	t.Partitions = slices.Clone(t.Partitions)
	for i, p := range t.Partitions {
		t.Partitions[i] = states.part(p.TopicPartition(), t.ProducerID)
	}
	return t
}
