package coordinator

import (
	"testing"
	"testing/synctest"
)

func (m *sums) Combines(event any) bool {
	_, ok := event.(independent)
	return ok
}

func TestQueuedWritesShareABatchUnlessOneIsTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		defer w.end()
		w.topic(1)
		synctest.Wait()
		resume := make(chan struct{})
		w.c.Tell(stall{resume})
		synctest.Wait()
		var calls []*Call
		for _, event := range []any{independent{8}, independent{8}, get{"big"}, independent{8}, independent{maxBatch}, independent{8}} {
			calls = append(calls, w.c.Submit(0, event))
		}
		close(resume)
		// An independent write returns the number of records replayed before it.
		for i, want := range []string{"0", "0", "2", "2", "UNKNOWN_SERVER_ERROR", "3"} {
			if got := answer(calls[i]); got != want {
				t.Errorf("call %d: got %s, want %s", i, got, want)
			}
		}
	})
}

func TestTaskDoesNotHoldUpTheLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		defer w.end()
		w.topic(1)
		synctest.Wait()
		result := make(chan any)
		w.c.Tell(background{result})
		w.expect(add{"a"}, "1")
		result <- add{"a"}
		synctest.Wait()
		w.expect(get{"a"}, "2")
	})
}
