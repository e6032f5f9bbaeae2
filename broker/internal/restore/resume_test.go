package restore_test

import (
	"context"
	"strings"
	"testing"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
)

// large is a value of which two fill an append.
var large = strings.Repeat("x", 600<<10)

// interruption describes a load with gaps whose leader is replaced after its first append.
type interruption struct {
	configs string
	// The first leader cannot read the object stalled, and so has the log end offset leo.
	stalled string
	leo     int64
	// lost are the objects that the bucket then loses.
	lost []string
	// offloaded is the offset below which the second leader has its records only in remote storage.
	offloaded  int64
	gaps, want string
}

func (i interruption) check(source *buckettest.Cluster, topic *buckettest.Topic, p *point.Point) {
	source.T.Helper()
	source.Bucket.Client("target").SetHook(func(_ context.Context, r memstore.Request) error {
		if r.Key == i.stalled {
			return memstore.ErrInjected
		}
		return nil
	})
	c := newTarget(source)
	first, second := c.Start(1), c.Start(2)
	restored := beginSalvage(c, topic, p, i.configs, first, second)
	c.Await("the first append on the follower", func() bool { return restored.LogOn(second).LEO() == i.leo })
	if i.offloaded > 0 {
		restored.AwaitOffloaded(i.offloaded, second)
	}
	source.Lose(i.lost...)
	restored.Elect(second, first)
	c.Pass(0)
	source.Bucket.Client("target").SetHook(nil)

	c.Await("the load", func() bool { return restored.Load().Loaded })
	expectGaps(source, restored.Load().Gaps, i.gaps)
	got, err := restored.Open().Read()
	if got = strings.ReplaceAll(got, large, "large"); err != nil || got != i.want {
		source.T.Errorf("got %.100q and %v, want %q", got, err, i.want)
	}
}

// extentKey returns the key of the object that has an offset.
func extentKey(c *buckettest.Cluster, topic *buckettest.Topic, p *point.Point, offset int64) string {
	extents, err := c.Stored().Expand(c.T.Context(), point.Above(topic.In(p).Extents, offset)[0], offset)
	c.Must(err)
	return c.Stored().DataKey(extents[0].Object)
}

// borrow restores a topic into its own cluster, and returns a point in which the copy has borrowed segments.
func borrow(c *buckettest.Cluster, topic *buckettest.Topic, p *point.Point, configs string, b *buckettest.Broker) (*buckettest.Topic, *point.Point) {
	c.Bucket.SetHook(func(_ context.Context, r memstore.Request) error {
		if r.Op == memstore.Put && strings.HasSuffix(r.Key, ".log") {
			return memstore.ErrInjected
		}
		return nil
	})
	return c.BeginRestore(topic, p, "copy", configs, b).Open(), lastPoint(c)
}

func TestAResumedLoadAbortsABorrowedTransactionWhoseMarkerIsLost(t *testing.T) {
	buckettest.Run(t, func(_ *testing.T, source *buckettest.Cluster) {
		source.ObjectBytes = 100 // each batch gets its own object
		const configs = buckettest.Tiered + " segment.bytes=1500000"
		b := source.Start(1)
		topic := source.CreateTopic("t", configs, b)
		aborted := topic.Producer(1)
		aborted.Write("x")
		topic.Write(large + " " + large)
		source.Must(topic.LogOn(b).Roll())
		aborted.Abort()
		aborted.Write("b")
		aborted.Commit()
		topic.AwaitOffloaded(3, b)
		topic, p := borrow(source, topic, lastPoint(source), configs, b)
		interruption{
			stalled: extentKey(source, topic, p, 4), leo: 3, lost: []string{extentKey(source, topic, p, 3)},
			gaps: "3-3[]", want: "1:large 2:large 4:b",
		}.check(source, topic, p)
	})
}

