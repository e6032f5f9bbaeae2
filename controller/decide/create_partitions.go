package decide

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller/placement"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// CreatePartitions decides each topic's new partitions independently. A topic that is named twice
// gets none. The records of the request are atomic.
func CreatePartitions(img *metadata.Image, req *kmsg.CreatePartitionsRequest, env Env) ([]record.Record, *kmsg.CreatePartitionsResponse) {
	resp := kmsg.NewPtrCreatePartitionsResponse()
	count := make(map[string]int, len(req.Topics))
	for i := range req.Topics {
		count[req.Topics[i].Topic]++
	}
	excessive, policies := tooManyAdditions(img, req.Topics, count), policyOf(img, env)
	var records []record.Record
	for i := range req.Topics {
		topic := &req.Topics[i]
		var err error
		switch n := count[topic.Topic]; {
		case n == 0: // already refused as a duplicate
			continue
		case n > 1:
			err = protocol.Errorf(protocol.ErrInvalidRequest, "Duplicate topic name.")
			count[topic.Topic] = 0
		case excessive:
			err = protocol.Errorf(protocol.ErrPolicyViolation, "Excessively large number of additional partitions per request.")
		default:
			var added []record.Record
			added, err = grow(img, topic, policies, env)
			records = append(records, added...)
		}
		t := kmsg.NewCreatePartitionsResponseTopic()
		t.Topic, t.ErrorCode, t.ErrorMessage = topic.Topic, int16(protocol.CodeOf(err)), messageOf(err)
		resp.Topics = append(resp.Topics, t)
	}
	if req.ValidateOnly {
		records = nil
	}
	return records, resp
}

// tooManyAdditions applies the same limit as for the creation of topics.
func tooManyAdditions(img *metadata.Image, topics []kmsg.CreatePartitionsRequestTopic, count map[string]int) bool {
	total := 0
	for i := range topics {
		t, ok := img.Topic(topics[i].Topic)
		if ok && count[t.Name] == 1 {
			total += max(0, int(topics[i].Count)-t.NumPartitions())
		}
	}
	return total > maxPartitionsPerRequest
}

// grow decides the new partitions of one topic.
func grow(img *metadata.Image, req *kmsg.CreatePartitionsRequestTopic, policies *policy.Policy, env Env) ([]record.Record, error) {
	t, ok := img.Topic(req.Topic)
	if !ok {
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	if err := checkGrowth(img, t, req); err != nil {
		return nil, err
	}
	have := t.NumPartitions()
	additional := int(req.Count) - have
	switch {
	case additional == 0:
		return nil, protocol.Errorf(protocol.ErrInvalidPartitions, "Topic already has %d partition(s).", have)
	case additional < 0:
		return nil, protocol.Errorf(protocol.ErrInvalidPartitions,
			"The topic %s currently has %d partition(s); %d would not be an increase.", t.Name, have, req.Count)
	}
	replicas, err := additionalReplicas(img, t, req.Assignment, additional, env)
	if err != nil {
		return nil, err
	}
	if err := policies.CheckGrowth(t.Name, int(req.Count)); err != nil {
		return nil, err
	}
	if err := env.Admit.charge(additional); err != nil {
		return nil, err
	}
	records := make([]record.Record, additional)
	r := newPartitionRules(img, env, img.ConfigsOf(metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name}))
	for i := range records {
		records[i] = newPartition(img, t.ID, int32(have+i), replicas[i], r)
	}
	if wire.Mirror.In(&req.UnknownTags) {
		because(records, ofMirror(mirrorstate.TopicOf(img, t.Name).Mirror, "partitions added on the source"))
	}
	return records, nil
}

// additionalReplicas returns the replicas of the new partitions, with the replication factor of the
// topic's first partition. A null assignment requests placement, but an empty one is too short.
func additionalReplicas(
	img *metadata.Image,
	t *metadata.Topic,
	assigned []kmsg.CreatePartitionsRequestTopicAssignment,
	additional int,
	env Env,
) ([][]protocol.NodeID, error) {
	first, ok := t.Partition(0)
	if !ok {
		return nil, protocol.Errorf(protocol.ErrUnknownServerError, "Invalid state: topic %s appears to have no partitions.", t.Name)
	}
	factor := len(clusterstate.Without(first.Replicas, first.RemovingReplicas...)) // Kafka counts both sides of a reassignment
	if assigned == nil {
		placed, err := placement.Place(placeable(img), additional, factor, env.Rand)
		if err != nil {
			return nil, protocol.Errorf(protocol.ErrInvalidReplicationFactor, "%s", err)
		}
		for _, replicas := range placed {
			if len(activeReplicas(img, replicas)) == 0 {
				return nil, protocol.Errorf(protocol.ErrInvalidReplicationFactor,
					"Unable to replicate the partition %d time(s): All brokers are currently fenced or in controlled shutdown.", factor)
			}
		}
		return placed, nil
	}
	if len(assigned) != additional {
		return nil, protocol.Errorf(protocol.ErrInvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", additional, len(assigned))
	}
	lists := make([][]protocol.NodeID, len(assigned))
	for i, a := range assigned {
		lists[i] = nodes(a.Replicas)
		if err := checkAssignment(img, lists[i], factor); err != nil {
			return nil, err
		}
		if len(activeReplicas(img, lists[i])) == 0 {
			return nil, protocol.Errorf(protocol.ErrInvalidReplicaAssignment,
				"All brokers specified in the manual partition assignment for partition %d are fenced or in controlled shutdown.", t.NumPartitions()+i)
		}
	}
	return lists, nil
}
