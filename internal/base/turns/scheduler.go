package turns

import (
	"container/list"
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

// Class decides in which order work is admitted.
type Class int8

const (
	// Busy work continues what its connection has just done. The oldest comes first, so busy connections
	// take turns.
	Busy Class = iota
	// Heavy work is expected to take long. The oldest comes first. Light work does not wait behind it.
	Heavy
	// Quiet work follows a pause of its connection. The newest comes first, so that under a lasting
	// overload some clients get their responses in time. After overtakenFor, it gets the class Work.Overtaken.
	Quiet
	// Starting work follows the first work of a new connection, as the later steps of its login do. The
	// oldest comes first. While any waits, no Login is admitted, so that the logins in progress finish.
	Starting
	// Login is the first work of a connection. The newest comes first, because the oldest clients have left.
	Login
	// Woken work sends a small response that has waited for an event. One event can wake thousands.
	Woken
	// Accept is the work of a listener that accepts connections.
	Accept
	classes
)

const (
	// CostPerProcessor is what a round admits for each processor. A small request costs 1.
	CostPerProcessor = 64
	// ImpatientAfter is for how long work must have waited without a break until clients may have given up. A
	// client that closes its connection in a shorter backlog has not waited for a response, so its work still counts.
	ImpatientAfter = 100 * time.Millisecond
	// overtakenFor is how long newer work may overtake Quiet work. A client that still waits then is patient.
	overtakenFor = 3 * time.Second
	// maxNodeHosts bounds the remembered hosts, since a node's address can change with each restart.
	maxNodeHosts = 4096
	// maxDepartures bounds the remembered departures, so that they are soon forgotten after a storm.
	maxDepartures = 64
)

// Work describes what waits for a turn.
type Work struct {
	Class Class
	// Overtaken is Busy or Heavy, and replaces the class Quiet after overtakenFor.
	Overtaken Class
	Cost      int
	// Connections is the number of new connections that wait for Accept work.
	Connections int
	// From is the address of the client.
	From netip.Addr
	// IsUnwanted, if set, reports whether the client has left. It is called before work is admitted from a
	// lasting backlog, and now and then while it waits, because newer work may keep overtaking it.
	IsUnwanted func() bool
}

// ErrUnwanted is the error of work whose client has left.
var ErrUnwanted = errors.New("the client has left while it waited for its turn")

type waiter struct {
	Work
	// admitted receives the duration of the backlog.
	admitted chan time.Duration
	// queue and place are guarded by Scheduler.mu. queue is nil unless the work waits.
	queue *list.List
	place *list.Element
}

func (w *waiter) isUnwanted() bool { return w.IsUnwanted != nil && w.IsUnwanted() }

// leaveLocked reports whether the work has been in a queue.
func (w *waiter) leaveLocked() bool {
	if w.queue == nil {
		return false
	}
	w.queue.Remove(w.place)
	w.queue = nil
	return true
}

// Scheduler admits the client work of one node. It is safe for concurrent use.
type Scheduler struct {
	// awaitRound returns when the next round may begin, with the number of processors that the round is for.
	awaitRound func() (processors int)
	// processors is the number that the current round is for.
	processors atomic.Int64
	// left is what the current round still admits. It is not positive while any work waits.
	left atomic.Int64
	// resuming counts the admitted work whose call of Await has not returned yet.
	resuming atomic.Int64

	mu        sync.Mutex
	queues    [2 * classes]list.List // of *waiter; the second half is for the hosts of nodes
	nodeHosts map[netip.Addr]bool
	// departures counts the clients that have left while they waited, less the calls of TakeDeparture.
	departures int
	// backlogSince is when work began to wait without a break. It is zero unless runRounds is running.
	backlogSince time.Time
	// elsewhere counts the waits of BeginWait, and elsewhereSince is when the first of them began.
	elsewhere      int
	elsewhereSince time.Time
}

// New returns a scheduler for a fixed number of processors. It calls awaitIdle before each round.
func New(processors int, awaitIdle func()) *Scheduler {
	return newScheduler(processors, func() int {
		awaitIdle()
		return processors
	})
}

func newScheduler(processors int, awaitRound func() int) *Scheduler {
	s := &Scheduler{awaitRound: awaitRound, nodeHosts: map[netip.Addr]bool{}}
	s.processors.Store(int64(processors))
	s.left.Store(int64(processors * CostPerProcessor))
	return s
}

// Processors returns the number of processors that the current round is for.
func (s *Scheduler) Processors() int { return int(s.processors.Load()) }

// TryTake charges work to the current round, and reports whether the round admits it.
func (s *Scheduler) TryTake(cost int) bool { return s.left.Add(-int64(cost)) > -int64(cost) }

// Await waits until a round admits the work. It fails if ctx ends first, or with ErrUnwanted.
func (s *Scheduler) Await(ctx context.Context, work Work) error {
	s.mu.Lock()
	if s.TryTake(work.Cost) {
		s.mu.Unlock()
		return nil
	}
	w := &waiter{Work: work, admitted: make(chan time.Duration, 1)}
	s.enqueueLocked(w)
	if s.backlogSince.IsZero() {
		s.backlogSince = time.Now()
		go s.runRounds()
	}
	s.mu.Unlock()

	err := s.awaitAdmission(ctx, w)
	if errors.Is(err, ErrUnwanted) {
		s.AddDeparture()
	}
	if err == nil || !s.withdraw(w) {
		s.resuming.Add(-1)
	}
	return err
}

// withdraw takes work out of its queue. It returns false if the work has been admitted already.
func (s *Scheduler) withdraw(w *waiter) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return w.leaveLocked()
}