func TestAResumedLoadKeepsWhatItHasOfALostSegment(t *testing.T) {
	for name, borrowed := range map[string]bool{"own segment": false, "borrowed segment": true} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(_ *testing.T, source *buckettest.Cluster) {
				b := source.Start(1)
				const configs = buckettest.Tiered + " segment.bytes=1500000"
				topic := source.CreateTopic("t", configs, b)
				aborted := topic.Producer(1)
				aborted.Write("x")
				topic.Write(large + " " + large + " a")
				aborted.Abort()
				topic.Write(large + " " + large)
				aborted.Write("b")
				aborted.Commit()
				topic.AwaitOffloaded(5, b)
				p, lost := lastPoint(source), source.Keys(topic.Folder().Prefix, ".log")[:1]
				if borrowed {
					topic, p = borrow(source, topic, p, configs, b)
				}
				interruption{
					stalled: extentKey(source, topic, p, 5), leo: 3, lost: lost,
					gaps: "3-4[]", want: "1:large 2:large 5:large 6:large 7:b",
				}.check(source, topic, p)
			})
		})
	}
}

func TestAResumedLoadReadsWhatItHasOffloaded(t *testing.T) {
	buckettest.Run(t, func(_ *testing.T, source *buckettest.Cluster) {
		b := source.Start(1)
		topic := source.CreateTopic("t", buckettest.Tiered+" segment.bytes=1500000", b)
		topic.Write(large + large[:300<<10] + " " + large + " " + large + " a " + large + " b")
		topic.AwaitOffloaded(4, b)
		p, segments := lastPoint(source), source.Keys(topic.Folder().Prefix, ".log")
		source.Lose(segments[0])
		interruption{
			configs: buckettest.Tiered, stalled: extentKey(source, topic, p, 4), leo: 3, lost: segments[1:], offloaded: 2,
			gaps: "0-0[] 3-3[]", want: "1:large 2:large 4:large 5:b",
		}.check(source, topic, p)
	})
}

func TestAResumedLoadRefusesAGapWhoseObjectHasComeBack(t *testing.T) {
	// The gap consists of an empty batch, or of the marker of the open transaction.
	for name, inTransaction := range map[string]bool{"empty batch": false, "marker": true} {
		t.Run(name, func(t *testing.T) {
			buckettest.Run(t, func(t *testing.T, source *buckettest.Cluster) {
				source.ObjectBytes = 100 // each batch gets its own object
				topic := source.CreateTopic("t", "", source.Start(1))
				if inTransaction {
					topic.Producer(1).Write("a")
				} else {
					topic.Write("a")
				}
				topic.Write("b c")
				p := lastPoint(source)
				key := extentKey(source, topic, p, 1)
				source.Bucket.Client("target").SetHook(func(_ context.Context, r memstore.Request) error {
					if r.Key == key {
						return objectstore.ErrNotFound
					}
					return nil
				})
				c := newTarget(source)
				first, second := c.Start(1), c.Start(2)
				restored := beginSalvage(c, topic, p, "", first, second)
				c.Await("the load", func() bool { return restored.Load().Loaded })

				source.Bucket.Client("target").SetHook(nil)
				restored.Elect(second, first)
				c.Await("the resumed load", func() bool { return restored.Load().Loaded || restored.Load().Failure.Err != nil })
				if load := restored.Load(); load.Loaded || !strings.Contains(load.Failure.Err.Error(), "has records again at offset 1 ") {
					t.Errorf("got Loaded %v and the failure %v, want one that names the offset of the gap", load.Loaded, load.Failure.Err)
				}
			})
		})
	}
}

func TestAResumedLoadListsOnlyTheGapsOfItsLog(t *testing.T) {
	buckettest.Run(t, func(_ *testing.T, source *buckettest.Cluster) {
		source.ObjectBytes = 100 // each batch gets its own object
		topic := source.CreateTopic("t", "", source.Start(1))
		other, aborted := topic.Producer(1), topic.Producer(2)
		p := loseExtent(source, topic, func() {
			other.Write("y")
			aborted.Write("x")
		}, aborted.Abort, func() {
			topic.Write(large + " " + large)
			other.Write("b")
			aborted.Write("c")
			other.Commit()
			aborted.Commit()
		})
		// The gap has had no room for the second marker, so the last commit must still become an abort.
		interruption{
			stalled: extentKey(source, topic, p, 5), leo: 5, lost: []string{extentKey(source, topic, p, 1), extentKey(source, topic, p, 3)},
			gaps: "2-2[{1 0 0} {2 1 6}]", want: "3:large 4:large 5:b",
		}.check(source, topic, p)
	})
}
