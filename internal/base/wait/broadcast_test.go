package wait

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestBroadcastWakesOnlyEarlierWaiters(t *testing.T) {
	var b Broadcast
	b.Notify()
	first, second := b.Changed(), b.Changed()
	if IsClosed(first) {
		t.Fatal("a waiter saw an earlier notification")
	}
	b.Notify()
	b.Notify()
	if !IsClosed(first) || !IsClosed(second) {
		t.Error("a waiter was not woken")
	}
	if IsClosed(b.Changed()) {
		t.Error("the next waiter got a closed channel")
	}
}

// A missed change leaves a waiter blocked, which synctest reports as a deadlock.
func TestBroadcastLosesNoChange(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		const changes = 1000
		var (
			b       Broadcast
			state   atomic.Int32
			waiters sync.WaitGroup
		)
		for range 4 {
			waiters.Go(func() {
				for changed := b.Changed(); state.Load() < changes; changed = b.Changed() {
					<-changed
				}
			})
		}
		for range changes {
			state.Add(1)
			b.Notify()
		}
		waiters.Wait()
	})
}
