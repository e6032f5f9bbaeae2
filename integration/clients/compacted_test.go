//go:build integration

package clients

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// A compacted log has gaps, partial batches in the producer's codec, empty batches, and
// timestamps that count from a delete horizon.
func TestEachReadsACompactedTopic(t *testing.T) {
	n := harness.Start(t, "log.cleaner.backoff.ms=20")
	w := n.World()
	w.CreateOn("t", []int32{1})
	var want []record
	for i, codec := range []string{"none", "gzip", "none", "gzip"} {
		old := record{Key: "overwritten", Value: new(strings.Repeat("old", 100)), Header: "old"}
		kept := record{Topic: "t", Offset: int64(5*i + 3), Key: fmt.Sprint(i), Header: fmt.Sprint("h", i)}
		if i < 2 {
			kept.Value = new("kept")
		}
		// The last batch of each producer remains, without records.
		franz{}.produce(t, n.Address, "t", codec, []record{old})
		franz{}.produce(t, n.Address, "t", codec, []record{old})
		franz{}.produce(t, n.Address, "t", codec, []record{old, kept, old})
		want = append(want, kept)
	}
	want = append(want, record{Topic: "t", Offset: 20, Key: "overwritten", Value: new("new"), Header: "new"})
	franz{}.produce(t, n.Address, "t", "none", want[len(want)-1:])
	w.SetTopicConfigs("t", "cleanup.policy=compact", "max.compaction.lag.ms=1")
	w.Await("a pass", func() bool { return n.FirstDirtyOffset("t") == 21 })
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			got := c.client.read(t, n.Address, []string{"t"}, len(want))
			for i := range got {
				got[i].Topic = "t" // the console consumer does not print it
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}
