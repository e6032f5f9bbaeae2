package decide

import (
	"testing"

	"github.com/klamm/klamm/internal/cluster/staticconfig"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// No default is stored, as without eligible leader replicas, and the controller's file has none either.
func TestWhenAnEvictionLeavesASingleCopy(t *testing.T) {
	for _, tt := range []struct {
		minISROfBrokers string
		following       []protocol.NodeID
		wantKept        int
	}{{"1", nil, 0}, {"2", nil, 1}, {"1", []protocol.NodeID{2}, 1}} {
		features := staticconfig.Features(map[string]string{minISRKey: tt.minISROfBrokers})
		id, replicas := protocol.UUID{1}, []protocol.NodeID{1, 2}
		delta := metadata.NewDelta(metadata.Empty())
		for _, rec := range []record.Record{
			&record.RegisterBroker{BrokerID: 1, Features: features}, &record.RegisterBroker{BrokerID: 2, Features: features},
			&record.Topic{Name: "t", TopicID: id}, &record.Partition{TopicID: id, Replicas: replicas, ISR: replicas, Leader: 1},
		} {
			if err := delta.Replay(rec); err != nil {
				t.Fatal(err)
			}
		}
		env := Env{Evictions: func() liveness.Evictions { return liveness.Evictions{Following: tt.following} }}
		if e := Evict(delta.Apply(3, 1, 0), 2, "test", false, env); e.Kept != tt.wantKept || len(e.Records) != 1-tt.wantKept {
			t.Errorf("%+v: got %+v", tt, e)
		}
	}
}
