package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
)

// Recovery is the plan for electing a leader of an offline partition.
type Recovery struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Leader is the replica to elect, or -1 if none is available.
	Leader   int32        `json:"leader"`
	Replicas []ReplicaLog `json:"replicas"`
}

// ReplicaLog is what one replica has. Numbers that are unknown are -1.
type ReplicaLog struct {
	Broker    int32 `json:"broker"`
	Available bool  `json:"available"`
	// State describes the log, or says why it is not available.
	State          string `json:"state"`
	LogStartOffset int64  `json:"logStartOffset"`
	LogEndOffset   int64  `json:"logEndOffset"`
	LastEpoch      int32  `json:"lastEpoch"`
	// LostFrom is the first offset that the replica would give up. It equals LogEndOffset if the
	// leader has all of its records.
	LostFrom int64 `json:"lostFrom"`

	log    logreport.Claim
	epochs []logreport.EpochStart
	// noResponse is set if the broker is running, and a request to it has failed.
	noResponse error
}

// PlanRecovery compares the replicas of a partition that has no leader. It chooses the most
// complete of the available ones, unless leader names another; -1 names none.
func (c *Client) PlanRecovery(ctx context.Context, tp protocol.TopicPartition, leader int32) (Recovery, error) {
	return call(ctx, c, func(ctx context.Context) (Recovery, error) {
		plan := Recovery{Topic: tp.Topic, Partition: tp.Partition, Leader: -1}
		t, err := c.selectedTopic(ctx, tp.Topic, []int32{tp.Partition})
		if err != nil {
			return plan, err
		}
		p := t.Partitions[0]
		if p.Leader >= 0 {
			return plan, fmt.Errorf("%s needs no recovery: broker %d leads it; klamm partition elect hands it to its preferred leader", tp, p.Leader)
		}
		plans := []Recovery{newRecovery(tp.Topic, p)}
		if err := c.compareReplicas(ctx, plans); err != nil {
			return plans[0], err
		}
		err = plans[0].choose(leader)
		return plans[0], err
	})
}

// PlanRecoveries is PlanRecovery for all partitions of the topics that have no leader, sorted. The
// topics map to their partitions, or to nil for all. Without topics it covers the whole cluster.
// The client's timeout applies to each request, because there is one for each replica.
// It fails if a running broker does not respond: one pause would otherwise give up all of its replicas.
func (c *Client) PlanRecoveries(ctx context.Context, topics map[string][]int32) ([]Recovery, error) {
	resp, err := call(ctx, c, func(ctx context.Context) (*kmsg.MetadataResponse, error) {
		return c.metadata(ctx, slices.Collect(maps.Keys(topics))...)
	})
	if err != nil {
		return nil, err
	}
	plans := []Recovery{}
	for _, t := range resp.Topics {
		if len(topics) > 0 {
			if t, err = checkSelection(t, topics[text(t.Topic)]); err != nil {
				return nil, err
			}
		}
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				plans = append(plans, newRecovery(text(t.Topic), p))
			}
		}
	}
	if err := c.compareReplicas(ctx, plans); err != nil {
		return nil, err
	}
	if err := cmp.Or(ctx.Err(), checkAllResponded(plans)); err != nil {
		return nil, err
	}
	for i := range plans {
		_ = plans[i].choose(-1) // it fails only for a named leader
	}
	return plans, nil
}

func checkAllResponded(plans []Recovery) error {
	for _, plan := range plans {
		for _, r := range plan.Replicas {
			if r.noResponse != nil {
				return fmt.Errorf("broker %d is running but does not respond, so its replicas cannot be compared: %w; "+
					"repeat the command, or stop the broker to recover without it", r.Broker, r.noResponse)
			}
		}
	}
	return nil
}

// HiddenImpaired counts the offline or under-replicated partitions of the topics that the principal
// may not describe, which PlanRecoveries does not see. Kafka's brokers do not report them.
func (c *Client) HiddenImpaired(ctx context.Context) (int, error) {
	return call(ctx, c, func(ctx context.Context) (int, error) {
		report, _, err := askReport(ctx, c.respondingBroker(ctx), problem.Question{})
		if report == nil {
			return 0, err
		}
		return report.HiddenImpaired, err
	})
}

// newRecovery returns a plan in which no replica is available yet.
func newRecovery(topic string, p kmsg.MetadataResponseTopicPartition) Recovery {
	plan := Recovery{Topic: topic, Partition: p.Partition, Leader: -1, Replicas: make([]ReplicaLog, len(p.Replicas))}
	for i, id := range p.Replicas {
		plan.Replicas[i] = ReplicaLog{Broker: id, State: "broker is not running", LogStartOffset: -1, LogEndOffset: -1, LastEpoch: -1, LostFrom: -1}
	}
	return plan
}

// compareReplicas fills in the replicas that are on running brokers.
func (c *Client) compareReplicas(ctx context.Context, plans []Recovery) error {
	brokers, err := c.Brokers(ctx)
	if err != nil {
		return err
	}
	_, errs := ask.Each(unfenced(brokers), func(b Broker) (struct{}, error) {
		return struct{}{}, describeReplicasOf(ctx, b.ID, plans, c.describeReplica)
	})
	return errors.Join(errs...)
}

// queriesPerBroker is how many replicas a broker is asked about at a time.
const queriesPerBroker = 32

