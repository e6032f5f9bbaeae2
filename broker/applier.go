package broker

import (
	"context"
	"sync"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
)

// maxQueuedImages bounds the images that wait while a disk is slow. Beyond it they are merged.
const maxQueuedImages = 128

// applier hands the metadata to the broker on a goroutine of its own. Applying opens and
// deletes logs, which must not hold up Raft, the controller or the other subscribers.
type applier struct {
	to   Subscriber
	wake chan struct{} // size 1: the queue is not empty

	mu    sync.Mutex // a leaf
	queue []published
}

type published struct {
	delta *metadata.Delta
	img   *metadata.Image
}

func newApplier(to Subscriber) *applier { return &applier{to: to, wake: make(chan struct{}, 1)} }

// Publish implements Subscriber. It does not block.
func (a *applier) Publish(delta *metadata.Delta, img *metadata.Image) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.queue) >= maxQueuedImages {
		earlier := make([]*metadata.Delta, len(a.queue))
		for i, p := range a.queue {
			earlier[i] = p.delta
		}
		delta, a.queue = delta.Merged(earlier), nil
	}
	a.queue = append(a.queue, published{delta, img})
	wait.Signal(a.wake)
}

// run applies the images in order until ctx ends.
func (a *applier) run(ctx context.Context) {
	for ctx.Err() == nil {
		if next, ok := a.take(); ok {
			a.to.Publish(next.delta, next.img)
			continue
		}
		select {
		case <-a.wake:
		case <-ctx.Done():
		}
	}
}

func (a *applier) take() (next published, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.queue) == 0 {
		return next, false
	}
	next, a.queue[0] = a.queue[0], published{}
	a.queue = a.queue[1:]
	return next, true
}
