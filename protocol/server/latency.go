package server

import (
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server/internal/quantile"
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
)

// A slot identifies a kind of request. It is the API's key, except for fetches.
const (
	consumerFetch = int16(kmsg.Fetch)
	followerFetch = kmsg.MaxKey + 1
	anyFetch      = kmsg.MaxKey + 2 // only read, as the sum of the other two
)

// Latencies holds the statistics of each API: its requests, their error codes, and the time from
// a complete request until its response can be written. Recording takes no lock, and allocates
// only for an API's first request in a shard. Servers may share one. The zero value is ready to use.
type Latencies struct {
	shards [latencyShards][followerFetch + 1]atomic.Pointer[apiStats]

	mu      sync.Mutex // a leaf, which only readers take
	windows [len(timedSlots)][phases]quantile.Window
}

// apiStats holds the counters of one slot in one shard.
type apiStats struct {
	phases   *[phases]quantile.Histogram // nil unless the slot is in timedSlots
	latency  histogram
	versions [countedVersions]atomic.Uint64
	codes    [countedCodes]atomic.Uint64 // indexed by the error code plus 1
}

type histogram struct {
	counts [len(latencyBounds) + 1]atomic.Uint64
	// micros does not overflow for decades, even with 10,000 fetches parked at all times.
	micros atomic.Uint64
}

// countRequest counts a request, and returns the counters for its response. It returns nil if l is nil.
func (l *Latencies) countRequest(c *Conn, slot, version int16) *apiStats {
	if l == nil {
		return nil
	}
	entry := &l.shards[c.ID%latencyShards][slot]
	if entry.Load() == nil {
		s := new(apiStats)
		if slices.Contains(timedSlots[:], slot) {
			s.phases = new([phases]quantile.Histogram)
		}
		entry.CompareAndSwap(nil, s)
	}
	s := entry.Load()
	s.versions[min(version, countedVersions-1)].Add(1)
	return s
}

// statsOf yields the counters of a slot in the shards that have any.
func (l *Latencies) statsOf(slot int16) iter.Seq[*apiStats] {
	return func(yield func(*apiStats) bool) {
		slots := []int16{slot}
		if slot == anyFetch {
			slots = []int16{consumerFetch, followerFetch}
		}
		for i := range l.shards {
			for _, slot := range slots {
				if s := l.shards[i][slot].Load(); s != nil && !yield(s) {
					return
				}
			}
		}
	}
}

func slotOf(req *Request) int16 {
	if fetch, ok := req.Body.(*kmsg.FetchRequest); ok && replicaID(fetch) >= 0 {
		return followerFetch
	}
	return req.Key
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
			for s := range l.statsOf(slot) {
				addCounts(sum.Counts, s.latency.counts[:])
				sum.Seconds += float64(s.latency.micros.Load()) / 1e6
			}
			sum.Request = requestName(slot)
			if slices.Max(sum.Counts) > 0 && !yield(sum) {
				return
			}
		}
	}
}

func requestName(slot int16) string {
	switch slot {
	case followerFetch:
		return "FetchFollower"
	case anyFetch:
		return "Fetch"
	case consumerFetch:
		return "FetchConsumer"
	}
	info, _ := protocol.API(slot)
	return info.Name
}
