package sharedsync

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Callers wait for a sync for baseTimeout, plus timeoutPerLog for each of its logs. That is enough for a
// disk with 1,000 writes a second, if it has little else to write.
const (
	baseTimeout   = 50 * time.Millisecond
	timeoutPerLog = time.Millisecond
)

// Config describes a Flusher.
type Config struct {
	// Sync syncs the volume. After an error it is never called again.
	Sync func() error
	// MinLogs is how many logs must wait for a sync to be shared.
	MinLogs int
	// Backlog is shared by all Flushers of the volume.
	Backlog *Backlog
	// Paused is called when a slow sync has paused the sharing.
	Paused func(took, pause time.Duration)
}

// Flusher runs the shared syncs of one log directory, one at a time.
type Flusher struct {
	cfg   Config
	syncs sync.WaitGroup

	mu      sync.Mutex
	enabled bool   // during Run, until a sync fails
	next    *Round // takes the appends
	running *Round // may be nil
	backoff backoff
}

// Round is one sync of the volume.
type Round struct {
	flusher *Flusher
	logs    int // that still need it; guarded by Flusher.mu
	// released is closed when the sync has ended or timed out.
	released  chan struct{}
	succeeded atomic.Bool
}

// New returns a Flusher, which shares no sync until Run is called.
func New(cfg Config) *Flusher {
	f := &Flusher{cfg: cfg}
	f.next = f.newRound()
	return f
}

func (f *Flusher) newRound() *Round { return &Round{flusher: f, released: make(chan struct{})} }

// Run allows shared syncs until ctx ends, and then waits for the last one.
func (f *Flusher) Run(ctx context.Context) {
	f.setEnabled(true)
	<-ctx.Done()
	f.setEnabled(false)
	f.syncs.Wait()
}

func (f *Flusher) setEnabled(enabled bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.enabled = enabled
}

// AddBacklog records a write that no round needs, such as the cleaner's. The Flusher may be nil.
func (f *Flusher) AddBacklog(size int) {
	if f != nil {
		f.cfg.Backlog.add(size)
	}
}

// Await returns when the round has ended or timed out, or is not worth starting. Member.SyncedTo has
// the result.
func (r *Round) Await() {
	running := r.maybeStart()
	if running != nil && running != r {
		<-running.released // more logs join meanwhile
		running = r.maybeStart()
	}
	if running == r {
		<-r.released
	}
}

// maybeStart starts the round if it can. It returns the round to wait for, which is this one or its
// predecessor, or nil if there is none.
func (r *Round) maybeStart() *Round {
	f := r.flusher
	f.mu.Lock()
	defer f.mu.Unlock()
	if r != f.next {
		return r
	}
	if f.running != nil || !f.enabled || r.logs < f.cfg.MinLogs {
		return f.running
	}
	if now := time.Now(); now.Before(f.backoff.until) || !f.cfg.Backlog.tryClear(now) {
		return nil
	}
	f.running, f.next = r, f.newRound()
	timeout := baseTimeout + time.Duration(r.logs)*timeoutPerLog
	f.syncs.Go(func() { f.sync(r, timeout) })
	return r
}

func (f *Flusher) sync(r *Round, timeout time.Duration) {
	began := time.Now()
	timer := time.AfterFunc(timeout, func() { close(r.released) })
	err := f.cfg.Sync()
	r.succeeded.Store(err == nil)

	var pause time.Duration
	f.mu.Lock()
	f.running = nil
	f.enabled = f.enabled && err == nil
	if timer.Stop() {
		close(r.released)
	} else {
		pause = f.backoff.timedOut(began, time.Now())
	}
	f.mu.Unlock()
	if pause > 0 {
		f.cfg.Paused(time.Since(began), pause)
	}
}

// join returns the round that covers a completed write. last is the log's previous round, or nil.
func (f *Flusher) join(last *Round) *Round {
	f.mu.Lock()
	defer f.mu.Unlock()
	if last != f.next {
		f.next.logs++
	}
	return f.next
}

func (r *Round) leave() {
	r.flusher.mu.Lock()
	defer r.flusher.mu.Unlock()
	r.logs--
}
