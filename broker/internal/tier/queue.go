package tier

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/base/wait"
)

// queue holds each waiting item once, in the order of arrival.
type queue[T comparable] struct {
	wake chan struct{} // size 1

	mu      sync.Mutex
	items   []T
	waiting map[T]bool
}

func newQueue[T comparable]() *queue[T] {
	return &queue[T]{wake: make(chan struct{}, 1), waiting: make(map[T]bool)}
}

func (q *queue[T]) add(item T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.waiting[item] {
		q.items, q.waiting[item] = append(q.items, item), true
		wait.Signal(q.wake)
	}
}

func (q *queue[T]) take() (item T, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if ok = len(q.items) > 0; ok {
		item = q.items[0]
		clear(q.items[:1])
		q.items = q.items[1:]
		delete(q.waiting, item)
	}
	return item, ok
}

// run handles items on up to that many goroutines until ctx ends.
func (q *queue[T]) run(ctx context.Context, workers int, handle func(T)) {
	var group errgroup.Group
	group.SetLimit(workers)
	for wait.Receive(ctx, q.wake) {
		for item, ok := q.take(); ok && ctx.Err() == nil; item, ok = q.take() {
			group.Go(func() error { handle(item); return nil })
		}
	}
	_ = group.Wait() // no worker returns an error
}
