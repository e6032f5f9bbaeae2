package decide

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// maxPartitionsPerRequest bounds the work that one request can cause on all brokers.
const maxPartitionsPerRequest = 10_000

// CreateTopics decides each topic independently, so a refused one does not fail the others. The
// records of the request are atomic. With ValidateOnly, the response is the same and there are no
// records.
func CreateTopics(img *metadata.Image, req *kmsg.CreateTopicsRequest, env Env) ([]record.Record, *kmsg.CreateTopicsResponse) {
	resp := kmsg.NewPtrCreateTopicsResponse()
	once, twice := topicsByCount(req.Topics)
	if tooManyPartitions(once, env) {
		err := protocol.Errorf(protocol.ErrPolicyViolation, "Excessively large number of partitions per request.")
		for i := range req.Topics {
			resp.Topics = append(resp.Topics, refusedTopic(req.Topics[i].Topic, err))
		}
		return nil, resp
	}
	inherited, tiers := inheritedConfigs(img, env), newTiering(img, env)
	policies := newConfigPolicy(tiers)
	var records []record.Record
	var reserved []kmsg.CreateTopicsResponseTopic
	for _, topic := range once {
		if topic.Topic == protocol.MetadataTopic {
			reserved = append(reserved, refusedTopic(topic.Topic, protocol.Errorf(protocol.ErrInvalidRequest,
				"Creation of internal topic %s is prohibited.", protocol.MetadataTopic)))
			continue
		}
		created, result, err := createTopic(img, topic, inherited, policies, env)
		if err != nil {
			result = refusedTopic(topic.Topic, err)
		}
		records = append(records, created...)
		resp.Topics = append(resp.Topics, result)
	}
	for _, name := range twice {
		resp.Topics = append(resp.Topics, refusedTopic(name,
			protocol.Errorf(protocol.ErrInvalidRequest, "Duplicate topic name.")))
	}
	resp.Topics = append(resp.Topics, reserved...)
	if req.ValidateOnly {
		records = nil
	}
	return tiers.activate(records), resp
}

// topicsByCount separates the topics that are named once from the duplicate names. Both keep the
// request's order.
func topicsByCount(topics []kmsg.CreateTopicsRequestTopic) (once []*kmsg.CreateTopicsRequestTopic, twice []string) {
	count := make(map[string]int, len(topics))
	for i := range topics {
		count[topics[i].Topic]++
	}
	for i := range topics {
		switch name := topics[i].Topic; {
		case count[name] == 1:
			once = append(once, &topics[i])
		case count[name] > 1:
			twice = append(twice, name)
			count[name] = 0
		}
	}
	return once, twice
}

func tooManyPartitions(topics []*kmsg.CreateTopicsRequestTopic, env Env) bool {
	total := 0
	for _, t := range topics {
		switch {
		case len(t.ReplicaAssignment) > 0:
			total += len(t.ReplicaAssignment)
		case t.NumPartitions == -1:
			total += int(env.NumPartitions)
		case t.NumPartitions > 0:
			total += int(t.NumPartitions)
		}
	}
	return total > maxPartitionsPerRequest
}

func refusedTopic(name string, err error) kmsg.CreateTopicsResponseTopic {
	t := kmsg.NewCreateTopicsResponseTopic()
	t.Topic = name
	t.ErrorCode = int16(protocol.CodeOf(err))
	t.ErrorMessage = messageOf(err)
	t.NumPartitions, t.ReplicationFactor = -1, -1
	t.Configs = []kmsg.CreateTopicsResponseTopicConfig{} // empty; null would mean that the client may not see them
	return t
}

// messageOf returns an error's message for the client, including those of package config, or nil.
func messageOf(err error) *string {
	var invalid *config.Error
	if errors.As(err, &invalid) {
		return &invalid.Text
	}
	return protocol.MessageOf(err)
}