func (s *Scheduler) enqueueLocked(w *waiter) {
	w.queue = &s.queues[w.Class]
	if s.nodeHosts[w.From] {
		w.queue = &s.queues[classes+w.Class]
	}
	if w.Class == Quiet || w.Class == Login {
		w.place = w.queue.PushFront(w)
	} else {
		w.place = w.queue.PushBack(w)
	}
}

func (s *Scheduler) awaitAdmission(ctx context.Context, w *waiter) error {
	var waited time.Duration
	for checks := wait.NewBackoff(time.Second, 8*time.Second); ; {
		select {
		case backlog := <-w.admitted:
			if backlog >= ImpatientAfter && w.isUnwanted() {
				return ErrUnwanted
			}
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(checks.Next()):
		}
		if w.isUnwanted() {
			return ErrUnwanted
		}
		if waited += checks.Last(); w.Class == Quiet && waited >= overtakenFor {
			s.endOvertaking(w)
		}
	}
}

// endOvertaking moves Quiet work to a queue that is served in order.
func (s *Scheduler) endOvertaking(w *waiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.Class = w.Overtaken
	if w.leaveLocked() {
		s.enqueueLocked(w)
	}
}

// runRounds returns when no work waits.
func (s *Scheduler) runRounds() {
	for hasBacklog := true; hasBacklog; {
		processors := s.awaitRound()
		s.processors.Store(int64(processors))
		s.awaitResumed(busyPerProcessor * processors)
		hasBacklog = s.admitRound(processors * CostPerProcessor)
	}
}

// awaitResumed waits until the admitted work has resumed, except for some. While the garbage collector ends its
// marking, a goroutine blocks at its first allocation, and the processors look idle. On a throttled host,
// hundreds of logins would be admitted meanwhile.
//
// Unlike the pacer's wait, this wait has no limit. It is for the clients' own work, which more work could only delay.
func (s *Scheduler) awaitResumed(except int) {
	for s.resuming.Load() > int64(except) {
		time.Sleep(busyPollInterval)
	}
}

// admitRound gives each queue with waiters an equal share of a round, and reports whether any work still waits.
func (s *Scheduler) admitRound(perRound int) (hasBacklog bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sharers := make([]*list.List, 0, len(s.queues))
	for i := range s.queues {
		switch queue := &s.queues[i]; {
		case queue.Len() == 0:
		case Class(i)%classes == Login && s.queues[i-int(Login-Starting)].Len() > 0:
			hasBacklog = true
		default:
			sharers = append(sharers, queue)
		}
	}
	left, backlog := perRound, time.Since(s.backlogSince)
	for _, queue := range sharers {
		for spent := 0; queue.Len() > 0 && spent < perRound/len(sharers); {
			w := queue.Front().Value.(*waiter)
			w.leaveLocked()
			s.resuming.Add(1)
			w.admitted <- backlog
			spent, left = spent+w.Cost, left-w.Cost
		}
		hasBacklog = hasBacklog || queue.Len() > 0
	}
	if !hasBacklog {
		s.backlogSince = time.Time{}
		s.left.Store(int64(left))
	}
	return hasBacklog
}

// BeginWait adds admitted work to the Backlog, while it waits for CPU time in another queue. The result ends
// the wait, and reports whether that queue has lasted for ImpatientAfter.
func (s *Scheduler) BeginWait() (end func() (isLasting bool)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.elsewhere++; s.elsewhere == 1 {
		s.elsewhereSince = time.Now()
	}
	return func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.elsewhere--
		return time.Since(s.elsewhereSince) >= ImpatientAfter
	}
}

// AddDeparture records that a client has left while it waited. Await calls it for the work in its queues.
func (s *Scheduler) AddDeparture() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.departures = min(s.departures+1, maxDepartures)
}

// TakeDeparture forgets one recorded departure, and reports whether there was any.
func (s *Scheduler) TakeDeparture() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.departures == 0 {
		return false
	}
	s.departures--
	return true
}

// AddNodeHost records an address at which this node has reached another node.
func (s *Scheduler) AddNodeHost(address netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.nodeHosts) >= maxNodeHosts {
		clear(s.nodeHosts) // The next connection to each node adds its host again.
	}
	s.nodeHosts[address] = true
}

// IsNodeHost reports whether AddNodeHost has recorded an address.
func (s *Scheduler) IsNodeHost(address netip.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nodeHosts[address]
}

// Backlog is the work that waits.
type Backlog struct {
	// Logins are the connections that wait for their first turn, and Requests is all later work.
	Logins, Requests int
	// Duration is for how long work has waited without a break.
	Duration time.Duration
}

// Backlog returns the work that waits now. A nil scheduler has none.
func (s *Scheduler) Backlog() (b Backlog) {
	if s == nil {
		return b
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.queues {
		switch Class(i) % classes {
		case Login:
			b.Logins += s.queues[i].Len()
		case Busy, Heavy, Quiet, Starting, Woken:
			b.Requests += s.queues[i].Len()
		case Accept:
			for place := s.queues[i].Front(); place != nil; place = place.Next() {
				b.Logins += place.Value.(*waiter).Connections
			}
		}
	}
	if !s.backlogSince.IsZero() {
		b.Duration = time.Since(s.backlogSince)
	}
	if s.elsewhere > 0 {
		b.Requests, b.Duration = b.Requests+s.elsewhere, max(b.Duration, time.Since(s.elsewhereSince))
	}
	return b
}
