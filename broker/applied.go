package broker

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Replicas applies metadata changes: it leads, follows, stops and deletes replicas.
type Replicas interface {
	// Apply returns once clients can see the change, so that a partition that this broker now leads
	// accepts writes. It is called in order, on a goroutine of the broker. A delta may merge many
	// changes, so that intermediate states are never seen.
	Apply(delta *metadata.Delta, img *metadata.Image)
}

// Applied is the metadata that this broker has applied. The broker responds to clients from this
// image, so that no client is sent to a leader that does not lead yet.
type Applied struct {
	replicas Replicas // may be nil
	notify   func()   // called after every image, may be nil
	image    atomic.Pointer[metadata.Image]
	changed  wait.Broadcast // notified after each image

	mu       sync.Mutex
	expected map[*Expectation]struct{}
}

func newApplied(replicas Replicas, notify func()) *Applied {
	a := &Applied{replicas: replicas, notify: notify, expected: make(map[*Expectation]struct{})}
	a.image.Store(metadata.Empty())
	return a
}

// Publish applies the next image to the replicas. Calls must not overlap.
func (a *Applied) Publish(delta *metadata.Delta, img *metadata.Image) {
	if a.replicas != nil {
		a.replicas.Apply(delta, img)
	}
	a.image.Store(img)
	a.mu.Lock()
	for e := range a.expected {
		e.observe(img)
	}
	a.mu.Unlock()
	a.changed.Notify()
	if a.notify != nil {
		a.notify()
	}
}

// Image returns the newest image that the replicas have applied.
func (a *Applied) Image() *metadata.Image { return a.image.Load() }

// next returns the current image, and a channel that is closed when it is replaced.
func (a *Applied) next() (*metadata.Image, <-chan struct{}) {
	changed := a.changed.Changed()
	return a.image.Load(), changed
}

// Wait returns the first image from now on that fulfils the condition, or ctx's
// error.
func (a *Applied) Wait(ctx context.Context, holds func(*metadata.Image) bool) (*metadata.Image, error) {
	for {
		img, changed := a.next()
		if holds(img) {
			return img, nil
		}
		if !wait.Receive(ctx, changed) {
			return nil, ctx.Err()
		}
	}
}

// WaitApplied waits until the replicas have applied the record at offset.
func (a *Applied) WaitApplied(ctx context.Context, offset int64) error {
	_, err := a.Wait(ctx, func(img *metadata.Image) bool { return img.Offset() >= offset })
	return err
}

// Expectation waits for topics to appear in the applied image, or to disappear from it. It checks
// every image after its creation. A topic that one image creates and the next deletes has therefore
// appeared, and one whose name now belongs to another topic has disappeared.
type Expectation struct {
	applied *Applied
	appear  bool

	// The rest is guarded by applied.mu.
	pending map[string]protocol.UUID // the topic ID at the beginning, if any
	changed wait.Broadcast           // notified when a name leaves pending
}

// ExpectTopics starts watching for the named topics to appear or, if appear is false, to disappear.
// Call it before sending the request to the controller, and close the result.
func (a *Applied) ExpectTopics(appear bool, names []string) *Expectation {
	e := &Expectation{applied: a, appear: appear, pending: make(map[string]protocol.UUID, len(names))}
	a.mu.Lock()
	defer a.mu.Unlock()
	img := a.image.Load()
	for _, name := range names {
		e.pending[name] = protocol.UUID{}
		if t, ok := img.Topic(name); ok {
			e.pending[name] = t.ID
		}
	}
	a.expected[e] = struct{}{}
	e.observe(img)
	return e
}

// Close stops watching.
func (e *Expectation) Close() {
	e.applied.mu.Lock()
	defer e.applied.mu.Unlock()
	delete(e.applied.expected, e)
}

// observe removes the names that are as expected from pending. The caller holds applied.mu.
func (e *Expectation) observe(img *metadata.Image) {
	changed := false
	for name, id := range e.pending {
		if t, ok := img.Topic(name); ok == e.appear || (ok && t.ID != id) {
			delete(e.pending, name)
			changed = true
		}
	}
	if changed {
		e.changed.Notify()
	}
}

// Wait returns when all of names have been seen as expected, or with ctx's error.
func (e *Expectation) Wait(ctx context.Context, names []string) error {
	for {
		e.applied.mu.Lock()
		waiting := false
		for _, name := range names {
			if _, ok := e.pending[name]; ok {
				waiting = true
				break
			}
		}
		changed := e.changed.Changed()
		e.applied.mu.Unlock()
		if !waiting {
			return nil
		}
		if !wait.Receive(ctx, changed) {
			return ctx.Err()
		}
	}
}
