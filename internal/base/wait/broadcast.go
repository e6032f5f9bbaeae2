package wait

import "sync"

// Broadcast wakes all goroutines that wait for a change. The zero value is ready for use.
//
// A waiter that calls Changed before it reads the state misses no change, provided that the writer
// calls Notify after it has changed the state. If one mutex guards the state and both calls, the
// order does not matter.
type Broadcast struct {
	mu   sync.Mutex    // a leaf
	next chan struct{} // nil while there are no waiters
}

// Changed returns a channel that the next Notify closes.
func (b *Broadcast) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next == nil {
		b.next = make(chan struct{})
	}
	return b.next
}

// Notify wakes the current waiters. It does not block, and later waiters do not see it.
func (b *Broadcast) Notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next != nil {
		close(b.next)
		b.next = nil
	}
}
