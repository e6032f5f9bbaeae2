package restore_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
)

// lastPoint takes a point of a cluster, and then turns its backup off, so that the point stays.
func lastPoint(source *buckettest.Cluster) *point.Point {
	source.Configure(buckettest.BackupOn)
	p := source.NextPoint()
	source.Configure("klamm.backup.interval.ms=0")
	return p
}

// newTarget returns a cluster with its own bucket, which has the source's as klamm.remote.source.url.
func newTarget(source *buckettest.Cluster) *buckettest.Cluster {
	c := buckettest.New(source.T)
	c.Source = source.Bucket.Client("target")
	return c
}

// layouts are the configs of a source topic and of the restored one.
var layouts = map[string][2]string{
	"local":           {"", ""},
	"tiered":          {buckettest.Tiered, buckettest.Tiered},
	"tiered to local": {buckettest.Tiered, ""},
	"local to tiered": {"", buckettest.Tiered},
}

// eachLayout runs a test for each of the layouts, with an empty source topic. Its function restore
// takes a point, and returns the open topic in a new cluster of two brokers.
func eachLayout(t *testing.T, test func(t *testing.T, topic *buckettest.Topic, restore func() *buckettest.Topic)) {
	for name, configs := range layouts {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, source *buckettest.Cluster) {
				topic := source.CreateTopic("t", configs[0], source.Start(1))
				test(t, topic, func() *buckettest.Topic {
					source.Pass(3 * buckettest.Interval) // the closed segments are uploaded
					p, c := lastPoint(source), newTarget(source)
					topic.Write("later")
					return c.BeginRestore(topic, p, "t", configs[1], c.Start(1), c.Start(2)).Open()
				})
			})
		})
	}
}

func TestRecordsComeBackAtTheirOffsets(t *testing.T) {
	eachLayout(t, func(_ *testing.T, topic *buckettest.Topic, restore func() *buckettest.Topic) {
		topic.Write("a k=b,c d")
		restored := restore()
		restored.Write("e")
		restored.Expect("0:a 1:k=b 2:c 3:d 4:e")
	})
}

func TestTransactionsKeepTheirOutcome(t *testing.T) {
	eachLayout(t, func(_ *testing.T, topic *buckettest.Topic, restore func() *buckettest.Topic) {
		committed, aborted, open := topic.Producer(1), topic.Producer(2), topic.Producer(3)
		committed.Write("a")
		aborted.Write("x")
		committed.Write("b")
		committed.Commit()
		aborted.Abort()
		open.Write("y")
		topic.Write("c")
		restored := restore()

		// The new cluster allocates the same IDs. The open transaction has got its abort marker at offset 7.
		reused := restored.Producer(3)
		reused.Write("d")
		reused.Commit()
		restored.Expect("0:a 2:b 6:c 8:d")
	})
}

func TestAnIdempotentProducerOfTheNewClusterIsNotTakenForADuplicate(t *testing.T) {
	eachLayout(t, func(_ *testing.T, topic *buckettest.Topic, restore func() *buckettest.Topic) {
		write := func(topic *buckettest.Topic, batches string) {
			producer := topic.Producer(1)
			producer.Transactional = false
			producer.Write(batches)
		}
		write(topic, "a b")
		restored := restore()
		write(restored, "c d")
		restored.Expect("0:a 1:b 2:c 3:d")
	})
}

func TestDeletedRecordsStayDeleted(t *testing.T) {
	for start, want := range map[int64]string{1: "1:b 2:c 3:d 4:e", 2: "2:c 3:d 4:e", 4: "4:e"} {
		eachLayout(t, func(t *testing.T, topic *buckettest.Topic, restore func() *buckettest.Topic) {
			topic.Write("a b,c d")
			if _, err := topic.Leader().DeleteRecords(start); err != nil {
				t.Fatal(err)
			}
			restored := restore()
			restored.Write("e")
			restored.Expect(want)
		})
	}
}

func TestATransactionIsWholeAlthoughAMarkerWasOnItsWay(t *testing.T) {
	for commit, want := range map[bool]string{true: "0:a", false: ""} {
		buckettest.Run(t, func(_ *testing.T, source *buckettest.Cluster) {
			coordinator := source.Start(1)
			marked, unmarked := source.CreateTopic("marked", "", coordinator), source.CreateTopic("unmarked", "", source.Start(2))
			x := coordinator.Begin("x", marked, unmarked)
			marked.Producer(x.ProducerID).Write("a")
			unmarked.Producer(x.ProducerID).Write("a")
			x.End(commit)
			marked.Expect(want)
			unmarked.Expect("")

			p, c := lastPoint(source), newTarget(source)
			b := c.Start(1)
			for _, topic := range []*buckettest.Topic{marked, unmarked} {
				restored := c.BeginRestore(topic, p, topic.Name, "", b).Open()
				restored.Write("b")
				restored.Expect(strings.TrimSpace(want + " 2:b"))
			}
		})
	}
}

