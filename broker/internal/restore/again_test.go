package restore_test

import (
	"fmt"
	"testing"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/metadata"
)

// restoreInto restores a topic from a new point of its cluster, and waits until it needs that no more.
func restoreInto(source *buckettest.Cluster, topic *buckettest.Topic, configs string) (*buckettest.Cluster, *buckettest.Topic) {
	source.Pass(3 * buckettest.Interval) // the closed segments are uploaded
	p, c := lastPoint(source), newTarget(source)
	restored := c.BeginRestore(topic, p, "t", configs, c.Start(1)).Open()
	c.Await("the end of the restore", func() bool { return restored.RestoreState() == metadata.RestoreDone })
	return c, restored
}

func TestTransactionsStayWholeThroughRepeatedRestores(t *testing.T) {
	const restores = 3
	for order := range 1 << restores {
		for _, commit := range []bool{true, false} {
			t.Run(fmt.Sprintf("tiered %03b commit %t", order, commit), func(t *testing.T) {
				buckettest.Run(t, func(_ *testing.T, c *buckettest.Cluster) {
					topic, want := c.CreateTopic("t", buckettest.Tiered, c.Start(1)), "0:first"
					topic.Write("first")
					for i := range restores {
						// Each cluster has a producer 1, whose last marker is not uploaded. Its outcome alternates.
						offset, producer := topic.Leader().TierState().Log.LEO(), topic.Producer(1)
						if producer.Write("a b"); commit == (i%2 == 0) {
							producer.Commit()
							want += fmt.Sprintf(" %d:a %d:b", offset, offset+1)
						} else {
							producer.Abort()
						}
						c, topic = restoreInto(c, topic, []string{"", buckettest.Tiered}[order>>i&1])
						topic.Expect(want)
					}
				})
			})
		}
	}
}

func TestABorrowedTransactionWithoutAMarkerKeepsItsOutcome(t *testing.T) {
	for commit, want := range map[bool]string{true: "0:a 1:b 2:c", false: "2:c"} {
		buckettest.Run(t, func(_ *testing.T, source *buckettest.Cluster) {
			b := source.Start(1)
			topic := source.CreateTopic("t", buckettest.Tiered, b)
			producer := topic.Producer(1)
			if producer.Write("a b"); commit {
				producer.Commit()
			} else {
				producer.Abort()
			}
			topic.AwaitOffloaded(2, b)

			// This point was taken before the backup had reached the marker.
			p := lastPoint(source)
			partition := &p.Topic(topic.ID.String()).Partitions[0]
			partition.End, partition.Extents, partition.Behind = partition.From, nil, true
			source.Must(source.Stored().Write(source.T.Context(), p))
			c := newTarget(source)
			restored := c.BeginRestore(topic, p, "t", buckettest.Tiered, c.Start(1)).Open()
			reused := restored.Producer(1)
			reused.Write("c")
			reused.Commit()
			c.Await("the end of the restore", func() bool { return restored.RestoreState() == metadata.RestoreDone })
			_, restored = restoreInto(c, restored, "")
			restored.Expect(want)
		})
	}
}
