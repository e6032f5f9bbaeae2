package buckettest

import (
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// These are configs for CreateTopic. With SmallSegments, each short batch gets a segment of its own.
// With Tiered, a replica keeps only its active segment.
const (
	SmallSegments = "segment.bytes=120"
	Tiered        = SmallSegments + " remote.storage.enable=true local.retention.bytes=1"
)

// Topic is a topic with one partition.
type Topic struct {
	Name string
	ID   protocol.UUID

	c *Cluster
}

// CreateTopic creates a topic that the first of its replicas leads. Its configs are KEY=VALUE pairs,
// separated by spaces.
func (c *Cluster) CreateTopic(name, configs string, replicas ...*Broker) *Topic {
	return c.createTopic(name, configRecords(metadata.ResourceTopic, name, configs), replicas)
}

func (c *Cluster) createTopic(name string, configs []record.Record, replicas []*Broker) *Topic {
	t, ids := &Topic{Name: name, ID: protocol.NewUUID(), c: c}, idsOf(replicas)
	if slices.ContainsFunc(configs, func(r record.Record) bool { return r.(*record.Config).Name == "remote.storage.enable" }) {
		c.activateStore()
	}
	c.Apply(append([]record.Record{
		&record.Topic{Name: name, TopicID: t.ID},
		&record.Partition{TopicID: t.ID, Replicas: ids, ISR: ids, Leader: ids[0]},
	}, configs...)...)
	return t
}

func idsOf(brokers []*Broker) (ids []protocol.NodeID) {
	for _, b := range brokers {
		ids = append(ids, b.ID)
	}
	return ids
}

func configRecords(kind int8, name, configs string) (records []record.Record) {
	for pair := range strings.FieldsSeq(configs) {
		key, value, _ := strings.Cut(pair, "=")
		records = append(records, &record.Config{ResourceType: kind, ResourceName: name, Name: key, Value: &value})
	}
	return records
}

// Configure sets dynamic configs of all brokers. Only those of the backup have an effect.
func (c *Cluster) Configure(configs string) {
	c.Apply(configRecords(metadata.ResourceBroker, "", configs)...)
}

// Configure sets configs of the topic.
func (t *Topic) Configure(configs string) {
	t.c.Apply(configRecords(metadata.ResourceTopic, t.Name, configs)...)
}

// topicConfig resolves the configs that matter to the bucket.
func topicConfig(img *metadata.Image, topic string) replica.TopicConfig {
	own := img.ConfigsOf(metadata.Resource{Type: metadata.ResourceTopic, Name: topic})
	v := config.ResolveTopic(config.Layers{Topic: own})
	cfg := datatest.TopicConfig()
	cfg.Compacted, cfg.Deletes, cfg.UncleanElections, cfg.Remote = v.Compact, v.Delete, v.UncleanLeaderElectionEnable, v.Remote
	cfg.Log.Tiered, cfg.Log.KeepRemote = v.Remote.Enabled, !v.Remote.DeleteOnDisable
	if text, set := own("segment.bytes"); set { // ResolveTopic ignores a size below 1 MiB
		size, _ := strconv.Atoi(text)
		cfg.Log.SegmentBytes = int32(size)
	}
	cfg.Log.RetentionMs, cfg.Log.RetentionBytes = -1, -1
	cfg.Restoring = img.Origin(topic).State == metadata.RestoreLoading
	if v.Delete && !cfg.Restoring {
		cfg.Log.RetentionMs, cfg.Log.RetentionBytes = v.RetentionMs, v.RetentionBytes
	}
	if v.Compact && !cfg.Restoring {
		cfg.Log.Compaction = storage.CompactionConfig{Enabled: true, DeleteRetentionMs: v.DeleteRetentionMs, MaxLagMs: v.MaxCompactionLagMs}
	}
	return cfg
}

// Delete deletes the topic.
func (t *Topic) Delete() { t.c.Apply(&record.RemoveTopic{TopicID: t.ID}) }

// Elect begins a leader epoch with an ISR whose first member leads. The election is unclean if that
// broker was not in the ISR.
func (t *Topic) Elect(isr ...*Broker) {
	change := record.NewPartitionChange(t.ID, 0)
	change.Leader, change.ISR, change.LeaderRecovery = isr[0].ID, idsOf(isr), 0
	if slices.Contains(t.assignment().ISR, change.Leader) {
		t.c.Apply(change)
		return
	}
	recovered := record.NewPartitionChange(t.ID, 0)
	change.LeaderRecovery, recovered.LeaderRecovery = 1, 0
	t.c.Apply(change, recovered)
}

func (t *Topic) assignment() *metadata.Partition {
	p, _ := t.c.Image().Partition(protocol.TopicPartition{Topic: t.Name})
	return p
}

// On returns a broker's replica.
func (t *Topic) On(b *Broker) *replica.Partition {
	t.c.T.Helper()
	p, ok := b.Replicas.Partition(t.ID, 0)
	if !ok {
		t.c.T.Fatalf("broker %d has no replica of %s", b.ID, t.Name)
	}
	return p
}

// LogOn returns a broker's log.
func (t *Topic) LogOn(b *Broker) *storage.Log { return t.On(b).TierState().Log }

// Leader returns the leader's replica.
func (t *Topic) Leader() *replica.Partition { return t.On(t.leadingBroker()) }

func (t *Topic) leadingBroker() *Broker {
	t.c.T.Helper()
	b := t.c.broker(t.assignment().Leader)
	if b == nil {
		t.c.T.Fatalf("the leader of %s is not running", t.Name)
	}
	return b
}
