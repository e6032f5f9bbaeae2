package console

import (
	"context"
	"sync"
	"time"
)

const (
	// firstRightsWait is how long pages wait for the first result of a probe, without which they offer everything.
	firstRightsWait = 3 * time.Second
	// laterRightsWait is how long pages wait for a repeated probe. A healthy cluster responds within it.
	laterRightsWait = 250 * time.Millisecond
	// probeTimeout leaves the client time to give up on a frozen broker and to ask another.
	probeTimeout = 6 * time.Second
	// unansweredPause is the time before a probe is repeated that has never been allowed or denied.
	unansweredPause = 2 * time.Second
)

// probe is a small request that needs one permission.
type probe func(context.Context) error

// rightCheck holds what is known about one permission. Pages request its probe, and run sends it, so that
// the probe can outlast the page.
type rightCheck struct {
	probe    probe
	requests chan struct{} // size 1: at most one probe is requested or running

	mu         sync.Mutex
	isAnswered bool // the cluster has allowed or denied a probe
	isDenied   bool
	allowed    time.Time     // when the cluster last allowed a probe
	due        time.Time     // zero until the first probe has ended
	done       chan struct{} // closed when the requested probe has ended; nil if there is none
	waitUntil  time.Time     // when pages stop waiting for done
}

func newRightCheck(p probe) *rightCheck {
	return &rightCheck{probe: p, requests: make(chan struct{}, 1)}
}

// maybeRequest requests the probe if it is due. It returns a function that waits briefly for the result.
func (r *rightCheck) maybeRequest() (await func(context.Context)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); r.done == nil && !now.Before(r.due) {
		r.done = make(chan struct{})
		r.waitUntil = now.Add(choose(r.due.IsZero(), firstRightsWait, laterRightsWait))
		r.requests <- struct{}{}
	}
	done, waitUntil := r.done, r.waitUntil
	return func(ctx context.Context) {
		if done == nil {
			return
		}
		select {
		case <-done:
		case <-time.After(time.Until(waitUntil)):
		case <-ctx.Done():
		}
	}
}

// run sends the requested probes until ctx ends. A result is valid for the interval.
func (r *rightCheck) run(ctx context.Context, interval time.Duration) {
	for {
		select {
		case <-r.requests:
		case <-ctx.Done():
			return
		}
		limited, cancel := context.WithTimeout(ctx, probeTimeout)
		r.record(r.probe(limited), interval)
		cancel()
	}
}

// record keeps the last result if a probe has failed for another reason than a denial, so that an outage never
// looks like a change of the permission.
func (r *rightCheck) record(err error, interval time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil || isDenial(err) {
		r.isAnswered, r.isDenied = true, err != nil
	}
	if err == nil {
		r.allowed = time.Now()
	}
	r.due = time.Now().Add(choose(r.isAnswered, interval, min(interval, unansweredPause)))
	close(r.done)
	r.done = nil
}

func (r *rightCheck) denied() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.isDenied
}

// allowedSince reports whether the cluster has allowed a probe after the given time.
func (r *rightCheck) allowedSince(t time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.allowed.After(t)
}
