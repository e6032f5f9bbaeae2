package restore_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/metadata"
)

func TestARestoreEndsOnlyAfterItsTopicIsOpen(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		b := c.Start(1)
		topic := c.CreateTopic("t", "", b)
		topic.Write("a")
		restored := c.BeginRestore(topic, lastPoint(c), "copy", "", b)
		c.Pass(time.Minute)
		if state := restored.RestoreState(); state != metadata.RestoreLoading {
			t.Errorf("the restore is %s before the command has opened the topic", state)
		}
		restored.Open()
		c.Await("the end of the restore", func() bool { return restored.RestoreState() == metadata.RestoreDone })
		restored.Expect("0:a")
	})
}

func TestATieredRestoreEndsOnlyOnceItHasCopiedItsSegments(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, source *buckettest.Cluster) {
		b := source.Start(1)
		topic := source.CreateTopic("t", buckettest.Tiered, b)
		topic.Write("a b c")
		topic.AwaitOffloaded(2, b)
		p, c := lastPoint(source), newTarget(source)
		c.Bucket.SetHook(func(_ context.Context, r memstore.Request) error {
			if r.Op == memstore.Put && strings.HasSuffix(r.Key, ".log") {
				return memstore.ErrInjected
			}
			return nil
		})
		restored := c.BeginRestore(topic, p, "t", buckettest.Tiered, c.Start(1)).Open()
		restored.Expect("0:a 1:b 2:c")
		c.Pass(time.Minute)
		if m := restored.Manifest(); restored.RestoreState() != metadata.RestoreCopying || !slices.ContainsFunc(m.Segments, remote.Segment.IsBorrowed) {
			t.Fatalf("the restore is %s with the segments %+v, want it to be copying borrowed ones", restored.RestoreState(), m.Segments)
		}

		c.Bucket.SetHook(nil)
		c.Await("the end of the restore", func() bool { return restored.RestoreState() == metadata.RestoreDone })
		b.Stop()
		source.Lose(source.Keys("", "")...)
		c.Pass(time.Minute) // the broker forgets the records that it has downloaded
		restored.Expect("0:a 1:b 2:c")
	})
}

func TestWithTheBackupOnADoneRestoreSurvivesTheLossOfBothClusters(t *testing.T) {
	for _, configs := range []string{"", buckettest.Tiered} {
		buckettest.Run(t, func(t *testing.T, source *buckettest.Cluster) {
			topic := source.CreateTopic("t", configs, source.Start(1))
			topic.Write("a b c")
			source.Pass(3 * buckettest.Interval)
			p, c := lastPoint(source), newTarget(source)
			b := c.Start(1)
			c.Configure(buckettest.BackupOn)
			c.NextPoint()

			// The first point with the topic still lists the borrowed segments.
			var copying atomic.Bool
			c.Bucket.SetHook(func(_ context.Context, r memstore.Request) error {
				if r.Op == memstore.Put && strings.HasSuffix(r.Key, ".log") && !copying.Load() {
					return memstore.ErrInjected
				}
				return nil
			})
			restored := c.BeginRestore(topic, p, "t", configs, b).Open()
			if configs != "" {
				c.NextPoint()
			}
			copying.Store(true)
			c.Await("the end of the restore", func() bool { return restored.RestoreState() == metadata.RestoreDone })
			newest, err := c.Stored().Read(t.Context(), c.Points()[0].ID)
			c.Must(err)
			source.Lose(source.Keys("", "")...)
			restored.ExpectIn(newest, "0:a 1:b 2:c")
		})
	}
}
