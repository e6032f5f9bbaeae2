package statelimit

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/wire/problem"
)

func TestRoomIsMadeBeforeNewObjectsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, calls := New(1600), 0
		go m.Reclaim(t.Context(), func(context.Context) {
			calls++
			if m.Crowded() {
				m.Add(10) // a concurrent request asks for another call, which finds nothing to do
				m.Add(-m.Excess())
			}
		})
		for i := range 1000 {
			if !m.Admits(10, true) || m.Usage().Reached {
				t.Fatalf("object %d meets %+v", i, m.Usage())
			}
			m.Add(10)
			synctest.Wait()
		}
		if calls > 200 {
			t.Errorf("room was made %d times", calls)
		}
	})
}

func TestFruitlessAttemptsPauseAndRefusalsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, calls := New(1600), make(chan struct{}, 100)
		go m.Reclaim(t.Context(), func(context.Context) { calls <- struct{}{} })
		m.Add(1150)
		for range 100 {
			m.Refuse()
			synctest.Wait()
		}
		if len(calls) != 1 || !m.Usage().Reached {
			t.Errorf("%d attempts, and %+v", len(calls), m.Usage())
		}
		if time.Sleep(problem.ReachedFor); m.Usage().Reached {
			t.Error("an old refusal is still reported")
		}
		if m.Add(45); !m.Usage().Reached {
			t.Error("a limit without room for new objects is not reported")
		}
	})
}
