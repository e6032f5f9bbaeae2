package fetch

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// racks registers broker 1 in rack a, brokers 2 and 3 in rack b, and broker 5 in none. Broker 4 is
// in rack c, but clients cannot reach it.
func (w *dataWorld) racks() {
	w.T.Helper()
	for id, rack := range map[int32]string{1: "a", 2: "b", 3: "b", 4: "c", 5: ""} {
		r := &record.RegisterBroker{
			BrokerID: protocol.NodeID(id), BrokerEpoch: protocol.BrokerEpoch(10 + id),
			Endpoints: []record.Endpoint{{Name: "PLAINTEXT", Host: "host", Port: uint16(9000 + id)}},
		}
		if rack != "" {
			r.Rack = &rack
		}
		if id == 4 {
			r.Endpoints[0].Name = "INTERNAL"
		}
		w.Apply(r)
	}
}

// The choice matches Kafka's RackAwareReplicaSelector.
func TestNearest(t *testing.T) {
	w := newDataWorld(t)
	w.racks()
	now := time.Unix(1000, 0)
	follower := func(id protocol.NodeID, leo int64, ago time.Duration) replica.ReadReplica {
		return replica.ReadReplica{ID: id, LEO: leo, CaughtUp: now.Add(-ago)}
	}
	for _, tc := range []struct {
		name      string
		rack      string
		leader    protocol.NodeID
		followers []replica.ReadReplica
		want      protocol.NodeID
	}{
		{"the leader is near", "a", 1, []replica.ReadReplica{follower(2, 9, 0)}, -1},
		{"the leader is as near as others", "b", 3, []replica.ReadReplica{follower(2, 9, 0)}, -1},
		{"no replica is near", "z", 1, []replica.ReadReplica{follower(2, 9, 0)}, -1},
		{"the near one is unreachable", "c", 1, []replica.ReadReplica{follower(4, 9, 0), follower(5, 9, 0)}, -1},
		{"one is near", "b", 1, []replica.ReadReplica{follower(5, 10, 0), follower(2, 9, 0), follower(4, 11, 0)}, 2},
		{"the one that has more", "b", 1, []replica.ReadReplica{follower(2, 9, time.Hour), follower(3, 8, 0)}, 2},
		{"the one that was caught up more recently", "b", 1, []replica.ReadReplica{follower(2, 9, time.Second), follower(3, 9, time.Minute)}, 2},
		{"the one with the larger id", "b", 1, []replica.ReadReplica{follower(2, 9, 0), follower(3, 9, 0)}, 3},
	} {
		if got, _ := nearest(w.Image(), "PLAINTEXT", tc.rack, tc.leader, tc.followers); got != tc.want {
			t.Errorf("%s: %d, want %d", tc.name, got, tc.want)
		}
	}
}

// A consumer that sends its rack is redirected at once, without records, if the selector is on and
// its Fetch version supports that.
func TestPreferredReadReplica(t *testing.T) {
	w := newDataWorld(t)
	w.racks()
	w.Topic("t", 1, 1, 1, 2)
	w.Append("t", 3)
	w.call(w.replicaFetch("t", 3)) // broker 2 is caught up
	for _, tc := range []struct {
		name    string
		off     bool // the selector
		version int16
		change  func(*kmsg.FetchRequest, *kmsg.FetchRequestTopicPartition)
		want    string
		replica int32
	}{
		{name: "in its rack", version: 11, want: "NONE [] hw=3 lso=3 start=0", replica: 2},
		{name: "in its rack, by id", version: 18, want: "NONE [] hw=3 lso=3 start=0", replica: 2},
		{name: "without a selector", off: true, version: 18, want: "NONE [0] hw=3 lso=3 start=0", replica: -1},
		{name: "in a version without follower fetching", version: 10, want: "NONE [0] hw=3 lso=3 start=0", replica: -1},
		{
			name: "in the leader's rack", version: 18, want: "NONE [0] hw=3 lso=3 start=0", replica: -1,
			change: func(r *kmsg.FetchRequest, _ *kmsg.FetchRequestTopicPartition) { r.Rack = "a" },
		},
		{
			name: "at the end", version: 18, want: "NONE [] hw=3 lso=3 start=0", replica: 2,
			change: func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.FetchOffset = 3 },
		},
		{
			name: "beyond the end", version: 18, want: "OFFSET_OUT_OF_RANGE [] hw=-1 lso=-1 start=-1", replica: -1,
			change: func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.FetchOffset = 4 },
		},
		{
			name: "under a wrong epoch", version: 18, want: "UNKNOWN_LEADER_EPOCH [] hw=-1 lso=-1 start=-1", replica: -1,
			change: func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.CurrentLeaderEpoch = 9 },
		},
	} {
		w.fetch.cfg.RackAware = !tc.off
		req := datatest.FetchRequest(tc.version, "t", 0)
		req.Rack, req.MaxWaitMillis, req.MinBytes = "b", 60_000, 1
		if tc.change != nil {
			tc.change(req, &req.Topics[0].Partitions[0])
		}
		p := w.fetchedPartition(req)
		if got := describeFetched(p); got != tc.want || p.PreferredReadReplica != tc.replica {
			t.Errorf("%s: %s at %d, want %s at %d", tc.name, got, p.PreferredReadReplica, tc.want, tc.replica)
		}
	}
}

