package decide

import (
	"fmt"
	"testing"

	"github.com/klamm/klamm/config"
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

func TestOnlyAnUnreachableLeaderHandsOverToTheELR(t *testing.T) {
	id := protocol.UUID{1}
	delta := metadata.NewDelta(metadata.Empty())
	for _, rec := range []record.Record{
		&record.FeatureLevel{Name: "eligible.leader.replicas.version", Level: 1},
		&record.RegisterBroker{BrokerID: 1}, &record.RegisterBroker{BrokerID: 2}, &record.Topic{Name: "t", TopicID: id},
		&record.Partition{TopicID: id, Replicas: []protocol.NodeID{1, 2}, ISR: []protocol.NodeID{1}, ELR: []protocol.NodeID{2}, Leader: 1},
	} {
		if err := delta.Replay(rec); err != nil {
			t.Fatal(err)
		}
	}
	img, evictions := delta.Apply(5, 1, 0), liveness.Evictions{Evicted: []protocol.NodeID{1}}
	env := Env{Static: config.FromMap(map[string]string{minISRKey: "2"}), Evictions: func() liveness.Evictions { return evictions }}
	if e := Evict(img, 1, "a slow disk", false, env); e.Kept != 1 || len(e.Records) != 0 {
		t.Errorf("followers can still catch up with this leader, but got %+v", e)
	}
	evictions.Unreachable = evictions.Evicted
	e := Evict(img, 1, "unreachable", false, env)
	if len(e.Records) != 1 {
		t.Fatalf("got %+v", e)
	}
	change := e.Records[0].(*record.PartitionChange)
	if got := fmt.Sprint(change.Leader, change.ISR, change.ELR); got != "2 [2] [1]" {
		t.Errorf("the leader, ISR and ELR are %s", got)
	}
}
