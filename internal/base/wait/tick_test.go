package wait

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestPeriodicTasksShareTheirWakeUps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = 10 * time.Second
		var tasks sync.WaitGroup
		var mu sync.Mutex
		wakeUps := make(map[int64]bool)
		for _, interval := range []time.Duration{250 * time.Millisecond, 500 * time.Millisecond, time.Second, time.Second} {
			time.Sleep(7 * time.Millisecond) // each task starts at another time of the fake clock
			tasks.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), length)
				defer cancel()
				ticks := 0
				for ; Tick(ctx, interval); ticks++ {
					mu.Lock()
					wakeUps[time.Now().UnixNano()] = true
					mu.Unlock()
					time.Sleep(time.Millisecond) // the task's work does not delay its next tick
				}
				if want := int(length / interval); ticks != want {
					t.Errorf("%d ticks of %v, want %d", ticks, interval, want)
				}
			})
		}
		tasks.Wait()
		if len(wakeUps) != 40 {
			t.Errorf("%d wake-ups, want the 40 of the shortest interval", len(wakeUps))
		}
	})
}
