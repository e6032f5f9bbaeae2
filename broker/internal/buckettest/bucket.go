package buckettest

import (
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/broker/internal/restore"
	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol/batch"
)

// BackupOn is the config for Cluster.Configure that takes a point every ten seconds.
const BackupOn = "klamm.backup.interval.ms=10000"

// Stored returns the cluster's part of the bucket. No fault applies to it, and no request is counted.
func (c *Cluster) Stored() point.Backup {
	return point.Backup{Cluster: remote.Cluster{Store: c.Bucket.Direct(), ID: c.StoreID, Source: c.Source}}
}

// Keys lists the objects that have a prefix and a suffix.
func (c *Cluster) Keys(prefix, suffix string) (keys []string) {
	objects, err := c.Stored().Store.List(c.T.Context(), objectstore.Query{Prefix: prefix})
	c.Must(err)
	for _, o := range objects {
		if strings.HasSuffix(o.Key, suffix) {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

// Lose deletes objects behind the brokers' backs.
func (c *Cluster) Lose(keys ...string) {
	c.Must(remote.DeleteAll(c.T.Context(), c.Stored().Store, keys))
}

// Folder returns the topic's folder in tiered storage.
func (t *Topic) Folder() remote.Partition { return t.c.Stored().Partition(t.ID, 0) }

// Manifest returns the newest manifest, or an empty one.
func (t *Topic) Manifest() *remote.Manifest {
	head, err := t.Folder().Load(t.c.T.Context(), nil)
	t.c.Must(err)
	if head.Manifest == nil {
		return new(remote.Manifest)
	}
	return head.Manifest
}

// AwaitOffloaded waits until the local records of brokers begin at an offset.
func (t *Topic) AwaitOffloaded(offset int64, brokers ...*Broker) {
	t.c.T.Helper()
	for _, b := range brokers {
		t.c.Await("the deletion of local segments", func() bool { return t.LogOn(b).LocalLogStartOffset() == offset })
	}
}

// StatusOn returns what a broker's tiered storage reports about the topic.
func (t *Topic) StatusOn(b *Broker) tier.PartitionStatus {
	for _, s := range b.Tier.Partitions() {
		if s.TopicID == t.ID {
			return s
		}
	}
	return tier.PartitionStatus{}
}

// Points lists the recovery points, the newest first.
func (c *Cluster) Points() []point.Listed {
	points, err := c.Stored().Points(c.T.Context())
	c.Must(err)
	return points
}

// NextPoint waits for a recovery point that is begun after the call, and returns it.
func (c *Cluster) NextPoint() *point.Point {
	c.T.Helper()
	now := time.Now()
	c.Await("a recovery point", func() bool {
		points := c.Points()
		return len(points) > 0 && points[0].Time().After(now)
	})
	p, err := c.Stored().Read(c.T.Context(), c.Points()[0].ID)
	c.Must(err)
	return p
}

// In returns the topic's partition in a point.
func (t *Topic) In(p *point.Point) point.Partition { return p.Partition(t.ID.String(), 0) }

// ExpectIn fails the test unless a point has these records of the topic. It includes those of aborted
// and open transactions.
func (t *Topic) ExpectIn(p *point.Point, want string) {
	t.c.T.Helper()
	topic := p.Topic(t.ID.String())
	if topic == nil {
		t.c.T.Fatalf("the point lacks the topic %s", t.Name)
	}
	var records []string
	err := t.c.Stored().Batches(t.c.T.Context(), topic, 0, 0, func(b batch.Batch) error {
		if !b.IsControl() {
			records = append(records, t.format(b, t.In(p).Start)...)
		}
		return nil
	})
	if got := strings.Join(records, " "); err != nil || got != want {
		t.c.T.Errorf("the point has %q of %s with the error %v, want %q", got, t.Name, err, want)
	}
}

// BeginRestore creates a topic that is loaded from a point of the source topic's cluster, as the first
// step of klamm backup restore does.
func (c *Cluster) BeginRestore(source *Topic, from *point.Point, name, configs string, replicas ...*Broker) *Topic {
	c.activateStore()
	origin := metadata.Origin{Store: source.c.StoreID, Topic: source.ID, Point: from.ID.String(), State: metadata.RestoreLoading}
	return c.createTopic(name, append(configRecords(metadata.ResourceTopic, name, configs), originRecord(name, origin)), replicas)
}

func originRecord(topic string, origin metadata.Origin) record.Record {
	origin.SinceMs = time.Now().UnixMilli()
	return &record.Config{ResourceType: metadata.ResourceTopic, ResourceName: topic, Name: metadata.OriginConfig, Value: new(origin.String())}
}

func (c *Cluster) advance(topic string, state metadata.RestoreState) {
	origin := c.Image().Origin(topic)
	origin.State = state
	c.Apply(originRecord(topic, origin))
}

// Load returns what the leader reports about the topic's restore.
func (t *Topic) Load() restore.PartitionStatus {
	all := t.leadingBroker().Restores.Partitions()
	if i := slices.IndexFunc(all, func(s restore.PartitionStatus) bool { return s.TopicID == t.ID }); i >= 0 {
		return all[i]
	}
	return restore.PartitionStatus{}
}

// Open waits until the topic is loaded, and opens it to clients, as the last step of klamm backup restore does.
func (t *Topic) Open() *Topic {
	t.c.T.Helper()
	t.c.Await("the load of "+t.Name, func() bool { return t.Load().Loaded })
	t.c.advance(t.Name, metadata.RestoreCopying)
	return t
}

// RestoreState returns how far the topic's restore has come.
func (t *Topic) RestoreState() metadata.RestoreState { return t.c.Image().Origin(t.Name).State }
