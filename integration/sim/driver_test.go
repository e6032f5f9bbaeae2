package sim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/integration/internal/seeded"
)

// driver is the main goroutine of a bubble. It alone takes steps, for all clusters of the bubble. At each
// step, every other goroutine waits for a message, a timer, a lock or the end of an interruption.
type driver struct {
	t      *testing.T
	worlds []*world
	began  time.Time
	events []event       // by time
	wake   chan struct{} // size 1: something was sent or proposed

	// rng is the current random stream. An event runs with the stream that was current when it was scheduled, so
	// one fault more or less does not shift the draws of the load or of other faults.
	rng *rand.Rand
	// delays is the stream of the delays of messages.
	delays *rand.Rand
	// injected is the number of the latest fault.
	injected int
	// counted are the counts of the cluster that was added last, which in a mirror's run is the target.
	counted *counts
	// mayLeak is set if the product leaves goroutines to the exit of its process.
	mayLeak bool

	interruptions interruptions
	history       *history
	// watchdog expires if the driver is blocked permanently, while the timers of the product keep the clock running.
	watchdog *time.Timer
	// steps counts the steps of all worlds.
	steps atomic.Int64

	mu     sync.Mutex
	failed string
}

// clusterDriver is the driver as one cluster uses it.
type clusterDriver struct {
	*driver
	// label tells the cluster's lines in the history from those of another cluster.
	label string
	// afterEvent checks the cluster once all goroutines are blocked after one of its events.
	afterEvent func()
}

// tracef adds a line to the history.
func (c *clusterDriver) tracef(format string, args ...any) {
	c.history.add(fmt.Sprintf("%12v %s%s", time.Since(c.began), c.label, fmt.Sprintf(format, args...)))
}

// failf ends the run at the next step. The first failure counts.
func (c *clusterDriver) failf(format string, args ...any) {
	c.fail(fmt.Sprintf("at %v: %s%s", time.Since(c.began), c.label, fmt.Sprintf(format, args...)))
}

// after has the driver do something later. what is a line for the history, or empty.
func (c *clusterDriver) after(d time.Duration, what string, do func()) {
	c.schedule(event{of: c, at: time.Now().Add(d), rng: c.rng, what: what, do: do})
}

// Write puts a line of the product's log into the history.
func (c *clusterDriver) Write(p []byte) (int, error) {
	c.tracef("  %s", bytes.TrimSpace(p))
	return len(p), nil
}

// event is something that the driver will do.
type event struct {
	of   *clusterDriver
	at   time.Time
	rng  *rand.Rand
	what string // for the history; "" for what is not worth a line
	do   func()
}

// maxStepTime is longer than any pause between two steps.
const maxStepTime = 10 * time.Minute

// inBubble plays a script on a clock of its own, with all chance from the seed. If that fails, so does the test.
func inBubble(t *testing.T, seed uint64, play func(*driver)) {
	run{seed: seed, play: play}.playHere(t)
}

// playHere plays a run in this process. It returns only if the run passes.
func (r run) playHere(t *testing.T) (all counts) {
	d := &driver{rng: rand.New(rand.NewPCG(r.seed, 0)), delays: rand.New(rand.NewPCG(r.seed, 1)), history: newHistory(t, r)}
	defer func() { d.history.finish(t, d.failure()) }()
	defer runtime.GC()
	defer watchForSpinning(&d.steps)()
	cryptotest.SetGlobalRandom(t, r.seed)
	seeded.Next(r.seed, d.interruptions.beforeLock)
	d.inBubble(t, func(t *testing.T) {
		seeded.Exempt()
		d.t, d.began, d.wake = t, time.Now(), make(chan struct{}, 1)
		d.watchdog = time.AfterFunc(maxStepTime, func() {
			debug.SetTraceback("all")
			panic(fmt.Sprintf("the driver has taken no step for %v; look for a deadlock in these stacks", maxStepTime))
		})
		defer d.watchdog.Stop()
		if r.play(d); d.failure() != "" {
			t.Fail()
		}
	})
	return *d.counted
}

// inBubble is synctest.Test. It tolerates goroutines that are blocked at the end if the run has set mayLeak.
func (d *driver) inBubble(t *testing.T, play func(*testing.T)) {
	defer func() {
		if !d.mayLeak {
			return
		}
		if r := recover(); r != nil && !strings.Contains(fmt.Sprint(r), "main bubble goroutine has exited") {
			panic(r)
		}
	}()
	synctest.Test(t, play)
}

func (d *driver) fail(failure string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failed == "" {
		d.failed = failure
		d.history.add(failurePrefix + failure)
	}
	d.ring()
}

func (d *driver) failure() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failed
}

func (d *driver) ring() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// schedule puts an event behind all others of its time.
func (d *driver) schedule(e event) {
	i := sort.Search(len(d.events), func(i int) bool { return d.events[i].at.After(e.at) })
	if d.events = slices.Insert(d.events, i, e); i == 0 {
		d.ring() // The driver may be waiting for a later event.
	}
}

// between draws a duration from a range.
func (d *driver) between(least, most time.Duration) time.Duration {
	return least + time.Duration(d.rng.Int64N(int64(most-least)))
}

// inStream makes a stream the current one during a call.
func (d *driver) inStream(rng *rand.Rand, do func()) {
	outer := d.rng
	defer func() { d.rng = outer }()
	d.rng = rng
	do()
}

// inOwnStream gives a call, and all events that follow from it, a new stream.
func (d *driver) inOwnStream(do func()) {
	d.inStream(rand.New(rand.NewPCG(d.rng.Uint64(), 0)), do)
}

// sleep lets time pass without a step, so that no message arrives.
func (d *driver) sleep(duration time.Duration) {
	d.watchdog.Reset(duration + maxStepTime)
	time.Sleep(duration)
}

// drive takes steps for a time, or until a condition holds.
func (d *driver) drive(duration time.Duration, until func() bool) {
	end := time.Now().Add(duration)
	for d.awaitEvent(end) {
		e := d.events[0]
		d.events = d.events[1:]
		d.step(e)
		if until != nil && until() {
			return
		}
	}
}

// awaitEvent reports whether the first event is due. It returns false at the end, and after a failure.
func (d *driver) awaitEvent(end time.Time) bool {
	for d.failure() == "" {
		d.collectAll()
		now, next := time.Now(), end
		if len(d.events) > 0 && d.events[0].at.Before(end) {
			next = d.events[0].at
		}
		if !next.After(now) {
			return len(d.events) > 0 && !d.events[0].at.After(now)
		}
		timer := time.NewTimer(next.Sub(now))
		select {
		case <-timer.C:
		case <-d.wake:
			timer.Stop()
		}
	}
	return false
}

func (d *driver) step(e event) {
	d.watchdog.Reset(maxStepTime)
	if e.what != "" {
		e.of.tracef("%s", e.what)
	}
	d.inStream(e.rng, e.do)
	d.steps.Add(1)
	synctest.Wait()
	e.of.afterEvent()
}

// collectAll waits until all goroutines are blocked, and schedules what was sent and proposed.
func (d *driver) collectAll() {
	synctest.Wait()
	d.inStream(d.delays, func() {
		for _, w := range d.worlds {
			w.collectExits()
			w.net.collect()
			w.collectProposals()
		}
	})
}
