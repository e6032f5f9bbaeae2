package sim

import (
	"iter"
	"runtime/debug"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/seeded"
)

// actor is a client that is written as sequential code. It is a coroutine of the driver,
// so it may use the driver's state, and the seed alone decides what it does.
type actor struct {
	w     *world
	yield func(time.Duration) bool
	ended bool // the run is over: sleep and call return at once
}

// act starts an actor.
func (w *world) act(script func(a *actor)) {
	resume, stop := iter.Pull(func(yield func(time.Duration) bool) {
		defer func() {
			if r := recover(); r != nil { // iter.Pull would pass it on without the stack
				w.failf("an actor panics: %v\n%s", r, debug.Stack())
			}
		}()
		seeded.Exempt()
		script(&actor{w: w, yield: yield})
	})
	w.actors = append(w.actors, stop)
	var step func()
	step = func() {
		if d, ok := resume(); ok {
			w.after(d, "", step)
		}
	}
	w.after(0, "", step)
}

// sleep lets a time from the range pass.
func (a *actor) sleep(least, most time.Duration) {
	a.ended = a.ended || !a.yield(a.w.between(least, most))
}

// call sends a request on a new connection, and returns nil if no response arrives in
// time. The request may then still be on its way.
func (a *actor) call(n *node, req kmsg.Request) kmsg.Response {
	if n == nil || a.ended {
		return nil
	}
	c := n.w.connect(n)
	if c == nil {
		return nil
	}
	defer func() { _ = c.Close() }()
	return a.callOn(c, req)
}

// callOn is call on an open connection.
func (a *actor) callOn(c *conn, req kmsg.Request) kmsg.Response {
	f := a.w.fly(c, req, clientTimeout)
	for pause := 4 * time.Millisecond; !a.ended; pause = min(2*pause, 200*time.Millisecond) {
		a.sleep(pause, 2*pause)
		if resp, over := f.landed(); over {
			return resp
		}
	}
	return nil
}

// upTo is a request of a client that knows no version above max.
type upTo struct {
	kmsg.Request
	max int16
}

func (r upTo) MaxVersion() int16 { return r.max }
