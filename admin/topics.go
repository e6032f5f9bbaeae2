package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// TopicSummary is a topic in a list.
type TopicSummary struct {
	Name              string `json:"name"`
	Internal          bool   `json:"internal"`
	Partitions        int    `json:"partitions"`
	ReplicationFactor int    `json:"replicationFactor"` // the lowest of its partitions
	UnderReplicated   int    `json:"underReplicated"`
	Offline           int    `json:"offline"`
}

// Topics lists the topics that the principal may describe, by name.
func (c *Client) Topics(ctx context.Context) ([]TopicSummary, error) {
	return call(ctx, c, func(ctx context.Context) ([]TopicSummary, error) {
		resp, err := c.metadata(ctx)
		if err != nil {
			return nil, err
		}
		topics, moving := []TopicSummary{}, c.movesAmong(ctx, resp.Topics)
		for _, t := range resp.Topics {
			s := TopicSummary{Name: text(t.Topic), Internal: t.IsInternal, Partitions: len(t.Partitions)}
			for i, p := range t.Partitions {
				factor := len(p.Replicas)
				move, moves := moving[topicIndex{s.Name, p.Partition}]
				if moves {
					factor = len(move.To)
				}
				if i == 0 || factor < s.ReplicationFactor {
					s.ReplicationFactor = factor
				}
				s.UnderReplicated += boolInt(len(missingReplicas(p, move)) > 0)
				s.Offline += boolInt(p.Leader < 0)
			}
			topics = append(topics, s)
		}
		return topics, nil
	})
}

// movesTimeout is how long a list of topics waits for the controller, without which it must work too.
const movesTimeout = time.Second

// movesAmong returns the reassignments in progress if a replica of the topics is out of sync. If
// they cannot be listed, the replicas that they add count as missing.
func (c *Client) movesAmong(ctx context.Context, topics []topicMetadata) map[topicIndex]Reassignment {
	if !slices.ContainsFunc(topics, hasReplicaOutOfSync) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, movesTimeout)
	defer cancel()
	moves, _ := listReassignments(ctx, c.kgo)
	moving := make(map[topicIndex]Reassignment, len(moves))
	for _, m := range moves {
		moving[m.key] = m
	}
	return moving
}

func hasReplicaOutOfSync(t topicMetadata) bool {
	return slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < len(p.Replicas) })
}

// Topic is the state of one topic.
type Topic struct {
	Name       string      `json:"name"`
	ID         string      `json:"id"`
	Internal   bool        `json:"internal"`
	Partitions []Partition `json:"partitions"`
	// Configs are those that are set on the topic itself.
	Configs []ConfigEntry `json:"configs"`
	// Problems say why configs or offsets are missing.
	Problems []string `json:"problems"`
	// EffectiveConfigs also include the defaults. They are nil if the configs are missing.
	EffectiveConfigs []ConfigEntry `json:"-"`
	// OffsetProblems say why offsets are missing, for a caller that shows no configs.
	OffsetProblems []string `json:"-"`

	authorized authorizedOperations
}

// Denies reports whether the principal is known to lack an operation on the topic. It returns false if
// the broker has not said.
func (t *Topic) Denies(operation kmsg.ACLOperation) bool { return t.authorized.denies(operation) }

// Partition is the state of one partition. The leader and the offsets are -1 if unknown.
type Partition struct {
	Partition       int32   `json:"partition"`
	Leader          int32   `json:"leader"`
	LeaderEpoch     int32   `json:"leaderEpoch"`
	Replicas        []int32 `json:"replicas"`
	ISR             []int32 `json:"isr"`
	OfflineReplicas []int32 `json:"offlineReplicas"`
	StartOffset     int64   `json:"startOffset"`
	HighWatermark   int64   `json:"highWatermark"`
}

