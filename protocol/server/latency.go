package server

import (
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// latencyBounds are the inclusive upper bounds of the histogram's buckets.
var latencyBounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 10 * time.Second, 30 * time.Second,
}

// LatencyBounds returns the inclusive upper bounds of the buckets of a Latency.
func LatencyBounds() []time.Duration { return slices.Clone(latencyBounds[:]) }

const (
	// latencyShards spreads connections over counters, so that cores rarely share a cache line.
	latencyShards = 8
	// followerFetch is the slot of a replica's Fetch. The other slots are API keys.
	followerFetch = kmsg.MaxKey + 1
)

// Latencies holds a histogram per API of the time from a complete request until its
// response can be written. Recording takes no lock and allocates nothing. Servers may
// share one. The zero value is ready to use.
type Latencies struct {
	shards [latencyShards][followerFetch + 1]histogram
}

type histogram struct {
	counts [len(latencyBounds) + 1]atomic.Uint64
	// micros does not overflow for decades, even with 10,000 fetches parked at all times.
	micros atomic.Uint64
}

// histogramOf returns the histogram for a request, or nil if l is nil.
func (l *Latencies) histogramOf(req *Request) *histogram {
	if l == nil {
		return nil
	}
	slot := req.Key
	if fetch, ok := req.Body.(*kmsg.FetchRequest); ok && replicaID(fetch) >= 0 {
		slot = followerFetch
	}
	return &l.shards[req.Conn.ID%latencyShards][slot]
}

func replicaID(fetch *kmsg.FetchRequest) int32 {
	if fetch.Version >= 15 { // KIP-903
		return fetch.ReplicaState.ID
	}
	return fetch.ReplicaID
}

func (h *histogram) observe(d time.Duration) {
	bucket, _ := slices.BinarySearch(latencyBounds[:], d)
	h.counts[bucket].Add(1)
	h.micros.Add(uint64(d.Round(time.Microsecond).Microseconds()))
}

// Latency is the histogram of one kind of request.
type Latency struct {
	// Request is the API's name. As in Kafka, Fetch is split into FetchConsumer and FetchFollower.
	Request string
	// Counts has one entry per bound and a last one for slower requests. It is not cumulative.
	Counts []uint64
	// Seconds is the sum of all latencies.
	Seconds float64
}

// All yields the histograms of the requests that have occurred.
func (l *Latencies) All() iter.Seq[Latency] {
	return func(yield func(Latency) bool) {
		for slot := range int16(followerFetch + 1) {
			sum := Latency{Counts: make([]uint64, len(latencyBounds)+1)}
			for i := range l.shards {
				h := &l.shards[i][slot]
				for bucket := range h.counts {
					sum.Counts[bucket] += h.counts[bucket].Load()
				}
				sum.Seconds += float64(h.micros.Load()) / 1e6
			}
			if sum.Request = requestName(slot); slices.Max(sum.Counts) > 0 && !yield(sum) {
				return
			}
		}
	}
}

func requestName(slot int16) string {
	switch slot {
	case followerFetch:
		return "FetchFollower"
	case kmsg.Fetch.Int16():
		return "FetchConsumer"
	}
	info, _ := protocol.API(slot)
	return info.Name
}
