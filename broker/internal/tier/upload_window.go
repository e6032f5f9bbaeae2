package tier

import (
	"context"
	"sync"

	"github.com/klamm/klamm/internal/base/wait"
)

// uploadSlots limits the segments that all partitions together upload at a time. Unlike that of a
// semaphore, its size can change.
type uploadSlots struct {
	mu         sync.Mutex
	size, used int
	freed      wait.Broadcast
}

func (u *uploadSlots) resize(size int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.size = size
	u.freed.Notify()
}

func (u *uploadSlots) acquire(ctx context.Context) error {
	for {
		ok, freed := u.tryAcquire()
		if ok {
			return nil
		}
		if !wait.Receive(ctx, freed) {
			return ctx.Err()
		}
	}
}

// tryAcquire takes a slot. If none is free, it returns a channel that is closed when one may be.
func (u *uploadSlots) tryAcquire() (ok bool, freed <-chan struct{}) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.used >= u.size {
		return false, u.freed.Changed()
	}
	u.used++
	return true, nil
}

func (u *uploadSlots) release() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.used--
	u.freed.Notify()
}
