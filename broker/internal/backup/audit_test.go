package backup_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
)

const auditInterval = 10 * time.Second

var harms = map[string]func(c *buckettest.Cluster, key string, data []byte){
	"missing": func(c *buckettest.Cluster, key string, _ []byte) { c.Lose(key) },
	"short": func(c *buckettest.Cluster, key string, data []byte) {
		c.Must(c.Stored().Store.Put(c.T.Context(), key, objectstore.Bytes(data[:10])))
	},
	"changed":  func(c *buckettest.Cluster, key string, data []byte) { c.Bucket.Corrupt(key, int64(len(data)/2)) },
	"archived": func(c *buckettest.Cluster, key string, _ []byte) { c.Bucket.Archive(key) },
}

func TestTheAuditReportsWhatOnlyOlderPointsNeedUntilItIsRestored(t *testing.T) {
	for name, harm := range harms {
		for _, kind := range []string{"batches", "metadata", "segment", "manifest", "point"} {
			if name == "missing" && kind == "point" {
				continue // that is a loss
			}
			t.Run(name+" "+kind, func(t *testing.T) {
				buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
					c.AuditInterval, c.DeleteDelay = auditInterval, time.Hour
					b := c.Start(1)
					topic := c.CreateTopic("t", buckettest.Tiered, b)
					topic.Write("a b c")
					topic.AwaitOffloaded(2, b)
					c.Configure(buckettest.BackupOn)
					last := c.NextPoint()
					key := map[string]string{
						"batches":  c.Stored().DataKey(topic.In(last).Extents[0].Object),
						"metadata": c.Stored().DataKey(last.Metadata.Object),
						"segment":  topic.Folder().Prefix + topic.Manifest().Segments[1].LogName(),
						"manifest": topic.Folder().Prefix + topic.In(last).Manifest.ManifestName(),
						"point":    c.Stored().Key(last.ID),
					}[kind]
					topic.Delete()
					c.NextPoint()
					data, err := remote.Download(t.Context(), c.Stored().Store, key, 0, objectstore.ToEnd)
					c.Must(err)
					harm(c, key, data)
					c.Pass(2 * auditInterval)
					d := b.Backup.Status().Damage
					if c.WantError(d.Err, key); d.Objects != 1 || d.NewestMs != last.ID.TimeMs {
						t.Errorf("got %+v, want one object of the points up to %d", d, last.ID.TimeMs)
					}

					c.Must(c.Stored().Store.Put(t.Context(), key, objectstore.Bytes(data)))
					c.Await("the end of the report", func() bool { return b.Backup.Status().Damage.Objects == 0 })
				})
			})
		}
	}
}

func TestDamageToAHeldPointIsReportedUntilThePointIsGone(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.AuditInterval = auditInterval
		b, topic := withBackup(c)
		held := c.NextPoint()
		c.Configure("klamm.backup.exclude.topics=t")
		c.NextPoint()
		c.Bucket.Corrupt(c.Stored().DataKey(topic.In(held).Extents[0].Object), 70)
		c.Pass(3 * delay)
		if d := b.Backup.Status().Damage; d.Objects != 1 || d.Topic != "t" || d.NewestMs != held.ID.TimeMs {
			t.Fatalf("got %+v, want an object of t in the points up to %d", d, held.ID.TimeMs)
		}
		c.Must(c.Bucket.Put(t.Context(), c.Stored().ReleasedKey(held.ID.TimeMs), objectstore.Bytes(nil)))
		c.Await("the end of the report", func() bool { return b.Backup.Status().Damage.Objects == 0 })
		if c.Keys(c.Stored().Key(held.ID), "") != nil {
			t.Error("the report has ended before the point")
		}
	})
}

func TestPointsWithASegmentThatWasUploadedAgainAreReportedUntilTheyExpire(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.AuditInterval = auditInterval
		b := c.Start(1)
		topic := c.CreateTopic("t", buckettest.Tiered+" local.retention.bytes=1000000", b)
		topic.Write("a b c")
		c.Await("the uploads", func() bool { return topic.Manifest().End == 2 })
		c.Configure(buckettest.BackupOn)
		c.NextPoint()
		key := topic.Folder().Prefix + topic.Manifest().Segments[0].LogName()
		c.Bucket.Corrupt(key, 20)
		c.Await("the report", func() bool { return b.Backup.Status().Damage.Objects > 0 })
		c.WantError(b.Backup.Status().Damage.Err, key)
		topic.ExpectIn(c.NextPoint(), "0:a 1:b 2:c")
		c.Await("the end of the report", func() bool { return b.Backup.Status().Damage.Objects == 0 })
	})
}

// Each read of the audit waits until its object has been deleted.
func TestWhatExpiresDuringTheAuditIsNoDamage(t *testing.T) {
	for _, part := range []string{"/backup/data/", ".log"} {
		buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
			c.AuditInterval = auditInterval
			b := c.Start(1)
			topic := c.CreateTopic("t", buckettest.Tiered, b)
			topic.Write("a b c")
			topic.AwaitOffloaded(2, b)
			c.Configure(buckettest.BackupOn)
			object := string(topic.In(c.NextPoint()).Extents[0].Object)
			topic.Delete()
			c.NextPoint()
			var overtaken atomic.Bool
			b.Bucket.SetHook(func(ctx context.Context, r memstore.Request) error {
				if r.Op != memstore.Get || !strings.Contains(r.Key, part) || part != ".log" && !strings.HasSuffix(r.Key, object) {
					return nil
				}
				for c.Keys(r.Key, "") != nil && wait.Sleep(ctx, time.Second) {
				}
				overtaken.Store(true)
				return nil
			})
			for end := time.Now().Add(3 * time.Hour); !overtaken.Load(); c.Pass(10 * time.Second) {
				if time.Now().After(end) {
					t.Fatalf("no object with %s was deleted during its audit", part)
				}
			}
			for range 20 {
				if d := b.Backup.Status().Damage; d.Objects > 0 {
					t.Fatalf("got %+v", d)
				}
				c.Pass(time.Second)
			}
		})
	}
}

func TestAPassReadsEachObjectOfAllPointsOnce(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.AuditInterval, c.DeleteDelay = time.Hour, time.Hour
		b, topic := withBackup(c)
		deleted := c.CreateTopic("deleted", "", b)
		for range 5 {
			topic.Write("c")
			deleted.Write("d")
			c.NextPoint()
		}
		deleted.Delete()
		c.NextPoint()
		b.Stop()
		keys := c.Keys(c.Stored().DataKey(point.Object("")), "")
		var mu sync.Mutex
		reads := make(map[string]int)
		b.Bucket.SetHook(func(_ context.Context, r memstore.Request) error {
			mu.Lock()
			defer mu.Unlock()
			if r.Op == memstore.Get {
				reads[r.Key]++
			}
			return nil
		})
		b.Start()
		c.Pass(time.Minute)
		mu.Lock()
		defer mu.Unlock()
		for _, key := range keys {
			if reads[key] != 1 {
				t.Errorf("%s was read %d times", key, reads[key])
			}
		}
	})
}
