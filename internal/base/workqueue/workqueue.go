// Package workqueue hands items to a limited number of workers, at once or after a delay.
//
// An item waits at most once, however often it is added. It has one worker at a time, so a slow item
// cannot occupy all workers. An item that is added during its turn gets another turn afterwards.
// Items that are due take their turns in the order in which they became due.
//
// The queue's lock is a leaf, and no method but Run blocks, so callers may hold their own locks.
package workqueue

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

// Queue holds the items that wait for a worker. It is safe for concurrent use.
type Queue[T comparable] struct {
	wake chan struct{} // size 1, because Run looks at the whole queue after each signal
	// resized replaces Run's number of workers, unless it is 0.
	resized atomic.Int64

	mu sync.Mutex
	// waiting holds the items whose next turn has not begun, and when it is due. The zero time means now.
	waiting map[T]time.Time
	// running holds the items whose turn is in progress, and whether Add has asked for another turn.
	running map[T]bool
	ready   []T // the items that are due and not running
	// delayed is sorted by time, and then by arrival. An entry that differs from waiting is obsolete.
	delayed []delayedItem[T]
}

type delayedItem[T comparable] struct {
	item T
	due  time.Time
}

// New returns an empty queue.
func New[T comparable]() *Queue[T] {
	return &Queue[T]{wake: make(chan struct{}, 1), waiting: map[T]time.Time{}, running: map[T]bool{}}
}

// Add queues an item. It never ends a backoff: an item that is already waiting keeps its place or its delay,
// and so does an item whose current turn calls AddAfter.
func (q *Queue[T]) Add(item T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, ok := q.running[item]; ok {
		q.running[item] = true
	} else if _, ok := q.waiting[item]; !ok {
		q.makeDueLocked(item)
		wait.Signal(q.wake)
	}
}

// AddAfter queues an item after a delay, unless the item is already due earlier.
func (q *Queue[T]) AddAfter(item T, delay time.Duration) {
	due := time.Now().Add(delay)
	q.mu.Lock()
	defer q.mu.Unlock()
	if earlier, ok := q.waiting[item]; ok && !due.Before(earlier) {
		return
	}
	q.waiting[item] = due
	i := sort.Search(len(q.delayed), func(i int) bool { return q.delayed[i].due.After(due) })
	q.delayed = slices.Insert(q.delayed, i, delayedItem[T]{item, due})
	if i == 0 {
		wait.Signal(q.wake)
	}
}

func (q *Queue[T]) makeDueLocked(item T) {
	q.waiting[item] = time.Time{}
	if _, ok := q.running[item]; !ok {
		q.ready = append(q.ready, item)
	}
}

// Run calls handle for each item that is due, on at most the given number of goroutines, which exist only
// while they have work. It returns when ctx has ended and all calls have returned.
func (q *Queue[T]) Run(ctx context.Context, workers int, handle func(T)) {
	var group sync.WaitGroup
	defer group.Wait()
	for ctx.Err() == nil {
		if item, ok := q.Begin(cmp.Or(int(q.resized.Load()), workers)); ok {
			group.Go(func() {
				handle(item)
				q.End(item)
			})
		} else if due, ok := q.nextDelayed(); ok {
			wait.ReceiveWithin(ctx, q.wake, time.Until(due))
		} else {
			wait.Receive(ctx, q.wake)
		}
	}
}

// Resize replaces the number of workers that Run is given, which may then be 0. Turns that have begun continue.
func (q *Queue[T]) Resize(workers int) {
	q.resized.Store(int64(workers))
	wait.Signal(q.wake)
}

// Begin starts the turn of the next item. It reports false if no item is due, or if all workers are busy.
// Tests use Begin and End instead of Run, in order to choose when each turn takes place.
func (q *Queue[T]) Begin(workers int) (item T, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.delayed) > 0 && time.Until(q.delayed[0].due) <= 0 {
		first := pop(&q.delayed)
		if q.waiting[first.item].Equal(first.due) {
			q.makeDueLocked(first.item)
		}
	}
	if len(q.ready) == 0 || len(q.running) >= workers {
		return item, false
	}
	item = pop(&q.ready)
	delete(q.waiting, item)
	q.running[item] = false
	return item, true
}

// End ends the turn of an item that Begin has returned.
func (q *Queue[T]) End(item T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	wasAdded := q.running[item]
	delete(q.running, item)
	if due, isWaiting := q.waiting[item]; (isWaiting || wasAdded) && due.IsZero() {
		q.makeDueLocked(item)
	}
	wait.Signal(q.wake)
}

func (q *Queue[T]) nextDelayed() (due time.Time, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.delayed) == 0 {
		return due, false
	}
	return q.delayed[0].due, true
}

// pop removes the first element, and clears its slot so that the array does not keep it alive.
func pop[E any](s *[]E) E {
	first := (*s)[0]
	clear((*s)[:1])
	*s = (*s)[1:]
	return first
}
