package peer

import (
	"context"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

const (
	// linksPerBroker is how many requests to one broker can be in flight. With one, a partition
	// that waits for a slow follower would delay all others.
	linksPerBroker = 4
	// maxBatchWeight keeps a request far below the receiver's limits. A heavier item goes alone.
	maxBatchWeight = 4096
	// idleTimeout closes a link before the receiver would.
	idleTimeout = time.Minute
)

// Item is one entry of a request.
type Item[K comparable] interface {
	// Key is what the response identifies the entry by. A batch has each key once.
	Key() K
	// Weight is the number of partitions that the entry names.
	Weight() int
}

// Batcher sends items to brokers in batches. Its callers bound the number of items.
type Batcher[K comparable, T Item[K]] struct {
	dial  Dial
	send  func(context.Context, *Link, []T)
	added chan struct{} // size 1: there are new queues

	mu     sync.Mutex
	queues map[protocol.NodeID]*queue[T]
	start  []*queue[T] // those without goroutines
}

// queue is what waits for one broker. Batcher.mu guards items, cancel and stale.
type queue[T any] struct {
	broker protocol.NodeID
	wake   chan struct{} // size 1: there are items
	items  []T
	cancel [linksPerBroker]context.CancelFunc // of the requests in flight
	stale  [linksPerBroker]bool               // the connection may lead to a process that has ended
}

// NewBatcher returns a batcher that calls send for each batch.
func NewBatcher[K comparable, T Item[K]](dial Dial, send func(context.Context, *Link, []T)) *Batcher[K, T] {
	return &Batcher[K, T]{dial: dial, send: send, added: make(chan struct{}, 1), queues: make(map[protocol.NodeID]*queue[T])}
}

// Add queues an item. It does not block.
func (b *Batcher[K, T]) Add(broker protocol.NodeID, item T) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queues[broker]
	if q == nil {
		q = &queue[T]{broker: broker, wake: make(chan struct{}, 1)}
		b.queues[broker], b.start = q, append(b.start, q)
		wait.Signal(b.added)
	}
	q.items = append(q.items, item)
	wait.Signal(q.wake)
}

// Interrupt cancels the requests in flight to a broker that has failed or restarted. Later
// requests use new connections.
func (b *Batcher[K, T]) Interrupt(broker protocol.NodeID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if q := b.queues[broker]; q != nil {
		for i, cancel := range q.cancel {
			q.stale[i] = true
			if cancel != nil {
				cancel()
			}
		}
	}
}

// Run sends batches until ctx ends. Items that are still queued then are dropped.
func (b *Batcher[K, T]) Run(ctx context.Context) {
	var links sync.WaitGroup
	defer links.Wait()
	for {
		select {
		case <-b.added:
		case <-ctx.Done():
			return
		}
		b.mu.Lock()
		for _, q := range b.start {
			for i := range linksPerBroker {
				links.Go(func() { b.serve(ctx, q, i) })
			}
		}
		b.start = nil
		b.mu.Unlock()
	}
}

func (b *Batcher[K, T]) serve(ctx context.Context, q *queue[T], index int) {
	link := &Link{Broker: q.broker, Dial: b.dial}
	defer link.Close()
	idle := time.NewTimer(idleTimeout)
	defer idle.Stop()
	for {
		select {
		case <-q.wake:
			sending, cancel := context.WithCancel(ctx)
			items, stale := b.take(q, index, cancel)
			if stale {
				link.Close()
			}
			if len(items) > 0 {
				b.send(sending, link, items)
			}
			cancel()
			idle.Reset(idleTimeout)
		case <-idle.C:
			link.Close()
		case <-ctx.Done():
			return
		}
	}
}

// take removes the next batch from the queue, and registers the request's cancel function.
func (b *Batcher[K, T]) take(q *queue[T], index int, cancel context.CancelFunc) (items []T, stale bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q.cancel[index], q.stale[index], stale = cancel, false, q.stale[index]
	keys := make(map[K]bool)
	n := 0
	for weight := 0; n < len(q.items); n++ {
		item := q.items[n]
		if weight += item.Weight(); (n > 0 && weight > maxBatchWeight) || keys[item.Key()] {
			break
		}
		keys[item.Key()] = true
	}
	items = q.items[:n:n]
	if q.items = q.items[n:]; len(q.items) > 0 {
		wait.Signal(q.wake)
	} else {
		q.items = nil
	}
	return items, stale
}
