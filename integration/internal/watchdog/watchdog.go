// Package watchdog fails a test that hangs, by its name and before go test's own timeout.
//
// A test is watched from its first use of this package, which the harness makes when it starts a
// process or a client. At the deadline the watchdog fails the test, logs the stacks, cancels the
// test's Context and calls the functions given to OnExpiry. That unblocks most tests. If the test
// still does not return, the watchdog panics.
package watchdog

import (
	"context"
	"flag"
	"fmt"
	"math"
	"os"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	limit     = 8 * time.Minute
	soakLimit = 30 * time.Minute
)

// grace is how long an expired test may take to return.
const grace = 30 * time.Second

// watch is the deadline of one test.
type watch struct {
	ctx      context.Context
	cancel   context.CancelFunc
	finished chan struct{}
	releases []func()
}

var (
	mu      sync.Mutex // guards watches and their releases, and orders a report before the test's end
	watches = make(map[testing.TB]*watch)
)

// Context returns a context that is canceled at the test's deadline. Unlike t.Context, it is still
// usable in the test's cleanup functions.
func Context(t testing.TB) context.Context { return watchOf(t, allowance).ctx }

// OnExpiry registers a function that unblocks the test, for example by closing a client.
func OnExpiry(t testing.TB, release func()) {
	w := watchOf(t, allowance)
	mu.Lock()
	defer mu.Unlock()
	w.releases = append(w.releases, release)
}

// allowance returns how long a test may run from now on. A flag such as -kills or -stress sizes
// a run by hand, and leaves only the -timeout of go test.
func allowance(t testing.TB) time.Duration {
	allowed := limit
	if os.Getenv("KLAMM_SOAK") != "" {
		allowed = soakLimit
	}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			allowed = math.MaxInt64
		}
	})
	if t, ok := t.(*testing.T); ok {
		if end, ok := t.Deadline(); ok && time.Until(end) > 3*grace {
			allowed = min(allowed, time.Until(end)-2*grace)
		}
	}
	return allowed
}

func watchOf(t testing.TB, allowance func(testing.TB) time.Duration) *watch {
	mu.Lock()
	defer mu.Unlock()
	if w, ok := watches[t]; ok {
		return w
	}
	w := &watch{finished: make(chan struct{})}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	watches[t] = w
	if t.Context().Err() != nil {
		return w // The test function has returned already.
	}
	allowed := allowance(t)
	timer := time.AfterFunc(allowed, func() { w.expire(t, allowed) })
	t.Cleanup(func() {
		timer.Stop()
		mu.Lock()
		defer mu.Unlock()
		close(w.finished)
		w.releases = nil
	})
	return w
}

func (w *watch) expire(t testing.TB, allowed time.Duration) {
	var stacks strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // Writes to a strings.Builder do not fail.
	mu.Lock()
	select {
	case <-w.finished:
	default:
		t.Errorf("%s has not finished after %v:\n%s", t.Name(), allowed.Round(time.Second), &stacks)
		w.releaseLocked()
	}
	mu.Unlock()

	select {
	case <-w.finished:
	case <-time.After(grace):
		// The panic skips all cleanup functions, which would leave the other tests' nodes running.
		mu.Lock()
		for _, other := range watches {
			other.releaseLocked()
		}
		time.Sleep(time.Second)
		panic(fmt.Sprintf("%s has not finished after %v:\n%s", t.Name(), (allowed + grace).Round(time.Second), &stacks))
	}
}

func (w *watch) releaseLocked() {
	w.cancel()
	for _, release := range w.releases {
		go release() // Closing a client may block too.
	}
}
