// Package probe detects that the process behind a listener has exited: its port then
// refuses connections. An unreachable host, a paused process and a full accept queue
// give no such signal, and are left to the caller's timeouts. So is a proxy that accepts
// a connection and then closes it, because a live node at its connection limit does the
// same.
package probe

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/base/wait"
)

// Dial connects to an address and hangs up at once.
type Dial func(ctx context.Context, addr string) error

// TCP is a Dial.
func TCP(ctx context.Context, addr string) error {
	return new(dial.Dialer).Probe(ctx, addr)
}

// timeout bounds one dial: who does not answer by then does not refuse either.
const timeout = 500 * time.Millisecond

// Reached tells whether somebody listens at an address.
func Reached(ctx context.Context, dial Dial, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return dial(ctx, addr) == nil
}

// refused tells whether nobody listens at an address. A name with several
// addresses may be refused at the first and silent at another: the error is the
// first one's then, but the time is up.
func refused(ctx context.Context, dial Dial, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := dial(ctx, addr)
	return ctx.Err() == nil && errors.Is(err, syscall.ECONNREFUSED)
}

// afterlife is how long a dying process may take to close what it has open.
const afterlife = 20 * time.Millisecond

// Gone tells whether an address refuses twice in a row, a pause apart: one refusal
// could be a listener that is opened again. Before them one dial may be accepted: a
// process that dies closes its connections and its listener one after the other.
func Gone(ctx context.Context, dial Dial, addr string, pause time.Duration) bool {
	if !refused(ctx, dial, addr) && !(Pause(ctx, afterlife) && refused(ctx, dial, addr)) {
		return false
	}
	return Pause(ctx, pause) && refused(ctx, dial, addr)
}

// Pause returns true after d, or false when ctx ends before.
func Pause(ctx context.Context, d time.Duration) bool { return wait.Sleep(ctx, d) }
