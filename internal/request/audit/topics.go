package audit

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func (c *change) describeTopics(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		for _, t := range req.Topics {
			c.resources.add("%s", t.Topic)
			c.describeOrigin(t.Topic, &t.UnknownTags)
			if state, err := mirrorstate.Decode[mirrorstate.Topic](wire.Mirror.Value(&t.UnknownTags)); err == nil {
				c.details.add("%s for mirror %s", t.Topic, state.Mirror)
			}
		}
	case *kmsg.CreatePartitionsRequest:
		for _, t := range req.Topics {
			c.resources.add("%s", t.Topic)
			c.details.add("%s to %d partitions", t.Topic, t.Count)
		}
	case *kmsg.DeleteTopicsRequest:
		for _, name := range req.TopicNames {
			c.resources.add("%s", name)
		}
		for _, t := range req.Topics {
			c.resources.add("%s", textOr(t.Topic, "id "+protocol.UUID(t.TopicID).String()))
			c.describeTopicID(t.TopicID)
		}
	}
}

func (c *change) describeTopicID(id protocol.UUID) {
	if topic, ok := c.image().TopicByID(id); ok {
		c.details.add("id %s is %s", id, topic.Name)
	}
}

// describeOrigin adds the step of a restore, if the tags have one.
func (c *change) describeOrigin(topic string, tags *kmsg.Tags) {
	text, found := wire.Origin.Lookup(tags)
	if !found {
		return
	}
	if o, err := metadata.ParseOrigin(string(text)); err == nil {
		c.details.add("%s restore %s, from topic id %s in point %s of store %s", topic, o.State, o.Topic, o.Point, o.Store)
	}
}

func (c *change) describePartitions(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.ElectLeadersRequest:
		c.describeElection(req)
	case *kmsg.AlterPartitionAssignmentsRequest:
		for _, t := range req.Topics {
			c.resources.add("%s", t.Topic)
			for _, p := range t.Partitions {
				c.describeReassignment(t.Topic, p)
			}
		}
	case *kmsg.DeleteRecordsRequest:
		c.onResponse = c.describeLogStarts
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				c.resources.add("%s-%d before %d", t.Topic, p.Partition, p.Offset)
			}
		}
	case *kmsg.AlterReplicaLogDirsRequest:
		for _, dir := range req.Dirs {
			for _, t := range dir.Topics {
				c.resources.add("%s to %s", t.Topic, dir.Dir)
				c.details.add("%s partitions %v", t.Topic, t.Partitions)
			}
		}
	}
}

// describeLogStarts adds the result of DeleteRecords, whose request may name the high watermark as -1.
func (c *change) describeLogStarts(resp kmsg.Response) {
	for _, t := range resp.(*kmsg.DeleteRecordsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				c.details.add("%s-%d starts at %d", t.Topic, p.Partition, p.LowWatermark)
			}
		}
	}
}

// electionTypes are those of KIP-460.
var electionTypes = map[int8]string{0: "preferred", 1: "unclean"}

func (c *change) describeElection(req *kmsg.ElectLeadersRequest) {
	if leader, ok := logreport.Chosen(req); ok {
		c.details.add("election of broker %d", leader)
	} else {
		c.details.add("%s election", cmp.Or(electionTypes[req.ElectionType], "invalid"))
	}
	if req.Topics == nil {
		c.resources.add("*")
	}
	for _, t := range req.Topics {
		c.resources.add("%s", t.Topic)
		c.details.add("%s partitions %v", t.Topic, t.Partitions)
	}
}

func (c *change) describeReassignment(topic string, p kmsg.AlterPartitionAssignmentsRequestTopicPartition) {
	text, isAutomatic := wire.Balancer.Lookup(&p.UnknownTags)
	switch {
	case isAutomatic:
		step, _ := balancerstate.Decode[balancerstate.Step](text) // the response has the error
		action := string(step.Action)
		if step.Action == balancerstate.Replace {
			action = fmt.Sprintf("replace %d with %d", step.From, step.To)
		}
		c.details.add("%s-%d balancer (%s): %s", topic, p.Partition, step.Reason, action)
	case p.Replicas == nil:
		c.details.add("%s-%d cancel", topic, p.Partition)
	default:
		c.details.add("%s-%d to %v", topic, p.Partition, p.Replicas)
	}
}
