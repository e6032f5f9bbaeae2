package server

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
)

func latencyCounts(l *Latencies) map[string][]uint64 {
	counts := make(map[string][]uint64)
	for h := range l.All() {
		counts[h.Request] = h.Counts
	}
	return counts
}

func TestLatencyIncludesTheWait(t *testing.T) {
	const parked = 30 * time.Millisecond
	var l Latencies
	slow := func(ctx context.Context, req *Request) Answer {
		answer := empty(ctx, req)
		return Answer{Wait: func(ctx context.Context) Answer {
			wait.Sleep(ctx, parked)
			return answer
		}}
	}
	_, addr := start(t, Config{Latencies: &l}, produce(slow), metadata(empty))
	for range 2 { // in two shards
		p := connect(t, addr)
		p.send(1, produceRequest())
		p.expect(1)
	}
	all := slices.Collect(l.All())
	if len(all) != 1 || all[0].Request != "Produce" || all[0].Seconds < 2*parked.Seconds() {
		t.Fatalf("histograms: %+v", all)
	}
	var slowOnes uint64
	for _, n := range all[0].Counts[slices.Index(LatencyBounds(), 50*time.Millisecond):] {
		slowOnes += n
	}
	if slowOnes != 2 {
		t.Errorf("counts: %v", all[0].Counts)
	}
}

func TestLatencyBucketsAndFetchKinds(t *testing.T) {
	var l Latencies
	fetch := func(version int16, old, current int32, d time.Duration) {
		body := &kmsg.FetchRequest{Version: version, ReplicaID: old, ReplicaState: kmsg.FetchRequestReplicaState{ID: current}}
		l.countRequest(&Conn{}, slotOf(&Request{Key: body.Key(), Body: body}), version).latency.observe(d)
	}
	fetch(12, -1, 0, latencyBounds[0])
	fetch(15, 0, -1, latencyBounds[0]+1)
	fetch(12, 2, -1, time.Hour)
	fetch(15, -1, 0, time.Hour)
	counts := latencyCounts(&l)
	if c := counts["FetchConsumer"]; c[0] != 1 || c[1] != 1 {
		t.Errorf("FetchConsumer: %v", c)
	}
	if c := counts["FetchFollower"]; c[len(latencyBounds)] != 2 {
		t.Errorf("FetchFollower: %v", c)
	}
}
