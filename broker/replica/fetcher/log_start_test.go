package fetcher

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/storage"
)

func TestIdlePartitionComparesItsStartWhenTieringEnds(t *testing.T) {
	config := storage.DefaultLogConfig()
	config.Tiered, config.SegmentBytes = true, 100
	runWith(t, 1, config, func(w *world) {
		for offset := int64(0); offset < 4; offset += 2 {
			w.fetch(t)
			w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) {
				p.RecordBatches, p.HighWatermark = records(t, offset, 2), offset+2
			})
		}
		w.fetch(t)
		p, _ := w.manager.Partition(topicID, 0)
		if err := p.TierState().Log.Offload(2, 3); err != nil {
			t.Fatal(err)
		}

		w.config.Tiered = false
		w.replay(t, &record.Config{ResourceType: int8(metadata.ResourceTopic), ResourceName: "t", Name: "remote.storage.enable", Value: new("false")})
		w.responses <- response(9)
		next := <-w.requests
		if req, ok := next.(*kmsg.ListOffsetsRequest); !ok || req.Topics[0].Partitions[0].Timestamp != replica.EarliestLocal {
			t.Fatalf("the next request is %+v, want a ListOffsets for the leader's local log start offset", next)
		}
	})
}