// createTopic decides one topic. The checks run in Kafka's order, which clients can observe if
// several fail: name, existence, configs, counts, placement, policies.
func createTopic(
	img *metadata.Image,
	topic *kmsg.CreateTopicsRequestTopic,
	inherited []kmsg.CreateTopicsResponseTopicConfig,
	policies *configPolicy,
	env Env,
) ([]record.Record, kmsg.CreateTopicsResponseTopic, error) {
	var none kmsg.CreateTopicsResponseTopic
	if _, ok := img.Topic(topic.Topic); ok {
		return nil, none, protocol.Errorf(protocol.ErrTopicAlreadyExists, "Topic '%s' already exists.", topic.Topic)
	}
	if err := protocol.ValidateTopicName(topic.Topic); err != nil {
		return nil, none, err
	}
	if other, ok := collision(img, topic.Topic); ok {
		return nil, none, protocol.Errorf(protocol.ErrInvalidTopicException,
			"Topic '%s' collides with existing topic: %s", topic.Topic, other)
	}
	topic, mirrored, err := beginMirroring(img, topic, env)
	if err != nil {
		return nil, none, err
	}
	configs, err := topicConfigs(topic.Topic, topic.Configs, policies.tiers)
	if err != nil {
		return nil, none, err
	}
	if configs, err = completeInternalConfigs(topic.Topic, configs, policies.tiers.defaults); err != nil {
		return nil, none, err
	}
	origin, err := beginRestore(topic, policies.tiers)
	if err != nil {
		return nil, none, err
	}
	replicas, err := assignReplicas(img, topic, env)
	if err != nil {
		return nil, none, err
	}
	if err := policies.checkCreation(topic.Topic, replicas, configs); err != nil {
		return nil, none, err
	}
	if err := env.Admit.charge(len(replicas)); err != nil {
		return nil, none, err
	}
	id := env.NewID()
	records := make([]record.Record, 0, 2+len(configs)+len(replicas))
	records = append(records, &record.Topic{Name: topic.Topic, TopicID: id})
	records = append(records, origin...)
	records = append(records, mirrored...)
	records = append(records, configRecords(img, topic.Topic, configs)...)
	r := newPartitionRules(img, env, lookupOf(configs))
	for i, assigned := range replicas {
		records = append(records, newPartition(img, id, int32(i), assigned, r))
	}
	if len(mirrored) > 0 {
		because(records, record.CauseOf(mirrored[0]))
	}
	return records, createdTopic(topic.Topic, id, replicas, configs, inherited), nil
}

// setting is one config of a topic that is being created.
type setting struct{ name, value string }

func lookupOf(settings []setting) config.Lookup {
	return func(name string) (string, bool) {
		if i := slices.IndexFunc(settings, func(s setting) bool { return s.name == name }); i >= 0 {
			return settings[i].value, true
		}
		return "", false
	}
}

// topicConfigs validates the configs of a new topic. If a key is given twice, its last value
// applies.
func topicConfigs(topic string, given []kmsg.CreateTopicsRequestTopicConfig, tiers *tiering) ([]setting, error) {
	var settings []setting
	var nulls []string
	overrides := make(map[string]string, len(given))
	for _, c := range given {
		if c.Value == nil {
			nulls = append(nulls, c.Name)
			continue
		}
		if _, ok := overrides[c.Name]; !ok {
			settings = append(settings, setting{c.Name, *c.Value})
		}
		overrides[c.Name] = *c.Value
	}
	for i := range settings {
		settings[i].value = overrides[settings[i].name]
	}
	if len(nulls) > 0 {
		return nil, config.NullTopicConfigs(nulls...)
	}
	if len(settings) == 0 {
		return nil, nil
	}
	return settings, tiers.validateTopic(topic, overrides)
}

// completeInternalConfigs adds the configs that a new internal topic needs, and that it would not inherit.
func completeInternalConfigs(topic string, settings []setting, defaults config.Layers) ([]setting, error) {
	if !protocol.IsInternalTopic(topic) {
		return settings, nil
	}
	defaults.Topic = lookupOf(settings)
	for _, required := range policy.MissingConfigs(topic, config.ResolveTopic(defaults)) {
		if _, isGiven := defaults.Topic(required.Key); !isGiven {
			settings = append(settings, setting{required.Key, required.Value})
		}
	}
	return settings, policy.CheckInternalConfigs(topic, defaults, nil, lookupOf(settings))
}

