package replica

import (
	"time"

	"github.com/klamm/klamm/protocol"
)

// unknownLEO stands for the LEO of a follower that has not fetched under this
// leader epoch yet. It is below every offset, so the high watermark waits for it.
const unknownLEO int64 = -1

// follower is the leader's state of another replica.
type follower struct {
	id  protocol.NodeID
	leo int64 // unknownLEO until its first fetch under this leader epoch
	// start is its log start offset, or 0 until it has reported one.
	start int64
	// epoch is the broker epoch in its last fetch, or −1 if that had none (KIP-903).
	epoch protocol.BrokerEpoch
	// caughtUp is the last time at which the follower had all of the leader's records. Under
	// constant appends, only the next fetch shows that it has reached an earlier LEO. So fetched is
	// the time of its last fetch, and fetchedEnd is the leader's LEO at that time.
	caughtUp, fetched time.Time
	fetchedEnd        int64
	// completeAt is the last time at which the follower had all acknowledged records. Unlike caughtUp, it does
	// not move after a pause of the leader or a new leader epoch, because the records that it lacks still age.
	completeAt time.Time
	// repeats counts how often in a row the follower has fetched the same offset again, although
	// the leader had records at that offset.
	repeats int
	// awaited is set while a producer must retry until the follower fetches again. The follower
	// then counts as lagging even if it has every record.
	awaited bool
	// refusedAt is the offset of its last fetch below the log start offset, or 0 (log_start.go).
	refusedAt int64
	// candidacy is nil unless it is about to join the ISR (join.go).
	candidacy *candidacy
	// diverged is set from a diverging fetch until the follower has truncated. loss describes the
	// records that it truncated.
	diverged *diverged
	loss     protocol.Loss
}

// isStaleEpoch reports whether a fetch comes from an earlier incarnation of the follower's broker,
// whose records may have been lost since.
func (f *follower) isStaleEpoch(epoch protocol.BrokerEpoch) bool {
	return epoch >= 0 && epoch < f.epoch
}

// recordFetch updates the follower's state from a fetch.
func (f *follower) recordFetch(offset, leaderLEO int64, epoch protocol.BrokerEpoch, now time.Time) {
	switch {
	case offset >= leaderLEO:
		f.caughtUp = now
	case offset >= f.fetchedEnd && f.fetched.After(f.caughtUp):
		f.caughtUp = f.fetched
	}
	if offset >= f.fetchedEnd && f.fetched.After(f.completeAt) {
		f.completeAt = f.fetched
	}
	f.repeats++
	if offset != f.leo || offset >= f.fetchedEnd {
		f.repeats = 0
	}
	f.leo, f.epoch, f.awaited = offset, epoch, false
	f.fetched, f.fetchedEnd = now, leaderLEO
}

// watermarkInput is everything that the high watermark depends on.
type watermarkInput struct {
	current   int64 // the high watermark until now
	leaderLEO int64
	isr       isrState
	followers []follower
	minInSync int // as effectiveMinInSync returns it
}

// nextHighWatermark returns the leader's high watermark: the smallest LEO of the leader, the
// maximal ISR and the followers that are about to join the ISR. The high watermark never decreases.
// It does not advance while the committed ISR is below the minimum (KIP-966), so every record below
// it is on as many replicas as acks=all promises.
func nextHighWatermark(in watermarkInput) int64 {
	if len(in.isr.committed) < in.minInSync {
		return in.current
	}
	next := in.leaderLEO
	for _, f := range in.followers {
		if f.leo < next && (f.candidacy != nil || in.isr.inMaximal(f.id)) {
			next = f.leo
		}
	}
	return max(in.current, next)
}
