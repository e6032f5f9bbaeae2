package decide

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Heartbeats wait while the controller visits all partitions.
func TestElectingAllAllocatesNothingPerPartition(t *testing.T) {
	const partitions = 1000
	id, replicas := protocol.UUID{1}, []protocol.NodeID{1}
	records := []record.Record{&record.Topic{Name: "wide", TopicID: id}}
	for i := range int32(partitions) {
		records = append(records, &record.Partition{TopicID: id, PartitionID: i, Replicas: replicas, ISR: replicas, Leader: 1})
	}
	img := imagetest.Delta(t, metadata.Empty(), records...).Apply(partitions, 1, 0)
	count := testing.AllocsPerRun(1, func() {
		records, resp, err := ElectLeaders(img, &kmsg.ElectLeadersRequest{}, Env{})
		if err != nil || len(records) > 0 || len(resp.Topics[0].Partitions) > 0 {
			t.Errorf("got %d records, %+v, %v", len(records), resp, err)
		}
	})
	if count > partitions/10 {
		t.Errorf("%.0f allocations for %d partitions that need no election", count, partitions)
	}
}