func configRecords(img *metadata.Image, topic string, settings []setting) []record.Record {
	var records []record.Record
	for _, s := range settings {
		records = append(records, &record.Config{
			ResourceType: metadata.ResourceTopic, ResourceName: topic, Name: s.name, Value: &s.value,
		})
	}
	return append(records, clearELR(img, records)...)
}

// newPartition returns a partition's initial state. Its ISR has all active replicas, and the first
// of them leads, unless a broker is evicted. There must be at least one active replica.
func newPartition(img *metadata.Image, topic protocol.UUID, id int32, replicas []protocol.NodeID, r rules) record.Record {
	leader, isr := withoutEvicted(replicas, activeReplicas(img, replicas), r)
	dirs := make([]protocol.UUID, len(replicas))
	for i, replica := range replicas {
		dirs[i] = defaultDir(img, replica)
	}
	return &record.Partition{
		PartitionID: id,
		TopicID:     topic,
		Replicas:    replicas,
		ISR:         isr,
		Leader:      leader,
		Directories: dirs,
	}
}

func activeReplicas(img *metadata.Image, replicas []protocol.NodeID) []protocol.NodeID {
	ids := make([]protocol.NodeID, 0, len(replicas))
	for _, id := range replicas {
		if clusterstate.IsActive(img, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// defaultDir returns the log directory of a new replica. If the broker has only one directory, the
// replica is assigned to it. A broker with several directories chooses one itself, and reports its
// choice to the controller (KIP-858).
func defaultDir(img *metadata.Image, id protocol.NodeID) protocol.UUID {
	b, ok := img.Broker(id)
	switch {
	case !ok || len(b.LogDirs) == 0 || !img.Level().HasDirectories():
		return protocol.MigratingDir
	case len(b.LogDirs) == 1:
		return b.LogDirs[0]
	default:
		return protocol.UnassignedDir
	}
}

// createdTopic returns the response for a created topic, with every effective config and its source
// (KIP-525).
func createdTopic(
	name string,
	id protocol.UUID,
	replicas [][]protocol.NodeID,
	settings []setting,
	inherited []kmsg.CreateTopicsResponseTopicConfig,
) kmsg.CreateTopicsResponseTopic {
	t := kmsg.NewCreateTopicsResponseTopic()
	t.Topic, t.TopicID = name, id
	t.NumPartitions, t.ReplicationFactor = int32(len(replicas)), int16(len(replicas[0]))
	t.Configs = inherited
	if len(settings) > 0 {
		t.Configs = slices.Clone(inherited)
	}
	for _, s := range settings {
		if i := slices.IndexFunc(t.Configs, func(c kmsg.CreateTopicsResponseTopicConfig) bool { return c.Name == s.name }); i >= 0 {
			t.Configs[i].Value, t.Configs[i].Source = &s.value, int8(config.FromTopic)
		} else if key, known := config.TopicKey(s.name); known && key.Internal {
			t.Configs = append(t.Configs, kmsg.CreateTopicsResponseTopicConfig{
				Name:   s.name,
				Value:  &s.value,
				Source: int8(config.FromTopic),
			})
		}
	}
	return t
}

// inheritedConfigs returns the configs of a topic without overrides, sorted by name. The topics of
// one response share them.
func inheritedConfigs(img *metadata.Image, env Env) []kmsg.CreateTopicsResponseTopicConfig {
	layers := topicLayers(img, env, nil)
	keys := config.TopicKeys()
	configs := make([]kmsg.CreateTopicsResponseTopicConfig, 0, len(keys))
	for _, key := range keys {
		set := key.Resolve(layers)
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		c.Name, c.Source, c.IsSensitive = key.Name, int8(set.Source), key.Sensitive()
		if !set.Null && !c.IsSensitive {
			c.Value = &set.Value
		}
		configs = append(configs, c)
	}
	return configs
}
