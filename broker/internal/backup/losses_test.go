package backup_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
)

// withBackup starts a broker whose topic has the records a and b in a point.
func withBackup(c *buckettest.Cluster) (*buckettest.Broker, *buckettest.Topic) {
	b := c.Start(1)
	topic := c.CreateTopic("t", "", b)
	topic.Write("a b")
	c.Configure(buckettest.BackupOn)
	c.NextPoint()
	return b, topic
}

func awaitLoss(c *buckettest.Cluster, b *buckettest.Broker) point.Loss {
	c.T.Helper()
	c.Await("the report of a loss", func() bool { return len(b.Backup.Status().Newest.Losses) > 0 })
	return b.Backup.Status().Newest.Losses[0]
}

func TestADeletedBackupIsALossThatOutlastsARestart(t *testing.T) {
	for _, state := range []string{"running", "stopped"} {
		t.Run(state, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				c.DeleteDelay = time.Hour
				b, topic := withBackup(c)
				first := c.Points()[0]
				if state == "stopped" {
					b.Stop()
				}
				c.Lose(c.Keys(c.StoreID.String()+"/backup/", "")...)
				if state == "stopped" {
					b.Start()
				}
				loss := awaitLoss(c, b)
				if !loss.Covers(first.TimeMs) || loss.Released {
					t.Errorf("got %+v, want the loss of the point of %d", loss, first.TimeMs)
				}
				b.Stop()
				b.Start()
				p := c.NextPoint()
				topic.ExpectIn(p, "0:a 1:b")
				if len(p.Losses) != 1 || p.Losses[0] != loss {
					t.Errorf("after a restart the losses are %+v, want %+v", p.Losses, loss)
				}
			})
		})
	}
}

func TestAPointMissingFromTheMiddleIsALossUntilItWouldHaveExpired(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		c.DeleteDelay = 3 * time.Minute
		b, _ := withBackup(c)
		lost := c.NextPoint()
		c.NextPoint()
		c.Lose(c.Stored().Key(lost.ID))
		if loss := awaitLoss(c, b); loss.ToMs != lost.ID.TimeMs || loss.FromMs != lost.ID.PreviousMs+1 {
			t.Errorf("got %+v, want the loss of the point of %d", loss, lost.ID.TimeMs)
		}
		c.Must(c.Bucket.Put(t.Context(), c.Stored().ReleasedKey(lost.ID.TimeMs), objectstore.Bytes(nil)))
		if p := c.NextPoint(); len(p.Losses) != 1 || !p.Losses[0].Released {
			t.Errorf("after the release the losses are %+v", p.Losses)
		}
		c.Pass(2 * c.DeleteDelay)
		if p := c.NextPoint(); p.Losses != nil {
			t.Errorf("after the delay the losses are %+v", p.Losses)
		}
	})
}

func TestWhatAnEarlierReleaseHasExpiredIsNoLossUnderALongerDelay(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b, _ := withBackup(c)
		first := c.Points()[0]
		c.Pass(3 * delay)
		last := c.NextPoint()
		b.Stop()
		// Release cd980a53 writes no ExpiredMs, and OldestMs does not know of the collection that follows the point.
		last.ExpiredMs, last.OldestMs = 0, first.TimeMs
		c.Must(c.Stored().Write(t.Context(), last))
		c.DeleteDelay = time.Hour
		b.Start()
		c.NextPoint()
		if p := c.NextPoint(); p.Losses != nil {
			t.Errorf("got the losses %+v", p.Losses)
		}
	})
}

func TestAnUnmountedStoreGetsNoPointAndIsNoLoss(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		withBackup(c)
		saved := make(map[string][]byte)
		for _, key := range c.Keys("", "") {
			data, err := remote.Download(t.Context(), c.Stored().Store, key, 0, objectstore.ToEnd)
			c.Must(err)
			saved[key] = data
			c.Lose(key)
		}
		c.Pass(30 * time.Second)
		if keys := c.Keys("", ""); keys != nil {
			t.Errorf("the broker has written %q to a store without its marker", keys)
		}
		for key, data := range saved {
			c.Must(c.Stored().Store.Put(t.Context(), key, objectstore.Bytes(data)))
		}
		if p := c.NextPoint(); p.Losses != nil {
			t.Errorf("the store's return has left the losses %+v", p.Losses)
		}
	})
}

