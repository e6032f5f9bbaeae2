package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/logreport"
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
		brokers, err := c.brokers(ctx)
		if err != nil {
			return plan, err
		}
		plan.Replicas = make([]ReplicaLog, len(p.Replicas))
		errs := make([]error, len(p.Replicas))
		var queries sync.WaitGroup
		for i, id := range p.Replicas {
			r := &plan.Replicas[i]
			*r = ReplicaLog{Broker: id, State: "broker is not running", LogStartOffset: -1, LogEndOffset: -1, LastEpoch: -1, LostFrom: -1}
			if slices.ContainsFunc(brokers, func(b Broker) bool { return b.ID == id && !b.Fenced }) {
				queries.Go(func() { errs[i] = c.describeReplica(ctx, tp, r) })
			}
		}
		queries.Wait()
		if err := errors.Join(errs...); err != nil {
			return plan, err
		}
		return plan, plan.choose(leader)
	})
}

// describeReplica fills r in. Only a refusal is an error: a broker that does not respond is a result.
func (c *Client) describeReplica(ctx context.Context, tp protocol.TopicPartition, r *ReplicaLog) error {
	result, reports, err := c.queryLogs(ctx, r.Broker, logreport.Query{Replica: &tp})
	if err == nil && !reports {
		r.State = "unknown: Kafka or an older release"
		r.log.LastEpoch = -1
		r.log.LEO, err = c.replicaEnd(ctx, r.Broker, tp)
	}
	switch replica := result.Replica; {
	case errors.Is(err, protocol.ErrClusterAuthorizationFailed):
		return err
	case err != nil:
		r.State = "broker does not respond: " + err.Error()
		return nil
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
	resp, err := req.RequestWith(ctx, c.kgo.Broker(int(broker)))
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

// Recover waits this often and this long for the controller to have the chosen replica's report.
const (
	reportAttempts = 15
	reportPause    = 200 * time.Millisecond
)

// Recover elects the leader of a plan.
func (c *Client) Recover(ctx context.Context, plan Recovery) error {
	return c.run(ctx, func(ctx context.Context) error {
		req := kmsg.NewPtrElectLeadersRequest()
		req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: plan.Topic, Partitions: []int32{plan.Partition}}}
		req.TimeoutMillis = timeoutMs(c.cfg.Timeout)
		logreport.Choose(req, protocol.NodeID(plan.Leader))
		err := c.elect(ctx, req)
		// Just after a partition has lost its leader, the replica's log report is still on its way.
		for attempt := 0; attempt < reportAttempts && errors.Is(err, protocol.ErrEligibleLeadersNotAvailable); attempt++ {
			wait.Sleep(ctx, reportPause)
			err = c.elect(ctx, req)
		}
		if errors.Is(err, protocol.ErrInvalidRequest) {
			// Kafka's controllers and those of older releases take the first replica that runs.
			first := plan.Replicas[slices.IndexFunc(plan.Replicas, func(r ReplicaLog) bool { return r.Available })]
			if first.Broker != plan.Leader {
				return fmt.Errorf("the active controller is Kafka's or of an older release, and would elect broker %d instead of %d; stop broker %d and repeat the command",
					first.Broker, plan.Leader, first.Broker)
			}
			const unclean = 1
			req.ElectionType, req.UnknownTags = unclean, kmsg.Tags{}
			err = c.elect(ctx, req)
		}
		if errors.Is(err, protocol.ErrElectionNotNeeded) {
			return fmt.Errorf("%s-%d has got a leader meanwhile, so nothing was changed", plan.Topic, plan.Partition)
		}
		return err
	})
}

func (c *Client) elect(ctx context.Context, req *kmsg.ElectLeadersRequest) error {
	resp, err := req.RequestWith(ctx, c.kgo)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || resp.ErrorCode == 0 {
				return refusal(protocol.Error(p.ErrorCode), p.ErrorMessage)
			}
		}
	}
	if resp.ErrorCode == 0 {
		return errors.New("the ElectLeaders response has no partition")
	}
	return refusal(protocol.Error(resp.ErrorCode), nil)
}
