package restore_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol/batch"
)

// salvage restores a topic with gaps into a new cluster of two brokers. It also compares the gaps,
// as FIRST-LAST and the hidden transactions.
func salvage(source *buckettest.Cluster, topic *buckettest.Topic, p *point.Point, configs, wantGaps string) (*buckettest.Cluster, *buckettest.Topic) {
	source.T.Helper()
	gaps, err := source.Stored().Salvage(source.T.Context(), p.Topic(topic.ID.String()), 0, batch.Batch.CheckCRC)
	source.Must(err)
	expectGaps(source, gaps, wantGaps)
	c := newTarget(source)
	return c, beginSalvage(c, topic, p, configs, c.Start(1), c.Start(2)).Open()
}

func expectGaps(c *buckettest.Cluster, gaps []point.Gap, want string) {
	c.T.Helper()
	var got []string
	for _, g := range gaps {
		got = append(got, fmt.Sprintf("%d-%d%v", g.FirstOffset, g.LastOffset, g.Hidden))
	}
	if strings.Join(got, " ") != want {
		c.T.Errorf("got the gaps %s, want %s", got, want)
	}
}

// beginSalvage creates a topic whose origin allows gaps.
func beginSalvage(c *buckettest.Cluster, topic *buckettest.Topic, p *point.Point, configs string, leader, follower *buckettest.Broker) *buckettest.Topic {
	leader.Stop()
	restored := c.BeginRestore(topic, p, "t", configs, leader, follower)
	origin := c.Image().Origin("t")
	origin.Point = p.ID.OriginName(1)
	c.Apply(&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "t", Name: metadata.OriginConfig, Value: new(origin.String())})
	leader.Start()
	return restored
}

// loseExtent takes a point after each of three steps, and deletes the objects of the second.
func loseExtent(c *buckettest.Cluster, topic *buckettest.Topic, before, lost, after func()) *point.Point {
	c.Configure(buckettest.BackupOn)
	before()
	base := topic.In(c.NextPoint()).End
	lost()
	end := topic.In(c.NextPoint()).End
	after()
	p := lastPoint(c)
	for _, listed := range topic.In(p).Extents {
		extents, err := c.Stored().Expand(c.T.Context(), listed, 0)
		c.Must(err)
		for _, e := range extents {
			if e.Base >= base && e.End <= end {
				c.Lose(c.Stored().DataKey(e.Object))
			}
		}
	}
	return p
}

func TestALostMarkerNeverShowsAbortedRecords(t *testing.T) {
	for name, test := range map[string]struct {
		lost       string // the batches that follow the lost marker
		goesOn     bool
		gaps, want string
	}{
		"room for all markers": {"z z", true, "3-5[{1 1 1} {2 2 2}]", "0:a 6:b 7:c 10:d"},
		"room for one marker":  {"", true, "3-3[{1 1 1} {2 2 5}]", "0:a 4:b 8:d"},
		"at the end":           {"", false, "3-3[{1 1 1} {2 2 2}]", "0:a 5:d"},
	} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(_ *testing.T, source *buckettest.Cluster) {
				source.ObjectBytes = 100 // each batch gets its own object
				topic := source.CreateTopic("t", "", source.Start(1))
				other, aborted := topic.Producer(1), topic.Producer(2)
				p := loseExtent(source, topic, func() {
					topic.Write("a")
					other.Write("y")
					aborted.Write("x")
				}, func() {
					aborted.Abort()
					topic.Write(test.lost)
				}, func() {
					if test.goesOn {
						other.Write("b")
						aborted.Write("c")
						other.Commit()
						aborted.Commit()
					}
				})
				c, restored := salvage(source, topic, p, "", test.gaps)
				restored.Write("d")
				restored.Expect(test.want)
				_, restored = restoreInto(c, restored, "")
				restored.Expect(test.want)
			})
		})
	}
}

func TestATieredTopicComesBackWithoutItsLostSegments(t *testing.T) {
	for _, configs := range []string{"", buckettest.Tiered} {
		buckettest.Run(t, func(t *testing.T, source *buckettest.Cluster) {
			b := source.Start(1)
			topic := source.CreateTopic("t", buckettest.Tiered, b)
			committed, aborted := topic.Producer(1), topic.Producer(2)
			topic.Write("lost")
			committed.Write("a")
			aborted.Write("x")
			committed.Commit()
			aborted.Abort()
			aborted.Write("b")
			aborted.Commit()
			topic.Write("c")
			topic.AwaitOffloaded(7, b)
			p, keys := lastPoint(source), source.Keys(topic.Folder().Prefix, ".log")
			source.Lose(keys[0], keys[3])
			source.Must(source.Stored().Store.Put(t.Context(), keys[4], objectstore.Bytes(make([]byte, 1000))))

			// The indexes of the intact segments have the outcomes.
			c, restored := salvage(source, topic, p, configs, "0-0[] 3-4[]")
			restored.Expect("1:a 5:b 7:c")
			c.Pass(buckettest.DeleteDelay)
			restored.Expect("1:a 5:b 7:c")
		})
	}
}

func TestOnlyTheDamagedBlockOfASegmentIsMissing(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, source *buckettest.Cluster) {
		b, large := source.Start(1), strings.Repeat("x", remote.BlockBytes)
		topic := source.CreateTopic("t", buckettest.Tiered+" segment.bytes=400000", b)
		topic.Write("a " + large + " b " + large)
		topic.AwaitOffloaded(3, b)
		p, key := lastPoint(source), source.Keys(topic.Folder().Prefix, ".log")[0]
		data, err := remote.Download(t.Context(), source.Stored().Store, key, 0, objectstore.ToEnd)
		source.Must(err)
		data[len(data)/2]++
		source.Must(source.Stored().Store.Put(t.Context(), key, objectstore.Bytes(data)))

		_, restored := salvage(source, topic, p, "", "1-1[]")
		got, err := restored.Read()
		if got = strings.ReplaceAll(got, large, "large"); err != nil || got != "0:a 2:b 3:large" {
			t.Errorf("got %.100q and %v, want all records but the damaged one", got, err)
		}
	})
}

func TestASegmentIsReadWithoutItsIndex(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, source *buckettest.Cluster) {
		b := source.Start(1)
		topic := source.CreateTopic("t", buckettest.Tiered+" segment.bytes=150", b)
		aborted := topic.Producer(1)
		aborted.Write("x")
		aborted.Abort()
		topic.Write("a b c d e")
		topic.AwaitOffloaded(6, b)
		p, key := lastPoint(source), source.Keys(topic.Folder().Prefix, ".log")[1]
		source.Lose(source.Keys(topic.Folder().Prefix, ".meta")...)
		data, err := remote.Download(t.Context(), source.Stored().Store, key, 0, objectstore.ToEnd)
		source.Must(err)
		data[len(data)-1]++
		source.Must(source.Stored().Store.Put(t.Context(), key, objectstore.Bytes(data)))

		_, restored := salvage(source, topic, p, "", "3-3[]")
		restored.Expect("2:a 4:c 5:d 6:e")
	})
}
