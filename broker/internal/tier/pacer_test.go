package tier

import (
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"
)

func TestTransfersThatWaitForTheRateLimitBeginOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pacer
		p.rate.Store(1 << 20)
		start, queue := time.Now(), semaphore.NewWeighted(1)
		began := make([]time.Duration, 4)
		var transfers sync.WaitGroup
		for i := range began {
			transfers.Go(func() {
				leave, err := p.admit(t.Context(), queue)
				if err != nil {
					t.Error(err)
					return
				}
				defer leave()
				began[i] = time.Since(start).Round(time.Minute)
				time.Sleep(time.Millisecond) // opening a segment takes time, in which others could pass
				p.add(60 << 20)
			})
		}
		transfers.Wait()
		slices.Sort(began)
		if want := []time.Duration{0, time.Minute, 2 * time.Minute, 3 * time.Minute}; !slices.Equal(began, want) {
			t.Errorf("transfers of a minute each began at %v, want %v", began, want)
		}
	})
}

func TestStalledTransferDoesNotHoldTheQueueForTheRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pacer
		p.rate.Store(1 << 20)
		queue := semaphore.NewWeighted(1)
		for range 2 { // The bubble would deadlock if the first kept its place.
			leave, err := p.admit(t.Context(), queue)
			must(t, err)
			defer leave()
		}
	})
}

func TestTransfersWithoutALimitLeaveNoDebt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pacer
		p.setRate(math.MaxInt64)
		p.add(1 << 30)
		if p.setRate(1000); p.delay() > 0 {
			t.Error("a new limit charges an earlier transfer")
		}
	})
}
