package decide

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/cluster/staticconfig"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// evict evicts the broker id=N, which then stays evicted. With fence, it is silent.
func (c *cluster) evict(t *testing.T, d *datadriven.TestData) {
	var id protocol.NodeID
	d.ScanArgs(t, "id", (*int32)(&id))
	c.env.Evictions = func() liveness.Evictions { return liveness.Evictions{Evicted: []protocol.NodeID{id}} }
	e := Evict(c.img, id, "evicted", d.HasArg("fence"), c.env)
	c.apply(e.Records)
	fmt.Fprintf(&c.out, "kept in %d, fenced %t\n", e.Kept, e.Fenced)
	c.more(e.More)
}

// No default is stored, as without eligible leader replicas, and the controller's file has none either.
func TestWhenAnEvictionLeavesASingleCopy(t *testing.T) {
	for _, tt := range []struct {
		minISROfBrokers string
		following       []protocol.NodeID
		wantKept        int
	}{{"1", nil, 0}, {"2", nil, 1}, {"1", []protocol.NodeID{2}, 1}} {
		features := staticconfig.Features(map[string]string{minISRKey: tt.minISROfBrokers})
		id, replicas := protocol.UUID{1}, []protocol.NodeID{1, 2}
		delta := imagetest.Delta(t, metadata.Empty(),
			&record.RegisterBroker{BrokerID: 1, Features: features}, &record.RegisterBroker{BrokerID: 2, Features: features},
			&record.Topic{Name: "t", TopicID: id}, &record.Partition{TopicID: id, Replicas: replicas, ISR: replicas, Leader: 1},
		)
		env := Env{Evictions: func() liveness.Evictions { return liveness.Evictions{Following: tt.following} }}
		if e := Evict(delta.Apply(3, 1, 0), 2, "test", false, env); e.Kept != tt.wantKept || len(e.Records) != 1-tt.wantKept {
			t.Errorf("%+v: got %+v", tt, e)
		}
	}
}

// imageWith returns an image with three active brokers, eligible leader replicas, and the partition t-0.
func imageWith(t *testing.T, isr, elr []protocol.NodeID) *metadata.Image {
	id := protocol.UUID{1}
	delta := imagetest.Delta(t, metadata.Empty(),
		&record.FeatureLevel{Name: "eligible.leader.replicas.version", Level: 1},
		&record.RegisterBroker{BrokerID: 1}, &record.RegisterBroker{BrokerID: 2}, &record.RegisterBroker{BrokerID: 3},
		&record.Topic{Name: "t", TopicID: id},
		&record.Partition{TopicID: id, Replicas: []protocol.NodeID{1, 2, 3}, ISR: isr, ELR: elr, Leader: 1, PartitionEpoch: 7},
	)
	return delta.Apply(6, 1, 0)
}

func TestEvictedLeaderHandsOverOnlyToAReplicaWithItsAcknowledgedRecords(t *testing.T) {
	type ids = []protocol.NodeID
	behind := func(epoch protocol.PartitionEpoch, behind ...protocol.NodeID) liveness.Backlogs {
		return liveness.Backlogs{Partitions: []liveness.Backlog{{Topic: "t", PartitionEpoch: epoch, Behind: behind}}}
	}
	const stays = "1 stays"
	for name, tt := range map[string]struct {
		isAlone, isReachable, isSilent bool
		backlogs                       liveness.Backlogs
		want                           string
	}{
		"no in-sync follower is behind":            {want: "2 [2 3] []"},
		"the first follower is behind":             {backlogs: behind(7, 2), want: "3 [2 3] []"},
		"both followers are behind":                {backlogs: behind(7, 2, 3), want: stays},
		"both are behind a silent leader":          {backlogs: behind(7, 2, 3), isSilent: true, want: stays},
		"both are behind in an omitted partition":  {backlogs: liveness.Backlogs{BehindInOthers: ids{2, 3}}, want: stays},
		"no eligible replica is behind":            {isAlone: true, backlogs: behind(7), want: "2 [2] [1 3]"},
		"the first eligible replica is behind":     {isAlone: true, backlogs: behind(7, 2), want: "3 [3] [1 2]"},
		"both eligible replicas are behind":        {isAlone: true, backlogs: behind(7, 2, 3), want: stays},
		"the description is of an earlier ISR":     {isAlone: true, backlogs: behind(6), want: stays},
		"the leader describes nothing":             {isAlone: true, want: stays},
		"the followers can catch up with a leader": {isAlone: true, isReachable: true, backlogs: behind(7), want: stays},
	} {
		img, evictions := imageWith(t, ids{1, 2, 3}, nil), liveness.Evictions{Evicted: ids{1}, Unreachable: ids{1}}
		if tt.isAlone {
			img = imageWith(t, ids{1}, ids{2, 3})
		}
		if tt.isReachable {
			evictions.Unreachable = nil
		}
		e := Evict(img, 1, "test", tt.isSilent, Env{
			Static:    config.FromMap(map[string]string{minISRKey: "2"}),
			Evictions: func() liveness.Evictions { return evictions },
			Backlogs:  func(protocol.NodeID) liveness.Backlogs { return tt.backlogs },
		})
		got := fmt.Sprint(e.Kept, " stays")
		if len(e.Records) > 0 {
			change := e.Records[0].(*record.PartitionChange)
			got = fmt.Sprint(change.Leader, change.ISR, change.ELR)
		}
		if got != tt.want {
			t.Errorf("%s: the leader, ISR and ELR are %s, want %s", name, got, tt.want)
		}
	}
}

func TestPreferredElectionWaitsForAReplicaThatIsBehind(t *testing.T) {
	p := &metadata.Partition{Leader: 2, Replicas: []protocol.NodeID{1, 2}, ISR: []protocol.NodeID{1, 2}}
	for behind, wantLeader := range map[protocol.NodeID]protocol.NodeID{1: 2, 3: 1} {
		want := targetOf(p)
		want.preferred = true
		r := rules{
			mayLead: func(protocol.NodeID, protocol.UUID) bool { return true },
			backlogs: func(protocol.NodeID) liveness.Backlogs {
				return liveness.Backlogs{BehindInOthers: []protocol.NodeID{behind}}
			},
		}
		if got := electClean(p, want, nil, r); got != wantLeader {
			t.Errorf("broker %d is elected while broker %d is behind", got, behind)
		}
	}
}
