package replay

import "sync"

// broadcast wakes all waiters at the next event.
type broadcast struct {
	mu   sync.Mutex
	next chan struct{} // nil while there are no waiters
}

// wait returns a channel that is closed at the next notify.
func (b *broadcast) wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next == nil {
		b.next = make(chan struct{})
	}
	return b.next
}

func (b *broadcast) notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next != nil {
		close(b.next)
		b.next = nil
	}
}

// Grown returns a channel that is closed when the log has grown since the call.
func (r *Replayer) Grown() <-chan struct{} { return r.grown.wait() }
