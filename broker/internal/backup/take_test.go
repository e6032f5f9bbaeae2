package backup_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
)

// wantAtomic fails the test if a point has flaws.
func wantAtomic(t *testing.T, p *point.Point) {
	t.Helper()
	if !p.ID.Atomic || len(p.Flaws) > 0 {
		t.Errorf("the point is not atomic: %+v", p.Flaws)
	}
}

// wantFlaw fails the test unless a point has one flaw, whose reason contains a text.
func wantFlaw(t *testing.T, p *point.Point, text string) {
	t.Helper()
	if p.ID.Atomic || len(p.Flaws) != 1 || !strings.Contains(p.Flaws[0].Reason, text) {
		t.Errorf("the point %v has the flaws %+v, want one with %q", p.ID, p.Flaws, text)
	}
}

func TestAPointHoldsTheRecordsOfAllLeadersAndTheMetadata(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		first, second := c.Start(1), c.Start(2)
		orders, payments := c.CreateTopic("orders", "retention.ms=12345678", first, second), c.CreateTopic("payments", "", second, first)
		empty := c.CreateTopic("empty", "", second)
		orders.Write("a b,c")
		payments.Write("x")
		c.Configure(buckettest.BackupOn)

		p := c.NextPoint()
		wantAtomic(t, p)
		orders.ExpectIn(p, "0:a 1:b 2:c")
		payments.ExpectIn(p, "0:x")
		empty.ExpectIn(p, "")
		img, err := c.Stored().Image(t.Context(), p)
		c.Must(err)
		if value, _ := img.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: "orders"}, "retention.ms"); value != "12345678" {
			t.Errorf("the point's metadata has retention.ms=%s", value)
		}
		for _, b := range []*buckettest.Broker{first, second} {
			if s := b.Backup.Status(); s.Newest.ID != p.ID || s.Coordinator != 1 || s.Failure.Err != nil {
				t.Errorf("broker %d reports %+v, want the point %v of broker 1", b.ID, s, p.ID)
			}
		}
	})
}

func TestAPointEndsAtTheHighWatermark(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		leader, follower := c.Start(1), c.Start(2)
		topic := c.CreateTopic("t", "", leader, follower)
		topic.Write("a b")
		follower.Stop()
		topic.WriteUncommitted("c")
		c.Configure(buckettest.BackupOn)
		topic.ExpectIn(c.NextPoint(), "0:a 1:b")
	})
}

func TestPointsFollowTheIntervalAndUploadNothingWhileIdle(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.CreateTopic("t", "", c.Start(1)).Write("a")
		c.Configure(buckettest.BackupOn)
		first := c.NextPoint()
		objects := dataKeys(c)
		second := c.NextPoint()
		if second.ID.PreviousMs != first.ID.TimeMs || second.ID.Time().Sub(first.ID.Time()).Round(time.Second) != 10*time.Second {
			t.Errorf("the point %v does not follow %v after the interval", second.ID, first.ID)
		}
		if keys := dataKeys(c); !slices.Equal(keys, objects) {
			t.Errorf("the bucket has the data objects %v, want only the earlier %v", keys, objects)
		}

		c.Configure("klamm.backup.interval.ms=0")
		c.Pass(time.Minute)
		if newest := c.Points()[0].ID; newest != second.ID {
			t.Errorf("the point %v was taken with the backup off", newest)
		}
	})
}

// dataKeys lists the backup's data objects.
func dataKeys(c *buckettest.Cluster) []string { return c.Keys(c.Stored().DataKey(""), "") }

func TestAPointListsTheTransactionsWhoseMarkersAreOnTheirWay(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		coordinator := c.Start(1)
		topic := c.CreateTopic("t", "", c.Start(2))
		committed, aborted, open := coordinator.Begin("committed", topic), coordinator.Begin("aborted", topic), coordinator.Begin("open", topic)
		for _, x := range []*buckettest.Transaction{committed, aborted, open} {
			topic.Producer(x.ProducerID).Write("a")
		}
		committed.End(true)
		aborted.End(false)
		c.Configure(buckettest.BackupOn)
		p := c.NextPoint()
		wantAtomic(t, p)
		if !slices.Equal(p.Committing, []int64{committed.ProducerID}) {
			t.Errorf("the point lists the producers %v, want only %d", p.Committing, committed.ProducerID)
		}
	})
}

