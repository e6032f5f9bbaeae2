package restore_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/backups"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// state is metadata that a test changes with records.
type state struct {
	t     *testing.T
	image *metadata.Image
}

func newState(t *testing.T) state {
	s := state{t, metadata.Empty()}
	s.apply(&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(feature.Latest)})
	return s
}

func (s *state) apply(records ...record.Record) {
	s.image = imagetest.After(s.t, s.image, records...)
}

// configure sets KEY=VALUE pairs.
func (s *state) configure(kind int8, name string, configs ...string) {
	for _, pair := range configs {
		key, value, _ := strings.Cut(pair, "=")
		s.apply(&record.Config{ResourceType: kind, ResourceName: name, Name: key, Value: &value})
	}
}

// createTopic creates a topic with three replicas.
func (s *state) createTopic(name string, partitions int32, configs ...string) protocol.UUID {
	id, replicas := protocol.NewUUID(), []protocol.NodeID{1, 2, 3}
	s.apply(&record.Topic{Name: name, TopicID: id})
	for index := range partitions {
		s.apply(&record.Partition{TopicID: id, PartitionID: index, Replicas: replicas, ISR: replicas, Leader: 1})
	}
	s.configure(metadata.ResourceTopic, name, configs...)
	return id
}

// source is a lost cluster that writes its own recovery points. The bucket is a directory, because a
// restore opens it by its URL.
type source struct {
	state
	bucket config.Remote
	backup point.Backup
	// partitions has partition 0 of each topic. The other partitions are empty.
	partitions map[string]point.Partition
	objects    int64
	last       point.ID
}

func newSource(t *testing.T) *source {
	s := &source{state: newState(t), bucket: config.Remote{URL: "file://" + t.TempDir()}, partitions: make(map[string]point.Partition)}
	cluster, err := backups.BucketOf(&config.Config{Remote: s.bucket}).Open()
	must(t, err)
	s.backup.Cluster, s.backup.ID = cluster, protocol.NewUUID()
	return s
}

func (s *source) newObject() point.Object {
	s.objects++
	return point.NewObject(time.Now().UnixMilli(), 1, s.objects)
}

// write adds a batch to partition 0 of a topic, and returns the key of its object.
func (s *source) write(topic string, records ...batch.Record) string {
	p := s.partitions[topic]
	builder := batch.NewBuilder(batch.Options{BaseOffset: p.End})
	for _, r := range records {
		r.Timestamp = time.Now().UnixMilli()
		builder.Append(r)
	}
	b, err := builder.Build()
	must(s.t, err)
	e := point.Extent{Range: point.Range{Object: s.newObject()}, Base: p.End, End: b.NextOffset()}
	e.Extend(b)
	must(s.t, s.backup.Store.Put(s.t.Context(), s.backup.DataKey(e.Object), objectstore.Bytes(b)))
	p.End, p.Extents = e.End, append(slices.Clip(p.Extents), e)
	s.partitions[topic] = p
	return s.backup.DataKey(e.Object)
}

func (s *source) produce(topic string, records int) string {
	return s.write(topic, make([]batch.Record, records)...)
}

// writeInternal writes to a coordinator's topic, which it creates at first.
func (s *source) writeInternal(topic string, key, value []byte) {
	if _, exists := s.image.Topic(topic); !exists {
		s.createTopic(topic, 1)
	}
	s.write(topic, batch.Record{Key: key, Value: value})
}

// commit stores a consumer group's offset in partition 0 of a topic.
func (s *source) commit(group, topic string, offset int64) {
	s.writeInternal(protocol.OffsetsTopic, (&kmsg.OffsetCommitKey{Version: 1, Group: group, Topic: topic}).AppendTo(nil),
		(&kmsg.OffsetCommitValue{Version: 3, Offset: offset, LeaderEpoch: 9}).AppendTo(nil))
}

// share stores a ShareSnapshot (KIP-932) with a share group's start offset in partition 0 of a topic.
func (s *source) share(group, topic string, offset int64) {
	t, _ := s.image.Topic(topic)
	key := kbin.AppendInt32(kbin.AppendUuid(kbin.AppendString(kbin.AppendInt16(nil, 0), group), t.ID), 0)
	const before, after = 14, 16 // the version, the epochs and the counters, and then the timestamps
	value := slices.Concat(kbin.AppendInt64(make([]byte, before), offset), make([]byte, after))
	s.writeInternal(protocol.ShareGroupStateTopic, key, append(kbin.AppendCompactArrayLen(value, 0), 0))
}

// point writes a recovery point a minute after the last. It is atomic unless it has flaws.
func (s *source) point(flaws ...point.Flaw) point.ID {
	time.Sleep(time.Minute)
	p := &point.Point{ID: point.ID{TimeMs: time.Now().UnixMilli(), PreviousMs: s.last.TimeMs, Atomic: len(flaws) == 0}, ClusterID: "lost", Flaws: flaws}
	for t := range s.image.Topics() {
		partitions := make([]point.Partition, t.NumPartitions())
		partitions[0] = s.partitions[t.Name]
		p.Topics = append(p.Topics, point.Topic{ID: t.ID.String(), Name: t.Name, Partitions: partitions})
	}
	slices.SortFunc(p.Topics, func(a, b point.Topic) int { return strings.Compare(a.ID, b.ID) })
	var err error
	p.Metadata, err = s.backup.WriteMetadata(s.t.Context(), s.newObject(), s.image)
	must(s.t, err)
	must(s.t, s.backup.Write(s.t.Context(), p))
	s.last = p.ID
	return p.ID
}
