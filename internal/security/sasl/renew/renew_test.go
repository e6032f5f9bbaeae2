package renew

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

func TestCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fetches atomic.Int64
		var down atomic.Bool
		cache := New(func() (Credential[int64], error) {
			n := fetches.Add(1)
			time.Sleep(2 * time.Second)
			if down.Load() {
				return Credential[int64]{}, errors.New("down")
			}
			return Credential[int64]{n, time.Now().Add(time.Minute), time.Now().Add(time.Hour)}, nil
		}, zerolog.Nop())
		expect := func(why string, want int64, wait time.Duration) {
			t.Helper()
			start := time.Now()
			got, err := cache.Get(t.Context())
			if got != want || (err != nil) != (want == 0) || time.Since(start) != wait {
				t.Fatalf("%s: got %d, %v after %s", why, got, err, time.Since(start))
			}
		}

		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := cache.Get(impatient); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v", err)
		}
		expect("joins the running fetch", 1, time.Second)
		time.Sleep(time.Minute)
		expect("does not wait for a renewal", 1, 0)
		time.Sleep(3 * time.Second)
		expect("renewed", 2, 0)
		cache.Discard()
		expect("discarded", 3, 2*time.Second)

		down.Store(true)
		time.Sleep(time.Minute)
		expect("starts a renewal that fails", 3, 0)
		time.Sleep(2500 * time.Millisecond)
		expect("keeps the valid credential", 3, 0)
		time.Sleep(time.Hour)
		expect("expired", 0, 2*time.Second)
		expect("repeats the error without a fetch", 0, 0)
		down.Store(false)
		time.Sleep(minInterval)
		expect("recovered", 6, 2*time.Second)
	})
}
