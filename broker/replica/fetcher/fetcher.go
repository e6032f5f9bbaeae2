package fetcher

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/broker/replica/internal/diskwork"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// key names a partition on the wire.
type key struct {
	topic     protocol.UUID
	partition int32
}

func keyOf(p *replica.Partition) key { return key{p.TopicID(), p.TopicPartition().Partition} }

// fetcher replicates partitions from one broker.
type fetcher struct {
	pool *Pool
	share
	log     zerolog.Logger
	denials peer.Denials
	ctx     context.Context
	cancel  context.CancelFunc
	started bool // guarded by Pool.mu

	// changed has size 1. A token means that partitions were added, or that a throttle has changed.
	changed chan struct{}
	mu      sync.Mutex
	entries map[key]*entry
	// queue holds the partitions whose position must be read again before the next fetch. delayed
	// holds those in backoff.
	queue, delayed []*entry
	// failure is the connection's. Only run's goroutine writes it.
	failure failure

	// Only run's goroutine uses the following fields.
	conn      Conn
	session   session
	connected time.Time
	// misrouted is set when the peer keeps denying a partition that it should lead.
	misrouted bool
	refreshed time.Time // when all positions were last read
	spare     []target  // the memory of the last round
	// roundTrip is the shortest time that a fetch or a connection's handshake has taken, or 0 before the first.
	roundTrip time.Duration
	// backlogFetches counts the fetches in which a partition was behind.
	backlogFetches int64
	// newJobs are the jobs in disk that awaitJobs has yet to wait for. busy holds those that it gave up on.
	disk    diskwork.Pool
	newJobs []*job
	busy    map[key]*job
}

// maxSpareTargets limits the unused memory that a fetcher keeps.
const maxSpareTargets = 64

// entry is one partition of a fetcher.
type entry struct {
	key       key
	partition *replica.Partition
	// queued is set while the entry is in the queue. until is the end of its backoff, or zero.
	// fetcher.mu guards both.
	queued bool
	until  time.Time
	// failure is guarded by fetcher.mu. Only run's goroutine writes it.
	failure failure
	// Only run's goroutine uses the following fields. at is the position that was last sent in this
	// session.
	at replica.Position
	// backoff is reset after a success.
	backoff wait.Backoff
	// synced is set if neither the records nor the log start offset have changed since flush last
	// checked the replica, at the offset syncedAt. A previous fetcher's last response can change that.
	synced   bool
	syncedAt int64
	// checkedStart is the last log start offset for which confirmStarts had nothing left to do.
	checkedStart int64
	// wantsMore is set if the partition's limit may have cut its last response short.
	wantsMore bool
	// hasCaughtUp is set if the partition has come from a lane for backlogs.
	hasCaughtUp bool
}

// target is a partition and the position to fetch it from.
type target struct {
	*entry
	at replica.Position
}

func newFetcher(p *Pool, s share) *fetcher {
	f := &fetcher{
		pool: p, share: s, log: p.log.With().Int32("leader", int32(s.source)).Int("fetcher", s.number).Logger(),
		changed: make(chan struct{}, 1), entries: make(map[key]*entry), busy: make(map[key]*job),
	}
	f.ctx, f.cancel = context.WithCancel(p.ctx)
	return f
}

// add adds partitions, and resets their backoff.
func (f *fetcher) add(places []placement) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, place := range places {
		e := &entry{
			key:         keyOf(place.partition),
			partition:   place.partition,
			backoff:     wait.NewBackoff(firstBackoff, f.pool.cfg.Backoff),
			hasCaughtUp: place.hasCaughtUp,
		}
		f.entries[e.key] = e
		f.enqueueLocked(e)
	}
	wait.Signal(f.changed)
}

// remove returns how many partitions remain.
func (f *fetcher) remove(p *replica.Partition) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if e := f.entries[keyOf(p)]; e != nil {
		delete(f.entries, e.key)
		f.enqueueLocked(e)
	}
	return len(f.entries)
}

// hasLeft reports whether a partition has been removed from this fetcher. A response for that partition must be
// discarded: it may be a former leader's, and another fetcher may be changing the same log.
func (f *fetcher) hasLeft(k key) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.entries[k] == nil
}

// enqueueLocked schedules a read of the entry's position before the next fetch.
func (f *fetcher) enqueueLocked(e *entry) {
	if !e.queued {
		e.queued = true
		f.queue = append(f.queue, e)
	}
}

