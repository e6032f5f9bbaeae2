package fetch

import (
	"context"
	"fmt"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// wait parks the fetch on its partitions until read says to respond, or until the deadline.
func (run *fetchRun) wait(ctx context.Context) server.Answer {
	if run.waiter == nil {
		run.waiter = replica.NewWaiter(0)
	}
	defer run.chargeParked(0)
	for w := run.waiter; ; {
		if !run.watchIdle() || !run.chargeParked(len(run.items)) {
			return run.respond()
		}
		// A parked fetch holds no segment, so it reads again after the wait.
		run.releaseAll()
		run.shortenWait()
		w.Reserve(len(run.items))
		for i := range run.items {
			it := &run.items[i]
			it.partition.ParkForFetch(w, run.request(it, 0, false), it.fetched)
		}
		woken, another := run.park(ctx, w)
		authorized := len(run.items)
		run.addWoken()
		run.reauthorize(authorized)
		if err := ctx.Err(); err != nil {
			return server.Answer{Close: fmt.Errorf("fetch was parked: %w", err)}
		}
		if run.read() || !woken || another || !time.Now().Before(run.parkUntil()) {
			if run.hasOutOfRange() {
				return run.confirmOutOfRange(ctx)
			}
			return run.respond()
		}
	}
}

// reauthorize checks the items after a wait. It skips the first ones, which this request has
// authorized, unless the ACLs may have changed. The others come from watches, which an earlier
// request with other permissions may have started.
func (run *fetchRun) reauthorize(authorized int) {
	if p, ok := run.permissions.(server.Refresher); ok && p.Refresh() {
		authorized = 0
	}
	for i := authorized; i < len(run.items); i++ {
		if it := &run.items[i]; !run.authorize(it) {
			it.partition, it.err, it.unresolved = nil, protocol.ErrTopicAuthorizationFailed, true
			it.fetched, it.size = replica.Fetched{}, 0
		}
	}
}

// chargeParked sets how many partitions the fetch parks on, and reports whether that is within the
// limit. An incremental request is small however many they are, so the server cannot charge for it.
// One fetch per session never exceeds the limit.
func (run *fetchRun) chargeParked(n int) bool {
	if run.session == nil || n <= FewPartitions {
		n = 0
	}
	more := n - run.parked
	run.parked = n
	return more == 0 || run.h.parkedItems.Add(int64(more)) <= int64(run.h.cfg.SessionPartitions) || more < 0
}

// watermarkHold is how long a new high watermark waits for records to carry it to a follower.
// Without that, each acks=all request would cause two fetches per follower: one for its records and
// one for their commit. It spans a few of the requests of a producer with the default linger.ms.
// shortWatermarkHold applies if consumers read from followers, and so wait for their high watermarks.
const watermarkHold, shortWatermarkHold = 25 * time.Millisecond, 5 * time.Millisecond

// registrationHold limits the fetch of a broker whose registration has not arrived here. It may
// arrive a few milliseconds later.
const registrationHold = 20 * time.Millisecond

// shortenWait ends a follower's fetch early if the follower lacks a high watermark or a new log
// start offset, or if its registration is unknown.
func (run *fetchRun) shortenWait() {
	switch {
	case run.behind && run.h.cfg.RackAware:
		run.endBy(time.Now().Add(shortWatermarkHold))
	case run.epochStatus == epochAhead:
		run.endBy(time.Now().Add(registrationHold))
	case run.behind:
		run.endBy(time.Now().Add(watermarkHold))
	}
}

// endBy moves the deadline forward to t.
func (run *fetchRun) endBy(t time.Time) {
	if t.Before(run.deadline) {
		run.deadline = t
	}
}

// arrivalCost is the minimum duration of a follower's fetch, per partition, before a new partition
// ends it. Otherwise a series of topic creations would keep both brokers busy with fetches.
const arrivalCost = 10 * time.Microsecond

// park sleeps until the waiter is woken or the fetch must end. another is set if the follower has a
// new partition on this leader, which it must add to its fetch.
func (run *fetchRun) park(ctx context.Context, w *replica.Waiter) (woken, another bool) {
	if !run.follower || run.epochStatus != epochCurrent {
		return w.Wait(ctx, run.parkUntil()), false
	}
	until, leave := run.h.partitions.ParkForArrival(w, run.replica, run.deadline)
	free, held := run.heldUntil()
	least := run.received.Add(time.Duration(len(run.items)) * arrivalCost)
	if until.Before(least) && !least.After(run.deadline) {
		until = least
	}
	if held = held && free.Before(until); held {
		until = free
	}
	woken = w.Wait(ctx, until) || (held && ctx.Err() == nil)
	another = leave()
	if another && time.Now().Before(least) {
		another = false // too early
		run.endBy(least)
	}
	return woken, another
}

// heldUntil returns when the throttle will release the records that it withholds, if any.
func (run *fetchRun) heldUntil() (free time.Time, held bool) {
	for i := range run.items {
		if run.items[i].fetched.Held {
			return time.Now().Add(run.h.cfg.Throttle.Wait()), true
		}
	}
	return time.Time{}, false
}
