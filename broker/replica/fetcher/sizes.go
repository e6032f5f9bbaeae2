package fetcher

import (
	"time"

	"github.com/klamm/klamm/broker/replica"
)

// A fetcher has one response in flight, so a partition replicates at most its limit in each round trip.

// linkBytesPerSecond is the rate for which responses grow. At a short round trip, larger ones would only cost
// memory and CPU time.
const linkBytesPerSecond = 512 << 20

// fetchesBeforeGrowth is how many fetches with a backlog are timed before responses grow. Until then, the shortest
// fetch may be one that the leader held or that waited for a processor. A single large response would keep its
// memory for as long as the load lasts, because the connection reuses its buffer.
const fetchesBeforeGrowth = 8

// responseLimits are the limits of one fetch.
type responseLimits struct {
	total int32
	// usual applies to a partition, and grown to one whose last response was large.
	usual, grown int32
	// throttled is only as large as the rate needs, so that a copy runs evenly instead of in bursts.
	throttled int32
}

func (l responseLimits) of(w target) int32 {
	switch {
	case !w.wantsMore:
		return l.usual
	case w.at.Throttled:
		return min(l.grown, l.throttled)
	}
	return l.grown
}

// limits returns the limits for a fetch in which these positions have changed. Call it once for each fetch.
func (f *fetcher) limits(targets []target) responseLimits {
	cfg := &f.pool.cfg
	l := responseLimits{total: cfg.MaxBytes, usual: cfg.PartitionBytes, grown: cfg.PartitionBytes, throttled: cfg.PartitionBytes}
	var behind int32
	for _, w := range targets {
		if w.wantsMore {
			behind++
		}
	}
	if behind > 0 {
		f.backlogFetches++
	}
	if cfg.PartitionBytesGrow && behind > 0 && f.backlogFetches > fetchesBeforeGrowth {
		share := (l.total - l.usual) / behind // which leaves room for the other partitions
		l.grown = max(l.usual, int32(min(float64(share), linkBytesPerSecond*f.roundTrip.Seconds())))
		l.throttled = max(l.usual, cfg.Throttle.BytesIn(min(2*f.roundTrip, replica.MaxThrottledBurst)))
	}
	if f.lane == laneThrottled {
		l.total = min(l.total, l.throttled)
	}
	return l
}

// noteRecords records the size of a partition's response. A response has whole batches, so one that
// the limit has cut short can be as small as half of it.
func (f *fetcher) noteRecords(w target, size int) {
	w.wantsMore = size > int(f.pool.cfg.PartitionBytes/2)
	if w.at.Throttled {
		f.pool.cfg.Throttle.Add(size)
	}
}

// noteRoundTrip keeps the shortest time of an exchange with the leader. The leader holds some fetches, and under
// steady load every fetch includes the transfer of its records, so only the handshake may show that it is near.
func (f *fetcher) noteRoundTrip(took time.Duration) {
	if f.roundTrip == 0 || took < f.roundTrip {
		f.roundTrip = took
	}
}