func (f *fetcher) enqueueAllLocked() {
	for _, e := range f.entries {
		f.enqueueLocked(e)
	}
}

// firstBackoff is short, because the leader may learn of its leadership a few milliseconds after
// this broker does.
const firstBackoff = 20 * time.Millisecond

// backOff removes a partition from the fetches for a time that doubles up to Config.Backoff.
func (f *fetcher) backOff(e *entry) {
	f.session.forget(e.key)
	f.mu.Lock()
	defer f.mu.Unlock()
	if e.until.IsZero() {
		f.delayed = append(f.delayed, e)
	}
	e.until = time.Now().Add(e.backoff.Next())
}

// run fetches until the fetcher is cancelled.
func (f *fetcher) run() {
	defer f.disk.Wait()
	defer f.cancel()
	defer f.disconnect()
	for f.ctx.Err() == nil {
		f.collectJobs()
		targets, next := f.targets(time.Now())
		if len(targets) == 0 && len(f.session.known) == 0 {
			f.pause(f.untilBusyPoll(next))
			continue
		}
		err := f.round(targets, next)
		switch {
		case err == nil:
			if !f.failure.warned.IsZero() {
				f.log.Info().Msg("fetching from the leader again")
			}
			f.clearFailure(&f.failure)
			if f.misrouted {
				f.disconnect()
			}
		case f.ctx.Err() == nil:
			f.disconnect()
			// A leader that has crashed is replaced sooner, which needs no warning here.
			if f.noteFailure(&f.failure, reasonConnection, 2*time.Second) {
				f.log.Warn().Err(err).Int("partitions", f.count()).Msg("fetch from leader failed, retrying")
			}
			f.pause(f.pool.cfg.Backoff)
		}
	}
}

// refreshInterval is how often all positions are read again. Storage can move a log start offset
// without notifying the fetcher.
const refreshInterval = 30 * time.Second

// targets returns the positions that may have changed since the last fetch. It also returns the
// time until the next backoff or throttle ends, or −1. It removes the partitions that must not be
// fetched now from the session.
func (f *fetcher) targets(now time.Time) ([]target, time.Duration) {
	queue, next := f.due(now)
	if cap(f.spare) > 2*len(queue)+maxSpareTargets {
		f.spare = nil
	}
	targets := slices.Grow(f.spare[:0], len(queue))
	f.spare = targets
	for _, e := range queue {
		if f.busy[e.key] != nil {
			continue
		}
		at, ok, err := e.partition.TryPosition()
		if err != nil {
			next = sooner(next, firstBackoff)
			f.session.forget(e.key)
			f.enqueue(e)
			continue
		}
		if !ok || at.Leader != f.source {
			f.session.forget(e.key)
			continue
		}
		if e.partition.AwaitsRepair() {
			f.backOff(e)
			next = sooner(next, e.backoff.Last())
			continue
		}
		if at.Throttled && !f.lane.copiesBacklog() {
			if held := f.pool.cfg.Throttle.Wait(); held > 0 {
				next = sooner(next, held)
				f.session.forget(e.key)
				f.enqueue(e)
				continue
			}
		}
		targets = append(targets, target{e, at})
	}
	return targets, next
}

// sooner returns the shorter of two waits. The first is negative if there is none.
func sooner(next, other time.Duration) time.Duration {
	if next < 0 {
		return other
	}
	return min(next, other)
}

// due empties the queue, after adding the partitions whose backoff has ended.
func (f *fetcher) due(now time.Time) (queue []*entry, next time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next = -1
	if len(f.delayed) > 0 {
		f.delayed = slices.DeleteFunc(f.delayed, func(e *entry) bool {
			left := e.until.Sub(now)
			if left > 0 {
				next = sooner(next, left)
				return false
			}
			e.until = time.Time{}
			f.enqueueLocked(e)
			return true
		})
	}
	if now.Sub(f.refreshed) > refreshInterval {
		f.refreshed = now
		f.enqueueAllLocked()
	}
	queue = f.queue
	f.queue = make([]*entry, 0, min(2*len(queue), maxSpareTargets))
	n := 0
	for _, e := range queue {
		e.queued = false
		switch current := f.entries[e.key]; {
		case current == nil:
			f.session.forget(e.key)
		case current == e && e.until.IsZero():
			queue[n] = e
			n++
		}
	}
	return queue[:n], next
}

