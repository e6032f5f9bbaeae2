package replica

import (
	"testing"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/quota"
)

// exhausted returns a rate that is used up.
func exhausted() *quota.Rate {
	r := quota.NewRate(11, time.Second)
	r.Set(1)
	r.Add(1 << 20)
	return r
}

// The leader withholds records only from an out-of-sync follower, and only if the topic throttles
// the leader's replica and the rate is used up.
func TestLeaderThrottle(t *testing.T) {
	unlimited := quota.NewRate(11, time.Second)
	for _, test := range []struct {
		name            string
		replica         protocol.NodeID // not in sync: 3
		config          []string
		rate            *quota.Rate
		throttled, held bool
	}{
		{"out of sync", 3, []string{"0:1"}, exhausted(), true, true},
		{"all of the topic", 3, []string{"*"}, exhausted(), true, true},
		{"a rate that has some left", 3, []string{"0:1"}, unlimited, true, false},
		{"in sync", 2, []string{"0:1"}, exhausted(), false, false},
		{"a consumer", protocol.NoNode, []string{"0:1"}, exhausted(), false, false},
		{"the follower's entry", 3, []string{"0:3"}, exhausted(), false, false},
		{"another partition", 3, []string{"1:1"}, exhausted(), false, false},
		{"no throttle", 3, []string{"0:1"}, nil, false, false},
	} {
		log := &fakeLog{}
		p := leading(log, TopicConfig{LeaderThrottled: quota.ReplicasOf(test.config, 1)}, 1, 2, 3)
		after := registration(1, 0, 1, 2, 3)
		after.PartitionEpoch, after.ISR = 1, []protocol.NodeID{1, 2}
		p.become(after, actionUpdate, log, 0)
		mustAppend(t, p, 5)
		if _, err := p.Fetch(FetchRequest{Offset: 5, Replica: 2, LastFetchedEpoch: -1}); err != nil {
			t.Fatal(err)
		}
		log.reads = 0
		got, err := p.Fetch(FetchRequest{MaxBytes: 100, Replica: test.replica, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, Throttle: test.rate})
		if err != nil {
			t.Fatal(err)
		}
		if got.Throttled != test.throttled || got.Held != test.held || (log.reads == 0) != test.held {
			t.Errorf("%s: throttled %v, held %v, %d reads", test.name, got.Throttled, got.Held, log.reads)
		}
	}
}

// A follower at the LEO is not held back by the throttle. It waits for records like any other.
func TestLeaderThrottleSparesACaughtUpFollower(t *testing.T) {
	log := &fakeLog{}
	p := leading(log, TopicConfig{LeaderThrottled: quota.ReplicasOf([]string{"*"}, 1)}, 1, 2)
	after := registration(1, 0, 1, 2)
	after.PartitionEpoch, after.ISR = 1, []protocol.NodeID{1}
	p.become(after, actionUpdate, log, 0)
	mustAppend(t, p, 5)
	got, err := p.Fetch(FetchRequest{Offset: 5, MaxBytes: 100, Replica: 2, LastFetchedEpoch: -1, Throttle: exhausted()})
	if err != nil || got.Held {
		t.Errorf("held %v, %v", got.Held, err)
	}
}

// A follower's fetches count toward the throttle only while it is outside of the ISR.
func TestFollowerThrottle(t *testing.T) {
	log := &fakeLog{}
	p := newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &TopicConfig{FollowerThrottled: quota.ReplicasOf([]string{"0:1"}, 1)}, &recordedEvents{})
	after := registration(2, 3, 1, 2)
	after.ISR = []protocol.NodeID{2}
	p.become(after, actionFollow, log, 0)
	if !position(t, p).Throttled {
		t.Error("a follower that has to catch up is not throttled")
	}
	in := registration(2, 3, 1, 2)
	in.PartitionEpoch = 4
	p.become(in, actionUpdate, log, 0)
	if position(t, p).Throttled {
		t.Error("a follower in sync is throttled")
	}
}

func TestLeaderLetsANewReplicaCatchUpWithSteadyWrites(t *testing.T) {
	for name, config := range map[string]TopicConfig{
		"an automatic move":          {automatic: map[int32]protocol.NodeID{0: 2}},
		"an operator's reassignment": {LeaderThrottled: quota.ReplicasOf([]string{"0:1"}, 1)},
	} {
		t.Run(name, func(t *testing.T) { catchUpWithSteadyWrites(t, config) })
	}
}

func catchUpWithSteadyWrites(t *testing.T, config TopicConfig) {
	log := &fakeLog{}
	p := leading(log, config, 1, 2)
	after := registration(1, 0, 1, 2)
	after.PartitionEpoch, after.ISR, after.AddingReplicas = 1, []protocol.NodeID{1}, []protocol.NodeID{2}
	p.become(after, actionUpdate, log, 0)
	// Before each fetch, the log grows by five records.
	for _, step := range []struct {
		offset int64
		held   bool
	}{{0, true}, {4, true}, {10, false}, {15, false}, {16, true}} {
		mustAppend(t, p, 5)
		got, err := p.Fetch(FetchRequest{Offset: step.offset, MaxBytes: 100, Replica: 2, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, Throttle: exhausted()})
		if err != nil || got.Held != step.held {
			t.Errorf("the fetch at offset %d: held %v, %v", step.offset, got.Held, err)
		}
	}
}

func TestFollowerOfAnAutomaticMoveIsThrottledOnlyBelowTheHighWatermark(t *testing.T) {
	log := &fakeLog{}
	p := newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &TopicConfig{automatic: map[int32]protocol.NodeID{0: 1}}, &recordedEvents{})
	after := registration(2, 3, 1, 2)
	after.ISR, after.AddingReplicas = []protocol.NodeID{2}, []protocol.NodeID{1}
	p.become(after, actionFollow, log, 0)
	if !position(t, p).Throttled {
		t.Error("the first fetch is not throttled")
	}
	for highWatermark := range int64(2) {
		if err := p.AppendAsFollower(position(t, p), nil, highWatermark, 0); err != nil {
			t.Fatal(err)
		}
		if got := position(t, p).Throttled; got != (highWatermark > 0) {
			t.Errorf("at offset 0 and the high watermark %d: throttled %v", highWatermark, got)
		}
	}
}

func TestBacklogIsJudgedByTheLimitOfTheFetch(t *testing.T) {
	for limit, largestWithout := range map[int32]int{0: 512 << 10, 64 << 10: 32 << 10, 10 << 20: 512 << 10} {
		if at := (Position{FetchBytes: limit}); at.showsBacklog(largestWithout) || !at.showsBacklog(largestWithout+1) {
			t.Errorf("with a limit of %d, a backlog does not begin above %d bytes", limit, largestWithout)
		}
	}
}

func TestBacklogAboveAStalledHighWatermarkIsThrottled(t *testing.T) {
	config := TopicConfig{MinInSyncReplicas: 2, FollowerThrottled: quota.ReplicasOf([]string{"*"}, 1)}
	p := newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &config, &recordedEvents{})
	after := registration(2, 3, 1, 2)
	after.ISR = []protocol.NodeID{2}
	p.become(after, actionFollow, &fakeLog{}, 0)
	for _, batches := range [][]byte{records(100_000), nil} {
		if err := p.AppendAsFollower(position(t, p), batches, 0, 0); err != nil {
			t.Fatal(err)
		}
		if got := position(t, p).Throttled; got != (batches != nil) {
			t.Errorf("after a response of %d bytes: throttled %v", len(batches), got)
		}
	}
}
