package backup_test

import (
	"context"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
)

// smallObjects is an object size at which each batch of the tests is too large to share an object.
const smallObjects = 128

// sequence returns batches for Topic.Write with the values 0 to n-1, and the result of reading them.
func sequence(n int) (batches, records string) {
	for i := range n {
		batches, records = batches+fmt.Sprint(" ", i), records+fmt.Sprintf(" %d:%[1]d", i)
	}
	return batches, records[1:]
}

func TestARoundUploadsOnlyTheNewRecords(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.ObjectBytes = 1 << 10
		topic := c.CreateTopic("t", "", c.Start(1))
		topic.Write("a b")
		c.Configure(buckettest.BackupOn)
		first := c.NextPoint()
		topic.Write("c")
		second := c.NextPoint()
		extents := topic.In(second).Extents
		if len(extents) != 2 || !reflect.DeepEqual(extents[0], topic.In(first).Extents[0]) || extents[1].Base != 2 {
			t.Errorf("the second point has %+v, want the extent of the first and one from offset 2", extents)
		}
		topic.ExpectIn(first, "0:a 1:b")
		topic.ExpectIn(second, "0:a 1:b 2:c")
	})
}

func TestSlowPartitionsShareAnObjectAndAreMerged(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		one, other := c.CreateTopic("one", "", b), c.CreateTopic("other", "", b)
		c.Configure(buckettest.BackupOn)
		var p *point.Point
		for _, value := range []string{"a", "b", "c"} {
			one.Write(value)
			other.Write(value + value)
			p = c.NextPoint()
		}
		if x, y := one.In(p).Extents, other.In(p).Extents; len(x) != 1 || len(y) != 1 || x[0].Object != y[0].Object {
			t.Errorf("the partitions have %+v and %+v, want one extent each in the same object", x, y)
		}
		one.ExpectIn(p, "0:a 1:b 2:c")
		other.ExpectIn(p, "0:aa 1:bb 2:cc")
	})
}

func TestManyExtentsAreListedInPages(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.ObjectBytes = smallObjects
		topic := c.CreateTopic("t", buckettest.SmallSegments, c.Start(1))
		batches, records := sequence(70)
		topic.Write(batches)
		c.Configure(buckettest.BackupOn)
		p := c.NextPoint()
		if extents := topic.In(p).Extents; len(extents) != 7 || !extents[0].IsPage() {
			t.Errorf("the point has %d extents, want a page of 64 and six more", len(extents))
		}
		topic.ExpectIn(p, records)
	})
}

func TestAFailedUploadKeepsTheProgressBeforeIt(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.ObjectBytes = smallObjects
		b := c.Start(1)
		topic := c.CreateTopic("t", buckettest.SmallSegments, b)
		c.Configure(buckettest.BackupOn)
		c.NextPoint()

		var first string // the uploads of a round do not overlap here
		b.Bucket.SetHook(func(_ context.Context, r memstore.Request) error {
			if r.Op != memstore.Put || !strings.HasPrefix(r.Key, c.Stored().DataKey("")) {
				return nil
			}
			if first != "" {
				return memstore.ErrInjected
			}
			first = r.Key
			return nil
		})
		topic.Write("a b c")
		p := c.NextPoint()
		wantFlaw(t, p, memstore.ErrInjected.Error())
		topic.ExpectIn(p, "0:a")

		b.Bucket.SetHook(nil)
		c.Await("an atomic point", func() bool { return c.Points()[0].Atomic })
		p = c.NextPoint()
		topic.ExpectIn(p, "0:a 1:b 2:c")
		if key := c.Stored().DataKey(topic.In(p).Extents[0].Object); key != first {
			t.Errorf("the first record is in %s, want it to stay in %s", key, first)
		}
	})
}

func TestAPointUsesTheSegmentsOfATieredTopic(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", buckettest.Tiered, b)
		topic.Write("a b c")
		topic.AwaitOffloaded(2, b)
		c.Configure(buckettest.BackupOn)
		p := c.NextPoint()
		if got := topic.In(p); got.Manifest == nil || *got.Manifest != topic.Manifest().ID || got.From != 2 || len(got.Extents) != 1 || got.Extents[0].Base != 2 {
			t.Errorf("the point has %+v, want the manifest and an extent from offset 2", got)
		}
		topic.ExpectIn(p, "0:a 1:b 2:c")
	})
}

func TestAPointBeginsAtTheLogStartOffset(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		topic := c.CreateTopic("t", "", c.Start(1))
		topic.Write("a b,c d")
		c.Configure(buckettest.BackupOn)
		before := c.NextPoint()
		_, err := topic.Leader().DeleteRecords(2)
		c.Must(err)
		topic.ExpectIn(c.NextPoint(), "2:c 3:d")
		topic.ExpectIn(before, "0:a 1:b 2:c 3:d")
	})
}

func TestMissingFirstSegmentsAreHeldAndCopiedAgainWhenTheyReturn(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", "", b)
		topic.Write("a b")
		c.Must(topic.LogOn(b).Roll())
		topic.Write("c")
		c.Configure(buckettest.BackupOn)
		before := c.NextPoint()
		first := filepath.Join(topic.LogOn(b).Path(), segment.FileName(0, segment.LogSuffix))
		restartWithRename := func(from, to string) {
			b.Stop()
			c.Must(b.FS.Rename(from, to))
			b.Start()
			topic.Elect(b)
			c.Pass(3 * buckettest.DeleteDelay)
		}

		restartWithRename(first, first+".away")
		p := c.NextPoint()
		topic.ExpectIn(p, "2:c")
		if len(p.Holds) != 1 {
			t.Errorf("the holds are %+v, want one", p.Holds)
		}
		topic.ExpectIn(before, "0:a 1:b 2:c")

		restartWithRename(first+".away", first)
		topic.ExpectIn(c.NextPoint(), "0:a 1:b 2:c")
	})
}

// loseRecords returns a topic whose unclean leader has replaced "b c" with "x", and a point from before that.
func loseRecords(c *buckettest.Cluster, configs string) (*buckettest.Topic, *point.Point) {
	first, second := c.Start(1), c.Start(2)
	topic := c.CreateTopic("t", configs, first, second)
	topic.Write("a")
	second.Stop()
	topic.Elect(first)
	topic.Write("b c")
	c.Configure(buckettest.BackupOn)
	before := c.NextPoint()
	first.Stop()
	second.Start()
	topic.Elect(second)
	topic.Write("x")
	return topic, before
}

func TestAPointFollowsAnUncleanLeaderAndHoldsTheLostRecords(t *testing.T) {
	for configs, held := range map[string]bool{"": true, "unclean.leader.election.enable=true": false} {
		buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
			topic, before := loseRecords(c, configs)
			c.Pass(3 * buckettest.DeleteDelay)
			p := c.NextPoint()
			topic.ExpectIn(p, "0:a 1:x")
			kept := slices.ContainsFunc(c.Points(), func(l point.Listed) bool { return l.ID == before.ID })
			if kept != held || (len(p.Holds) > 0) != held {
				t.Fatalf("with the configs %q, the earlier point is kept: %t, and the holds are %+v", configs, kept, p.Holds)
			}
			if held {
				topic.ExpectIn(before, "0:a 1:b 2:c")
			}
		})
	}
}
