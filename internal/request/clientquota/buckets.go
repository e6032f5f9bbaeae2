package clientquota

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/quota"
)

const (
	// maxBuckets bounds the buckets of one kind. Further clients share one bucket
	// for each configured quota, so inventing client ids gains nothing.
	maxBuckets = 20_000
	// maxDebt bounds a throttle time, and so how long a muted connection outlives
	// its client.
	maxDebt = 10 * time.Minute
	// maxThrottled bounds the throttled requests that a bucket remembers.
	maxThrottled = 1024
	// idleAfter is how long an unused bucket stays after it has refilled.
	idleAfter = time.Minute
)

// bucket is a token bucket that is kept as a time: each use moves full ahead by
// what it takes to earn that amount. A bucket is in debt while full lies more than
// the burst ahead.
type bucket struct {
	full time.Time
	rate float64

	used                   *quota.Rate
	throttledMs, throttles *quota.Rate // nil before the first throttle
	// throttledUntil has the ends of the throttle times that fairWait has given.
	throttledUntil []time.Time
}

// buckets are those of one kind of quota.
type buckets struct {
	window Window
	burst  time.Duration // how much unused quota a client can save
	limit  time.Duration // the greatest debt
	// maxThrottle is the longest throttle time, if that is less than limit.
	maxThrottle time.Duration
	// forgives is set if a debt ends with the burst that has caused it. A producer's records
	// would otherwise expire while it waits for the debt of other producers.
	forgives bool

	throttled atomic.Int64

	mu       sync.Mutex
	byHolder map[entity]*bucket
}

// chargeMode says when a charge is refused.
type chargeMode int

const (
	always       chargeMode = iota
	unlessInDebt            // refused if the bucket is in debt already
	withinLimit             // refused if the debt would exceed the limit
)

// charge takes an amount from a client's bucket. It returns how long the client
// must wait until the bucket is out of debt, and false if it took nothing.
func (bs *buckets) charge(g grant, amount int, mode chargeMode) (wait time.Duration, ok bool) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	now := time.Now()
	b := bs.findLocked(g, now)
	if bs.forgives {
		b.forgiveEndedBurst(now, bs.window.length())
	}
	debt := b.full.Sub(now) - bs.burst
	cost := time.Duration(min(float64(amount)/g.rate*float64(time.Second), float64(bs.burst+2*bs.limit)))
	if ok = !((mode == unlessInDebt && debt > 0) || (mode == withinLimit && debt+cost > bs.limit)); ok {
		debt = min(debt+cost, bs.limit)
		b.full = now.Add(bs.burst + debt)
		b.used.Add(amount)
	}
	if debt <= 0 || (ok && mode == unlessInDebt) {
		return 0, ok
	}
	if bs.forgives {
		debt = b.fairWait(now, debt, cost, bs.window.length())
	}
	if b.throttles == nil {
		b.throttles, b.throttledMs = bs.window.newRate(), bs.window.newRate()
	}
	bs.throttled.Add(1)
	b.throttles.Add(1)
	b.throttledMs.Add(int(millis(min(debt, cmp.Or(bs.maxThrottle, debt)))))
	return debt, ok
}

// forgiveEndedBurst limits the debt to what the last window has used, if that was under half of the
// quota. Clients that stay above their quota use all of it, so their debt remains.
func (b *bucket) forgiveEndedBurst(now time.Time, window time.Duration) {
	if b.full.Sub(now) <= window/2 {
		return
	}
	if share := b.used.BytesPerSecond() / b.rate; share < 0.5 {
		b.full = now.Add(time.Duration(share * float64(window)))
	}
}

// fairWait returns the throttle time of a request in a debt. Each throttled connection gets an equal share of
// the quota. So a small request waits at most for the window, and large requests gain nothing from a forgiven debt.
func (b *bucket) fairWait(now time.Time, debt, cost, window time.Duration) time.Duration {
	b.throttledUntil = slices.DeleteFunc(b.throttledUntil, func(end time.Time) bool { return !end.After(now) })
	others := len(b.throttledUntil)
	if others >= maxThrottled {
		return debt
	}
	// The other requests may be far smaller, so the share never takes longer than waiting for all of them.
	afterOthers := debt
	for _, end := range b.throttledUntil {
		afterOthers = max(afterOthers, end.Sub(now)+cost)
	}
	ownShare := min(cost*time.Duration(others)+min(cost, debt), afterOthers, maxDebt)
	wait := max(min(debt, window), ownShare)
	b.throttledUntil = append(b.throttledUntil, now.Add(wait))
	return wait
}

// debt returns the time until a client's bucket is out of debt, which is not positive if it is.
func (bs *buckets) debt(g grant) time.Duration {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	now := time.Now()
	return bs.findLocked(g, now).full.Sub(now) - bs.burst
}

// findLocked returns a client's bucket, brought up to now and to the client's rate.
func (bs *buckets) findLocked(g grant, now time.Time) *bucket {
	holder := g.holder
	b := bs.byHolder[holder]
	if b == nil && len(bs.byHolder) >= maxBuckets {
		holder = g.rule
		b = bs.byHolder[holder]
	}
	if b == nil {
		b = &bucket{used: bs.window.newRate()}
		bs.byHolder[holder] = b
	}
	switch {
	case b.full.Before(now):
		b.full = now
	case g.rate > b.rate:
		// A higher quota repays a debt sooner. A lower one does not prolong it.
		b.full = now.Add(time.Duration(float64(b.full.Sub(now)) * b.rate / g.rate))
	}
	b.rate = g.rate
	return b
}

// expire drops the buckets that no client has used for a while.
func (bs *buckets) expire() {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	now := time.Now()
	for holder, b := range bs.byHolder {
		if now.Sub(b.full) >= idleAfter {
			delete(bs.byHolder, holder)
		}
	}
}

// millis rounds up, so that a client that waits as it is told is not muted.
func millis(d time.Duration) int32 {
	return int32((max(d, 0) + time.Millisecond - 1) / time.Millisecond)
}
