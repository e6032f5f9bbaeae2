package fetch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
)

// A fetch without the registered broker epoch gets Kafka's response, but does not count as
// replication. So it neither commits records nor lets them be deleted.
func TestFetchCountsOnlyWithTheRegisteredEpoch(t *testing.T) {
	const (
		counts  = "NONE [] hw=3 lso=0 start=0"
		ignored = "NONE [] hw=0 lso=0 start=0"
	)
	for _, tc := range []struct {
		name    string
		level   string // of metadata.version
		version int16
		epoch   int64
		fenced  bool
		want    string
		hw      int64
	}{
		{"by its broker", "4.4", 18, 5, false, counts, 3},
		{"by its broker, fenced", "4.4", 18, 5, true, counts, 3},
		{"without an epoch", "4.4", 18, -1, false, ignored, 0},
		{"in a version without epochs", "4.4", 14, 0, false, ignored, 0},
		{"in a cluster that has none yet", "3.4", 12, 0, false, counts, 3},
		{"in the first that has them", "3.5-IV1", 12, 0, false, ignored, 0},
		{"with an epoch that is not registered yet", "4.4", 18, 6, false, ignored, 0},
		{"from an earlier incarnation", "4.4", 18, 4, false, "NOT_LEADER_FOR_PARTITION [] hw=-1 lso=-1 start=-1", 0},
		{"from an earlier incarnation, fenced", "4.4", 18, 4, true, ignored, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newDataWorld(t)
			level, _ := feature.ParseRelease(tc.level)
			w.Apply(&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(level)},
				&record.RegisterBroker{BrokerID: 2, BrokerEpoch: 5, Fenced: tc.fenced})
			w.Topic("t", 1, 1, 1, 2)
			w.Append("t", 3)
			req := datatest.FetchRequest(tc.version, "t", 3)
			if req.Topics[0].Partitions[0].LogStartOffset = 0; tc.version < 15 {
				req.ReplicaID = 2
			} else {
				req.ReplicaState.ID, req.ReplicaState.Epoch = 2, tc.epoch
			}
			if got := describeFetched(w.fetchedPartition(req)); got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
			p := w.Partition(datatest.TopicID("t", 1))
			if hw, _ := p.HighWatermark(); hw != tc.hw {
				t.Errorf("the high watermark is %d, want %d", hw, tc.hw)
			}
			// The registered broker's fetches still count.
			w.call(w.replicaFetch("t", 3))
			if hw, _ := p.HighWatermark(); hw != 3 {
				t.Errorf("the registered broker's fetch is ignored: the high watermark is %d", hw)
			}
		})
	}
}

// A fetch of a broker whose registration has not arrived here ends early.
func TestFetchOfUnregisteredBrokerEndsEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.Topic("t", 1, 1, 1, 2)
		req := datatest.FollowerFetch("t")
		for epoch, want := range map[int64]time.Duration{1: 500 * time.Millisecond, 2: 20 * time.Millisecond, -1: 500 * time.Millisecond} {
			req.ReplicaState.Epoch = epoch
			if d := w.took(req); d != want {
				t.Errorf("in epoch %d it takes %v, want %v", epoch, d, want)
			}
		}
	})
}