// describeReplicasOf fills in the replicas of one broker. A broker that does not respond is a result,
// and is not asked again, because each of its thousands of replicas would wait for a timeout.
func describeReplicasOf(ctx context.Context, broker int32, plans []Recovery, describe func(context.Context, protocol.TopicPartition, *ReplicaLog) error) error {
	var failure atomic.Pointer[error]
	var queries errgroup.Group
	queries.SetLimit(queriesPerBroker)
	describeOnce := func(tp protocol.TopicPartition, r *ReplicaLog) error {
		if err := failure.Load(); err != nil {
			return *err
		}
		err := describe(ctx, tp, r)
		// Any other error concerns only this replica.
		if isNoResponse(err) || errors.Is(err, protocol.ErrClusterAuthorizationFailed) {
			failure.Store(&err)
		}
		return err
	}
	for _, plan := range plans {
		for i := range plan.Replicas {
			r := &plan.Replicas[i]
			if r.Broker != broker {
				continue
			}
			queries.Go(func() error {
				err := describeOnce(protocol.TopicPartition{Topic: plan.Topic, Partition: plan.Partition}, r)
				if err == nil || errors.Is(err, protocol.ErrClusterAuthorizationFailed) {
					return err
				}
				r.State = "broker does not respond: " + err.Error()
				if isNoResponse(err) {
					r.noResponse = err
				}
				return nil
			})
		}
	}
	return queries.Wait()
}

// isNoResponse reports whether a request has failed without an error code from the broker.
func isNoResponse(err error) bool {
	return err != nil && !isRefusal(err)
}

// describeReplica fills r in.
func (c *Client) describeReplica(ctx context.Context, tp protocol.TopicPartition, r *ReplicaLog) error {
	result, reports, err := c.queryLogs(ctx, r.Broker, logreport.Query{Replica: &tp})
	if err == nil && !reports {
		r.State = "unknown: Kafka or an older release"
		r.log.LastEpoch = -1
		r.log.LEO, err = c.replicaEnd(ctx, r.Broker, tp)
	}
	switch replica := result.Replica; {
	case err != nil:
		return err
	case !reports:
	case replica == nil:
		r.State = "broker does not know the replica yet"
		return nil
	case replica.State.Has(logreport.Offline):
		r.State = "offline: " + replica.Error
		return nil
	default:
		r.State, r.LogStartOffset, r.epochs = describeLogState(replica.State), replica.LogStartOffset, replica.Epochs
		r.log = replica.Claim()
	}
	r.Available, r.LogEndOffset, r.LastEpoch = true, r.log.LEO, int32(r.log.LastEpoch)
	return nil
}

// replicaEnd asks for a log end offset as Kafka's debugging tools do, which needs no leader.
func (c *Client) replicaEnd(ctx context.Context, broker int32, tp protocol.TopicPartition) (int64, error) {
	const debuggingReplica, latest = -2, -1
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = tp.Partition, latest
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = debuggingReplica
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, c.neededBroker(broker))
	if err != nil {
		return -1, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return -1, errors.New("the ListOffsets response does not have exactly one partition")
	}
	end := resp.Topics[0].Partitions[0]
	return end.Offset, refusal(protocol.Error(end.ErrorCode), nil)
}

func describeLogState(s logreport.State) string {
	text := "may have lost unsynced records"
	switch {
	case s.Has(logreport.NewDirectory):
		text = "new log directory"
	case s.Has(logreport.Incomplete):
		text = "missing or cut short"
	case s.Has(logreport.Whole):
		text = "whole"
	}
	if s.Has(logreport.Damaged) {
		text += ", damaged"
	}
	return text
}

// choose sets Leader and what the other replicas would lose.
func (plan *Recovery) choose(named int32) error {
	var leader *ReplicaLog
	for i := range plan.Replicas {
		r := &plan.Replicas[i]
		switch {
		case named >= 0 && r.Broker != named:
		case named >= 0 && !r.Available:
			return fmt.Errorf("the replica on broker %d cannot lead: %s", named, r.State)
		case named < 0 && slices.ContainsFunc(plan.Replicas, func(later ReplicaLog) bool { return r.log.YieldsTo(later.log) }):
		case r.Available && (leader == nil || r.log.Compare(leader.log.Log) > 0):
			leader = r
		}
	}
	if leader == nil {
		if named >= 0 {
			return fmt.Errorf("broker %d has no replica of %s-%d", named, plan.Topic, plan.Partition)
		}
		return nil
	}
	plan.Leader = leader.Broker
	for i := range plan.Replicas {
		if r := &plan.Replicas[i]; r.Available {
			r.LostFrom = commonEnd(*r, *leader)
		}
	}
	return nil
}

// commonEnd returns the offset up to which two logs have the same records: the end of the
// last leader epoch that they share (KIP-279).
func commonEnd(a, b ReplicaLog) int64 {
	if len(a.epochs) == 0 || len(b.epochs) == 0 {
		return min(a.LogEndOffset, b.LogEndOffset)
	}
	i, j, endA, endB := len(a.epochs)-1, len(b.epochs)-1, a.LogEndOffset, b.LogEndOffset
	for i >= 0 && j >= 0 && a.epochs[i].Epoch != b.epochs[j].Epoch {
		if a.epochs[i].Epoch > b.epochs[j].Epoch {
			endA, i = a.epochs[i].Offset, i-1
		} else {
			endB, j = b.epochs[j].Offset, j-1
		}
	}
	return min(endA, endB)
}
