package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

const (
	// A connection that has stalled for stallGrace is closed if it holds memory
	// that a request of at most the same size is waiting for. A larger request must
	// wait for longStallGrace, so that it cannot displace ordinary long polls.
	stallGrace     = time.Second
	longStallGrace = 10 * time.Second
	// progressBytes is how much a client must send or receive not to count as stalled.
	progressBytes = 256 << 10
	// reclaimInterval is how often a waiting request looks for stalled holders.
	reclaimInterval = 100 * time.Millisecond
	// queuePenalty is how far each byte moves a request back in the queue: about
	// a second per MiB. Small requests pass large ones, but not indefinitely.
	queuePenalty = time.Microsecond
)

// budget is a number of bytes that connections lease.
type budget struct {
	size int64
	// queued, if set, limits the bytes of the leases that wait.
	queued *allowance
	// isForFrames is set if a client that waits has not sent its whole request, and so may have stalled.
	isForFrames bool

	mu      sync.Mutex // a leaf
	used    int64
	holders map[*lease]struct{}
	queue   []*lease // sorted by rank
}

// lease is a connection's share of a budget. The methods of a nil lease do nothing.
type lease struct {
	budget  *budget
	conn    *Conn
	bytes   int64
	rank    time.Time
	granted chan struct{}
	// stalledSince is when the holder began to wait for its client or for an event,
	// in Unix nanoseconds. It is 0 while the server works on the request.
	stalledSince atomic.Int64
}

func newBudget(size int64) *budget { return &budget{size: size, holders: make(map[*lease]struct{})} }

var errQueueFull = errors.New("too many bytes are waiting for memory")

// acquire waits for n bytes. A request for more than the whole budget gets most of
// it, so that such requests run one at a time and small ones still pass.
func (b *budget) acquire(ctx context.Context, c *Conn, n int64) (*lease, error) {
	l := &lease{budget: b, conn: c, bytes: n, rank: time.Now().Add(time.Duration(n) * queuePenalty), granted: make(chan struct{})}
	if n > b.size {
		l.bytes = b.size - b.size/8
	}
	if b.enqueue(l) {
		return l, nil
	}
	if b.queued != nil {
		if !b.queued.tryAcquire(n) {
			l.release()
			return nil, errQueueFull
		}
		defer b.queued.release(n)
	}
	ticker := time.NewTicker(reclaimInterval)
	defer ticker.Stop()
	for {
		select {
		case <-l.granted:
			return l, nil
		case <-ctx.Done():
			l.release()
			return nil, ctx.Err()
		case now := <-ticker.C:
			if !b.isForFrames {
				c.noteActivity() // The wait is no pause of the client.
			}
			if victim := b.stalledHolder(l, now); victim != nil {
				victim.conn.log.Warn().Int64("bytes", victim.bytes).Msg("closing a stalled connection that holds memory which other requests need")
				victim.conn.abort()
			}
		}
	}
}

// enqueue adds a lease to the queue and reports whether it was granted at once.
func (b *budget) enqueue(l *lease) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	at, _ := slices.BinarySearchFunc(b.queue, l, func(x, y *lease) int { return x.rank.Compare(y.rank) })
	b.queue = slices.Insert(b.queue, at, l)
	b.grantLocked()
	_, granted := b.holders[l]
	return granted
}

func (b *budget) grantLocked() {
	for len(b.queue) > 0 && b.used+b.queue[0].bytes <= b.size {
		l := b.queue[0]
		b.queue = slices.Delete(b.queue, 0, 1)
		b.used += l.bytes
		b.holders[l] = struct{}{}
		close(l.granted)
	}
}

// stalledHolder returns the largest lease to reclaim for a waiter, or nil.
func (b *budget) stalledHolder(waiter *lease, now time.Time) *lease {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Contains(b.queue, waiter) {
		return nil
	}
	var victim *lease
	for l := range b.holders {
		grace := stallGrace
		if l.bytes < waiter.bytes {
			grace = longStallGrace
		}
		since := l.stalledSince.Load()
		if since != 0 && now.Sub(wait.FromStamp(since)) >= grace && (victim == nil || l.bytes > victim.bytes) {
			victim = l
		}
	}
	victim.working() // its connection is closed only once
	return victim
}

// release returns the bytes, or leaves the queue. It may be called again.
func (l *lease) release() {
	if l == nil {
		return
	}
	b := l.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, held := b.holders[l]; held {
		delete(b.holders, l)
		b.used -= l.bytes
	} else if at := slices.Index(b.queue, l); at >= 0 {
		b.queue = slices.Delete(b.queue, at, at+1)
	}
	b.grantLocked()
}

// waiting restarts the time after which the holder counts as stalled.
func (l *lease) waiting() {
	if l != nil {
		l.stalledSince.Store(wait.Stamp(time.Now()))
	}
}

// working records that the holder is not waiting for its client.
func (l *lease) working() {
	if l != nil {
		l.stalledSince.Store(0)
	}
}

// allowance is a number of bytes that nobody waits for.
type allowance struct {
	size int64
	used atomic.Int64
}

// tryAcquire takes all of n or nothing.
func (a *allowance) tryAcquire(n int64) bool {
	if a.used.Add(n) > a.size {
		a.release(n)
		return false
	}
	return true
}

func (a *allowance) release(n int64) { a.used.Add(-n) }
