package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
)

// DiscardOptions select the damage for PlanDiscard.
type DiscardOptions struct {
	// Topics maps each topic to its partitions, or to nil for all. An empty map selects all topics.
	Topics map[string][]int32
	// WithoutBrokers are those that will never supply records. They count as lacking them if they cannot be asked.
	WithoutBrokers []int32
}

func (o DiscardOptions) selects(d logreport.Damage) bool {
	partitions, named := o.Topics[d.Topic]
	return len(o.Topics) == 0 || (named && (partitions == nil || slices.Contains(partitions, d.Partition)))
}

// DiscardPlan lists the damaged records that no replica can supply.
type DiscardPlan struct {
	Replicas []DamagedReplica `json:"replicas"`
	// Problems say which damage stays or is unknown, and why.
	Problems []string `json:"problems"`
}

// DamagedReplica names the offsets that one replica gives up.
type DamagedReplica struct {
	Broker int32 `json:"broker"`
	logreport.Damage
}

// damageSurvey is what the brokers report of their damage.
type damageSurvey struct {
	damaged map[topicIndex]map[int32]logreport.Damage // by partition and broker
	unknown map[int32]error                           // why a broker has not reported
}

// PlanDiscard finds the damaged offsets that all replicas of their partition lack. It leaves out a
// partition unless each of its replicas is online and reports what it has, or is given up by the options.
func (c *Client) PlanDiscard(ctx context.Context, options DiscardOptions) (DiscardPlan, error) {
	return call(ctx, c, func(ctx context.Context) (DiscardPlan, error) {
		survey, err := c.surveyDamage(ctx, options)
		if err != nil {
			return DiscardPlan{}, err
		}
		plan := DiscardPlan{Replicas: []DamagedReplica{}}
		var left problems
		for _, key := range slices.SortedFunc(maps.Keys(survey.damaged), topicIndex.compare) {
			replicas, err := c.planPartitionDiscard(ctx, key, survey, options.WithoutBrokers)
			left.add(key.String(), err)
			plan.Replicas = append(plan.Replicas, replicas...)
		}
		// An absent broker must not fail a plan that has found the named damage on others.
		if len(options.Topics) == 0 || len(survey.damaged) == 0 {
			for _, id := range slices.Sorted(maps.Keys(survey.unknown)) {
				if !slices.Contains(options.WithoutBrokers, id) {
					left.add(fmt.Sprint("broker ", id), survey.unknown[id])
				}
			}
		}
		plan.Problems = left.list()
		return plan, nil
	})
}

func (c *Client) surveyDamage(ctx context.Context, options DiscardOptions) (damageSurvey, error) {
	brokers, err := c.brokers(ctx)
	if err != nil {
		return damageSurvey{}, err
	}
	survey := damageSurvey{damaged: map[topicIndex]map[int32]logreport.Damage{}, unknown: map[int32]error{}}
	results, errs := c.queryBrokers(ctx, brokers, logreport.Query{Damage: true})
	for i, b := range brokers {
		switch {
		case errs[i] != nil:
			survey.unknown[b.ID] = errs[i]
		case results[i].Damage == nil:
			survey.unknown[b.ID] = errors.New("it does not report damage, because it runs Kafka or an earlier release")
		}
		for _, d := range results[i].Damage {
			if !options.selects(d) {
				continue
			}
			key := topicIndex{d.Topic, d.Partition}
			if survey.damaged[key] == nil {
				survey.damaged[key] = map[int32]logreport.Damage{}
			}
			survey.damaged[key][b.ID] = d
		}
	}
	return survey, nil
}

// planPartitionDiscard returns what the damaged replicas of a partition give up, or why they give up nothing.
func (c *Client) planPartitionDiscard(ctx context.Context, key topicIndex, survey damageSurvey, givenUp []int32) (replicas []DamagedReplica, _ error) {
	brokers, err := c.assignedBrokers(ctx, key)
	if err != nil {
		return nil, err
	}
	lost := []logreport.Range{{To: math.MaxInt64}}
	var unasked []int32
	for _, id := range brokers {
		lacked, err := c.lackedOffsets(ctx, key, id, survey)
		if err != nil && slices.Contains(givenUp, id) {
			unasked = append(unasked, id)
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("broker %d may have the records: %w; if it will never supply them, add --without-broker %[1]d", id, err)
		}
		lost = logreport.Intersect(lost, lacked)
	}
	for _, id := range brokers {
		d := survey.damaged[key][id]
		d.Ranges, d.WithoutBrokers = logreport.Intersect(d.Ranges, lost), unasked
		if len(d.Ranges) > 0 && !slices.Contains(unasked, id) {
			replicas = append(replicas, DamagedReplica{id, d})
		}
	}
	if len(replicas) == 0 {
		return nil, errors.New("another replica has the damaged records; if they are not repaired soon, the broker's log says why")
	}
	return replicas, nil
}

func (c *Client) assignedBrokers(ctx context.Context, key topicIndex) ([]int32, error) {
	resp, err := c.metadata(ctx, key.topic)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		if err := refusal(protocol.Error(t.ErrorCode), nil); err != nil {
			return nil, err
		}
		for _, p := range t.Partitions {
			if p.Partition == key.partition {
				return p.Replicas, nil
			}
		}
	}
	return nil, refusal(protocol.ErrUnknownTopicOrPartition, nil)
}

// lackedOffsets returns the offsets that a replica cannot supply: the damaged ones, and those outside its log.
func (c *Client) lackedOffsets(ctx context.Context, key topicIndex, broker int32, survey damageSurvey) ([]logreport.Range, error) {
	if err := survey.unknown[broker]; err != nil {
		return nil, err
	}
	result, _, err := c.queryLogs(ctx, broker, logreport.Query{Replica: &protocol.TopicPartition{Topic: key.topic, Partition: key.partition}})
	if err != nil {
		return nil, err
	}
	r := result.Replica
	if r == nil || r.State.Has(logreport.Offline) {
		return nil, errors.New("its replica is offline")
	}
	damaged := logreport.Intersect(survey.damaged[key][broker].Ranges, []logreport.Range{{From: r.LogStartOffset, To: r.LEO}})
	return slices.Concat([]logreport.Range{{To: r.LogStartOffset}}, damaged, []logreport.Range{{From: r.LEO, To: math.MaxInt64}}), nil
}

// DiscardDamage permanently gives up the records of a plan. Each broker first asks the other replicas
// for them again. It returns the replicas that are done, also with an error. Each has the client's timeout.
func (c *Client) DiscardDamage(ctx context.Context, plan DiscardPlan) ([]DamagedReplica, error) {
	done := []DamagedReplica{}
	var errs []error
	for _, r := range plan.Replicas {
		err := c.run(ctx, func(ctx context.Context) error {
			_, err := c.releaseLosses(ctx, r.Broker, logreport.Release{Discard: &r.Damage})
			return err
		})
		if err == nil {
			done = append(done, r)
			continue
		}
		errs = append(errs, fmt.Errorf("%s-%d on broker %d: %w", r.Topic, r.Partition, r.Broker, err))
		if ctx.Err() != nil || errors.Is(err, protocol.ErrClusterAuthorizationFailed) {
			break
		}
	}
	return done, errors.Join(errs...)
}