// Topic describes a topic with its partitions, offsets and configs.
func (c *Client) Topic(ctx context.Context, name string) (*Topic, error) {
	return call(ctx, c, func(ctx context.Context) (*Topic, error) {
		meta, err := c.topicWith(ctx, &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}, name)
		if err != nil {
			return nil, err
		}
		t := &Topic{Name: name, ID: protocol.UUID(meta.TopicID).String(), Internal: meta.IsInternal, Configs: []ConfigEntry{}}
		t.authorized = kadm.DecodeACLOperations(meta.AuthorizedOperations)
		var missing, missingOffsets problems
		t.EffectiveConfigs, err = configsFrom(ctx, c.metadataSource(), TopicResource(name))
		missing.add("configs", withRights(c.explainTimeout(err), "DescribeConfigs on the topic"))
		for _, entry := range t.EffectiveConfigs {
			if entry.Source == kmsg.ConfigSourceDynamicTopicConfig.String() {
				t.Configs = append(t.Configs, entry)
			}
		}
		starts, ends := c.listStartsAndEnds(ctx, meta)
		for _, p := range meta.Partitions {
			key := topicIndex{name, p.Partition}
			what, err := fmt.Sprint("offsets of partition ", p.Partition), cmp.Or(starts[key].err, ends[key].err)
			missing.add(what, err)
			missingOffsets.add(what, err)
			t.Partitions = append(t.Partitions, Partition{
				Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
				Replicas: nonNil(p.Replicas), ISR: nonNil(p.ISR), OfflineReplicas: nonNil(p.OfflineReplicas),
				StartOffset: starts[key].offset, HighWatermark: ends[key].offset,
			})
		}
		t.Problems, t.OffsetProblems = missing.list(), missingOffsets.list()
		return t, nil
	})
}

// NewTopic is a topic to create. Zero selects the broker's default.
type NewTopic struct {
	Name              string            `json:"name"`
	Partitions        int32             `json:"partitions"`
	ReplicationFactor int16             `json:"replicationFactor"`
	Configs           map[string]string `json:"configs,omitempty"`
}

func (t NewTopic) configChanges() ConfigChanges {
	changes := make(ConfigChanges)
	for key, value := range t.Configs {
		changes[key] = &value
	}
	return changes
}

// CreateTopic creates a topic, and returns it with the defaults filled in. They stay -1 if
// the principal lacks DescribeConfigs.
func (c *Client) CreateTopic(ctx context.Context, t NewTopic) (NewTopic, error) {
	return call(ctx, c, func(ctx context.Context) (NewTopic, error) {
		configs := t.configChanges()
		resp, err := c.adm.CreateTopic(ctx, cmp.Or(t.Partitions, -1), cmp.Or(t.ReplicationFactor, -1), configs, t.Name)
		if err != nil {
			return t, configs.Explain(TopicResource(t.Name), about("topic", t.Name, convert(err, resp.ErrMessage)))
		}
		t.Partitions, t.ReplicationFactor = resp.NumPartitions, resp.ReplicationFactor
		c.awaitPartitions(ctx, t.Name, max(t.Partitions, 1))
		return t, nil
	})
}

// SetPartitionCount adds partitions to a topic until it has count of them.
func (c *Client) SetPartitionCount(ctx context.Context, topic string, count int32) error {
	return c.run(ctx, func(ctx context.Context) error {
		resp, err := c.adm.UpdatePartitions(ctx, int(count), topic)
		if err = cmp.Or(err, convert(resp[topic].Err, resp[topic].ErrMessage)); err != nil {
			return about("topic", topic, err)
		}
		c.awaitPartitions(ctx, topic, count)
		return nil
	})
}

// DeleteTopic deletes a topic and its records.
func (c *Client) DeleteTopic(ctx context.Context, topic string) error {
	return c.run(ctx, func(ctx context.Context) error {
		resp, err := c.adm.DeleteTopic(ctx, topic)
		return about("topic", topic, convert(err, resp.ErrMessage))
	})
}