func TestThePauseOfTransactionsFollowsTheRoundTripUpToItsLimit(t *testing.T) {
	for roundTrip, atomic := range map[time.Duration]bool{100 * time.Millisecond: true, 900 * time.Millisecond: false} {
		buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
			c.RoundTrip = roundTrip
			c.Start(1)
			far := c.Start(2)
			topic := c.CreateTopic("t", "", far)
			far.Begin("app", topic).End(true)
			c.Configure(buckettest.BackupOn)
			for len(c.Points()) == 0 {
				far.Begin("app", topic).End(true)
				c.Pass(30 * time.Millisecond)
			}
			if got := c.Points()[0].ID.Atomic; got != atomic {
				t.Errorf("at a round trip of %v, the point is atomic: %t", roundTrip, got)
			}
		})
	}
}

func TestAnUnreachableLeaderMakesAPointPartial(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		first, second := c.Start(1), c.Start(2)
		near, far := c.CreateTopic("near", "", first), c.CreateTopic("far", "", second)
		far.Write("a")
		c.Configure(buckettest.BackupOn)
		atomic := c.NextPoint()

		second.Unreachable.Store(true)
		near.Write("x")
		far.Write("b")
		p := c.NextPoint()
		wantFlaw(t, p, "far-0: broker 2: ListOffsets to broker 2: connection refused")
		near.ExpectIn(p, "0:x")
		far.ExpectIn(p, "0:a")
		if !far.In(p).Behind || near.In(p).Behind || p.AtomicMs != atomic.ID.TimeMs {
			t.Errorf("got %+v, want far to be behind, and the time of the last atomic point", p)
		}

		second.Unreachable.Store(false)
		p = c.NextPoint()
		wantAtomic(t, p)
		far.ExpectIn(p, "0:a 1:b")
	})
}

func TestAnotherBrokerContinuesThePoints(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		first, second := c.Start(1), c.Start(2)
		topic := c.CreateTopic("t", "", first, second)
		topic.Write("a")
		c.Configure(buckettest.BackupOn)
		before := c.NextPoint()

		topic.Elect(second)
		topic.Write("b")
		first.Stop()
		p := c.NextPoint()
		wantAtomic(t, p)
		topic.ExpectIn(p, "0:a 1:b")
		if !slices.ContainsFunc(c.Points(), func(l point.Listed) bool { return l.Broker == 2 && l.PreviousMs == before.ID.TimeMs }) {
			t.Errorf("got the points %v, want one of broker 2 that follows %v", c.Points(), before.ID)
		}
	})
}

func TestAnOutageOfTheBucketIsReportedAndEnds(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", "", b)
		c.Configure(buckettest.BackupOn)
		before := c.NextPoint()

		c.Bucket.SetFaults(memstore.Faults{Down: true})
		topic.Write("a")
		c.Pass(time.Minute)
		c.WantError(b.Backup.Status().Failure.Err, "the store is down")
		if newest := b.Backup.Status().Newest.ID; newest != before.ID {
			t.Errorf("the broker reports the point %v, which is not in the bucket", newest)
		}

		c.Bucket.SetFaults(memstore.Faults{})
		topic.ExpectIn(c.NextPoint(), "0:a")
		c.Must(b.Backup.Status().Failure.Err)
	})
}

func TestAnExcludedTopicKeepsOnlyItsEndOffset(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		excluded, included := c.CreateTopic("cache", "", b), c.CreateTopic("cache2", "", b)
		excluded.Write("a b")
		included.Write("x")
		c.Configure(buckettest.BackupOn + " klamm.backup.exclude.topics=cache")
		p := c.NextPoint()
		wantAtomic(t, p)
		included.ExpectIn(p, "0:x")
		if got := excluded.In(p); got.Start != 2 || got.End != 2 || len(got.Extents) > 0 || !p.Topic(excluded.ID.String()).Excluded {
			t.Errorf("the point has %+v, want an excluded topic that is empty at offset 2", got)
		}
	})
}

func TestTheFirstPointWaitsForABrokerThatIsCheckingTheBucket(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.Start(1)
		slow := c.Start(2)
		c.CreateTopic("orders", "", slow).Write("a")
		slow.Bucket.SetHook(func(ctx context.Context, r memstore.Request) error {
			if r.Op == memstore.Get {
				wait.Sleep(ctx, time.Second)
			}
			return ctx.Err()
		})
		c.Configure(buckettest.BackupOn)
		wantAtomic(t, c.NextPoint())
		if points := c.Points(); !points[len(points)-1].Atomic {
			t.Errorf("the first of the points %v is not atomic", points)
		}
	})
}