func TestADamagedObjectIsUploadedAgain(t *testing.T) {
	for name, test := range map[string]struct {
		auditInterval time.Duration
		harm          func(c *buckettest.Cluster, o point.Object)
	}{
		"the audit finds it": {time.Minute, func(c *buckettest.Cluster, o point.Object) { c.Bucket.Corrupt(c.Stored().DataKey(o), 70) }},
		"it is archived":     {0, func(c *buckettest.Cluster, o point.Object) { c.Bucket.Archive(c.Stored().DataKey(o)) }},
		"an operator names it": {0, func(c *buckettest.Cluster, o point.Object) {
			c.Bucket.Corrupt(c.Stored().DataKey(o), 70)
			c.Must(c.Bucket.Put(c.T.Context(), c.Stored().SuspectKey(o), objectstore.Bytes(nil)))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
				c.AuditInterval = test.auditInterval
				b, topic := withBackup(c)
				object := topic.In(c.NextPoint()).Extents[0].Object
				test.harm(c, object)
				c.Await("the report of the damage", func() bool { return b.Backup.Status().Collection.Err != nil })
				topic.ExpectIn(c.NextPoint(), "0:a 1:b")
				c.Await("the end of the report, and the deletion of the object", func() bool {
					return b.Backup.Status().Collection.Err == nil && c.Keys("", string(object)) == nil
				})
				if got := b.Backup.Status().LostObjects; got != 1 {
					t.Errorf("%d objects count as lost, want 1", got)
				}
			})
		})
	}
}

func TestAnIntactSuspectStays(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b, topic := withBackup(c)
		object := topic.In(c.NextPoint()).Extents[0].Object
		c.Must(c.Bucket.Put(t.Context(), c.Stored().SuspectKey(object), objectstore.Bytes(nil)))
		c.Await("the deletion of the mark", func() bool { return c.Keys(c.Stored().SuspectKey(object), "") == nil })
		if got := topic.In(c.NextPoint()).Extents[0].Object; got != object || b.Backup.Status().LostObjects != 0 {
			t.Errorf("the records have moved from %s to %s", object, got)
		}
	})
}

func TestTheLastPointWithAnExcludedTopicIsHeld(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b, topic := withBackup(c)
		c.CreateTopic("empty", "", b)
		last := c.NextPoint()
		c.Configure("klamm.backup.exclude.topics=.*")
		c.Pass(3 * delay)
		holds := c.NextPoint().Holds
		if len(holds) != 1 || !holds[0].Excluded || holds[0].Topic != "t" || holds[0].PointMs != last.ID.TimeMs {
			t.Fatalf("got the holds %+v, want one of t at %d", holds, last.ID.TimeMs)
		}
		topic.ExpectIn(last, "0:a 1:b")
	})
}

func TestPointsGetTheTimeOfMostBrokers(t *testing.T) {
	for _, test := range []struct {
		wrong int
		lead  time.Duration
	}{{0, 30 * time.Minute}, {0, -30 * time.Minute}, {1, 30 * time.Minute}, {2, -30 * time.Minute}} {
		buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
			first, _ := withBackup(c)
			wrong := []*buckettest.Broker{first, c.Start(2), c.Start(3)}[test.wrong]
			for _, lead := range []time.Duration{test.lead, 0} {
				wrong.ClockLead.Store(int64(lead))
				c.Pass(25 * time.Second)
				if newest := c.Points()[0]; newest.Written.Sub(newest.Time()).Abs() > time.Second || time.Since(newest.Time()) > 10*time.Second {
					t.Errorf("while the clock of broker %d is ahead by %v, the point of %v is written at %v", wrong.ID, lead, newest.Time(), newest.Written)
				}
			}
		})
	}
}

func TestACoordinatorWithTooLittleMemoryForTheNewestPointKeepsItsHolds(t *testing.T) {
	defer remote.SetMetadataLimit(0)
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b, topic := withBackup(c)
		c.NextPoint()
		var others []*buckettest.Topic
		for i := range 20 {
			others = append(others, c.CreateTopic(fmt.Sprint("other", i), "", b))
		}
		topic.Write("c")
		held := c.NextPoint()
		c.Configure("klamm.backup.exclude.topics=t")
		c.NextPoint()
		newest := c.Points()[0]
		b.Stop()

		for _, other := range others {
			other.Delete() // the next point would be small enough
		}
		remote.SetMetadataLimit(4 << 10)
		b.Start()
		c.Pass(3 * delay)
		c.WantError(b.Backup.Status().Failure.Err, "give the process more memory")
		if got := c.Points()[0]; got.ID != newest.ID {
			t.Errorf("the broker has gone on to the point %v", got.ID)
		}

		remote.SetMetadataLimit(0)
		if p := c.NextPoint(); !slices.ContainsFunc(p.Holds, func(h point.Hold) bool { return h.Excluded && h.PointMs == held.ID.TimeMs }) {
			t.Errorf("got the holds %+v, want one of the point of %d", p.Holds, held.ID.TimeMs)
		}
		topic.ExpectIn(held, "0:a 1:b 2:c")
	})
}