func TestACompactedTopicKeepsItsGaps(t *testing.T) {
	buckettest.Run(t, func(_ *testing.T, source *buckettest.Cluster) {
		const compacted = buckettest.SmallSegments + " cleanup.policy=compact"
		topic := source.CreateTopic("t", compacted, source.Start(1))
		topic.Write("a=1 b=1 a=2 c=1 a=3 d=1")
		topic.Compact()
		p, c := lastPoint(source), newTarget(source)
		c.BeginRestore(topic, p, "t", compacted, c.Start(1), c.Start(2)).Open().Expect("1:b=1 3:c=1 4:a=3 5:d=1")
	})
}

func TestALoadingTopicRefusesClientsAndWaitsForItsISR(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, source *buckettest.Cluster) {
		topic := source.CreateTopic("t", "", source.Start(1))
		topic.Write("a b")
		p, c := lastPoint(source), newTarget(source)
		leader, follower := c.Start(1), c.Start(2)
		follower.Stop()
		restored := c.BeginRestore(topic, p, "t", "", leader, follower)
		c.Pass(time.Minute)
		if load := restored.Load(); load.LEO != 2 || load.Loaded {
			t.Errorf("the leader has the LEO %d and is loaded: %t; want all records, but no end", load.LEO, load.Loaded)
		}
		if _, err := restored.Read(); !errors.Is(err, protocol.ErrNotLeaderForPartition) {
			t.Errorf("a consumer gets %v, want NOT_LEADER_OR_FOLLOWER", err)
		}
		follower.Start()
		restored.Open().Expect("0:a 1:b")
	})
}

func TestANewLeaderContinuesALoad(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, source *buckettest.Cluster) {
		source.ObjectBytes = 1 << 20
		topic := source.CreateTopic("t", "", source.Start(1))
		large := strings.Repeat("x", 600<<10) // two of these fill an append
		topic.Write(large + " " + large + " " + large + " last")
		p, c := lastPoint(source), newTarget(source)
		extents := topic.In(p).Extents
		var firstReads atomic.Int32
		var stalled atomic.Bool
		stalled.Store(true)
		source.Bucket.Client("target").SetHook(func(_ context.Context, r memstore.Request) error {
			switch {
			case r.Key == source.Stored().DataKey(extents[0].Object):
				firstReads.Add(1)
			case r.Key == source.Stored().DataKey(extents[len(extents)-1].Object) && stalled.Load():
				return memstore.ErrInjected
			}
			return nil
		})

		first, second := c.Start(1), c.Start(2)
		restored := c.BeginRestore(topic, p, "t", "", first, second)
		c.Await("the first append on the follower", func() bool { return restored.LogOn(second).LEO() == 2 })
		restored.Elect(second, first)
		c.Pass(0)
		stalled.Store(false)
		got, err := restored.Open().Read()
		if got = strings.ReplaceAll(got, large, "large"); err != nil || got != "0:large 1:large 2:large 3:last" || firstReads.Load() != 1 {
			t.Errorf("got %.100q and %v after %d reads of the first object, want all records and one read", got, err, firstReads.Load())
		}
	})
}

func TestALoadReportsWhatKeepsItFromTheBackup(t *testing.T) {
	for want, harm := range map[string]func(source, c *buckettest.Cluster, key string){
		"check klamm.remote.source.url on broker 1": func(_, c *buckettest.Cluster, _ string) { c.Source = memstore.New() },
		"the object does not exist":                 func(source, _ *buckettest.Cluster, key string) { source.Lose(key) },
		"fail their CRC": func(source, _ *buckettest.Cluster, key string) {
			source.Must(source.Bucket.Put(source.T.Context(), key, objectstore.Bytes(make([]byte, 1000))))
		},
	} {
		buckettest.Run(t, func(t *testing.T, source *buckettest.Cluster) {
			topic := source.CreateTopic("t", "", source.Start(1))
			topic.Write("a b")
			p, c := lastPoint(source), newTarget(source)
			harm(source, c, source.Stored().DataKey(topic.In(p).Extents[0].Object))
			restored := c.BeginRestore(topic, p, "t", "", c.Start(1))
			c.Pass(5 * time.Second)
			load := restored.Load()
			c.WantError(load.Failure.Err, want)
			if load.Loaded || load.LEO != 0 {
				t.Errorf("the leader has the LEO %d and is loaded: %t; want no records", load.LEO, load.Loaded)
			}
		})
	}
}

func TestTheFirstCheckOfANewStoreIsNoFailure(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, source *buckettest.Cluster) {
		b := source.Start(1)
		topic := source.CreateTopic("t", buckettest.Tiered, b)
		topic.Write("a b")
		topic.AwaitOffloaded(1, b)
		p, c := lastPoint(source), newTarget(source)
		leader := c.Start(1)
		leader.Bucket.SetFaults(memstore.Faults{Delay: 500 * time.Millisecond})
		restored := c.BeginRestore(topic, p, "t", buckettest.Tiered, leader)
		c.Await("the load", func() bool {
			c.Must(restored.Load().Failure.Err)
			return restored.Load().Loaded
		})
	})
}