// An incremental response includes the preferred read replica, even if nothing else has changed.
func TestPreferredReadReplicaOfSession(t *testing.T) {
	w := newDataWorld(t)
	w.fetch.cfg.RackAware = true
	w.racks()
	w.Topic("t", 1, 1, 1, 2)
	w.Append("t", 3)
	w.call(w.replicaFetch("t", 3))
	req := datatest.FetchRequest(13, "t", 3)
	req.SessionEpoch, req.Rack = 0, "b"
	session := w.call(req).SessionID
	again := kmsg.NewPtrFetchRequest()
	again.Version, again.SessionID, again.SessionEpoch, again.Rack = 13, session, 1, "b"
	if p := w.fetchedPartition(again); p.PreferredReadReplica != 2 {
		t.Errorf("the second response names %d", p.PreferredReadReplica)
	}
}

// A follower serves consumers from v11 on, with or without the selector, but not older ones
// (regression B032).
func TestFetchAtFollower(t *testing.T) {
	w := newDataWorld(t)
	w.Topic("t", 1, 1, 1, 2)
	id := datatest.TopicID("t", 1)
	w.Append("t", 3)
	w.call(w.replicaFetch("t", 3))
	w.Lead(id, 2)
	for _, selector := range []bool{false, true} {
		w.fetch.cfg.RackAware = selector
		for version := int16(5); version <= 18; version++ {
			want := "NONE [0] hw=3 lso=3 start=0"
			if version < 11 {
				want = "NOT_LEADER_FOR_PARTITION [] hw=-1 lso=-1 start=-1"
			}
			req := datatest.FetchRequest(version, "t", 0)
			req.Rack = "b"
			p := w.fetchedPartition(req)
			if got := describeFetched(p); got != want {
				t.Errorf("version %d: %s, want %s", version, got, want)
			}
		}
	}
	old := datatest.FetchRequest(10, "t", 0)
	old.ReplicaID = -2
	if got := describeFetched(w.fetchedPartition(old)); got != "NONE [0] hw=3 lso=3 start=0" {
		t.Errorf("a debugger gets %s", got)
	}
}

// replicaFetch returns broker 2's fetch at an offset.
func (w *dataWorld) replicaFetch(topic string, offset int64) *kmsg.FetchRequest {
	req := datatest.FetchRequest(15, topic, offset)
	b, _ := w.Image().Broker(2)
	req.ReplicaState.ID, req.ReplicaState.Epoch = 2, int64(b.Epoch)
	req.Topics[0].Partitions[0].LogStartOffset = 0
	return req
}

func TestFollowerOutsideOfTheISRSendsConsumersToTheLeader(t *testing.T) {
	w := newDataWorld(t)
	w.fetch.cfg.RackAware = true
	w.racks()
	topic := w.Topic("t", 1, 1, 1, 2)
	w.Lead(topic, 2)
	req := datatest.FetchRequest(13, "t", 0)
	req.Rack = "a"
	if p := w.fetchedPartition(req); p.ErrorCode != 0 || p.PreferredReadReplica != -1 {
		t.Errorf("in the ISR: %s at %d", describeFetched(p), p.PreferredReadReplica)
	}
	shrink := record.NewPartitionChange(topic, 0)
	shrink.ISR = []protocol.NodeID{2}
	w.Apply(shrink)
	if p := w.fetchedPartition(req); p.ErrorCode != 0 || p.PreferredReadReplica != 2 {
		t.Errorf("outside of the ISR: %s at %d", describeFetched(p), p.PreferredReadReplica)
	}
}