func (f *fetcher) enqueue(e *entry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.enqueueLocked(e)
}

func (f *fetcher) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.entries)
}

// endSession makes the next fetch a full one, in a new session.
func (f *fetcher) endSession() {
	f.session = session{id: f.session.id}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.enqueueAllLocked()
}

// pause waits for a signal on changed, or until d has passed unless it is negative.
func (f *fetcher) pause(d time.Duration) {
	if d < 0 {
		wait.Receive(f.ctx, f.changed)
	} else {
		wait.ReceiveWithin(f.ctx, f.changed, d)
	}
}

// round sends one fetch and applies its response. Unless next is negative, the fetch ends by then,
// because another partition becomes due.
func (f *fetcher) round(targets []target, next time.Duration) error {
	if err := f.connect(); err != nil {
		return err
	}
	targets, err := f.confirmStarts(targets)
	if err != nil {
		return err
	}
	targets = f.changeLanes(f.flush(targets))
	next = f.untilBusyPoll(next)
	if f.lane == laneThrottled && f.awaitRate(targets, next) {
		return nil
	}
	if len(targets) == 0 && len(f.session.known) == 0 {
		return nil
	}
	req := f.session.request(targets, f.limits(targets))
	cfg := &f.pool.cfg
	req.ReplicaID = int32(cfg.Node)
	req.ReplicaState.ID, req.ReplicaState.Epoch = int32(cfg.Node), int64(cfg.Epoch())
	wait := cfg.MaxWait
	if next >= 0 {
		wait = min(wait, next+time.Millisecond)
	}
	req.MaxWaitMillis, req.MinBytes = int32(wait.Milliseconds()), cfg.MinBytes
	sent := time.Now()
	result, err := f.request(req, cfg.MaxWait+cfg.Timeout)
	if err != nil {
		return err
	}
	f.noteRoundTrip(time.Since(sent))
	resp, ok := result.(*kmsg.FetchResponse)
	if !ok {
		return fmt.Errorf("unexpected response %T to a Fetch request", result)
	}
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		if code == protocol.ErrFetchSessionIDNotFound {
			f.session.id = 0
		}
		f.endSession()
		if code == protocol.ErrFetchSessionIDNotFound || code == protocol.ErrInvalidFetchSessionEpoch {
			return nil // the next fetch begins a new session
		}
		return code
	}
	requested := f.session.known
	if !f.session.advance(resp.SessionID) {
		f.endSession()
	}
	return f.handleResponse(resp, requested)
}

var errUnknownAddress = errors.New("the leader has no endpoint for the inter-broker listener; check inter.broker.listener.name")

// dialTimeout limits an attempt to connect. The kernel retransmits at growing intervals, so after a
// network outage a new attempt succeeds sooner than a pending one.
const dialTimeout = 4 * time.Second

func (f *fetcher) connect() error {
	if f.conn != nil {
		return nil
	}
	addr, ok := f.pool.cfg.Addr(f.source)
	if !ok {
		return errUnknownAddress
	}
	began := time.Now()
	conn, err := f.dial(addr)
	if err != nil {
		return err
	}
	f.conn, f.connected = conn, time.Now()
	f.noteRoundTrip(f.connected.Sub(began))
	return nil
}

func (f *fetcher) dial(addr string) (Conn, error) {
	if f.pool.cfg.DialBroker != nil {
		ctx, cancel := context.WithTimeout(f.ctx, dialTimeout)
		defer cancel()
		return f.pool.cfg.DialBroker(ctx, f.source, addr)
	}
	ctx, cancel := context.WithTimeout(f.ctx, min(f.pool.cfg.Timeout, dialTimeout))
	defer cancel()
	return f.pool.cfg.Dial(ctx, addr)
}

func (f *fetcher) disconnect() {
	f.misrouted = false
	f.endSession()
	if f.conn != nil {
		_ = f.conn.Close() // the connection is discarded anyway
		f.conn = nil
	}
}

func (f *fetcher) request(req kmsg.Request, timeout time.Duration) (kmsg.Response, error) {
	if f.pool.cfg.DialBroker != nil {
		return f.conn.Request(f.ctx, req)
	}
	ctx, cancel := context.WithTimeout(f.ctx, timeout)
	defer cancel()
	return f.conn.Request(ctx, req)
}
