package workqueue

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// expectTurns runs a queue for a minute, and compares the item and the starting time of each turn.
// The scenario fills the queue, and returns what a worker does with an item in its nth turn.
func expectTurns(t *testing.T, workers int, want string, scenario func(q *Queue[string]) func(item string, turn int)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		q, began := New[string](), time.Now()
		handle := scenario(q)
		var mu sync.Mutex
		var got []string
		turns := map[string]int{}
		q.Run(ctx, workers, func(item string) {
			mu.Lock()
			got = append(got, fmt.Sprintf("%s@%v", item, time.Since(began)))
			turns[item]++
			turn := turns[item]
			mu.Unlock()
			handle(item, turn)
		})
		if got := strings.Join(got, " "); got != want {
			t.Errorf("the turns are %s, want %s", got, want)
		}
	})
}

func takeASecond(string, int) { time.Sleep(time.Second) }

func TestItemsWaitOnceInTheOrderOfArrival(t *testing.T) {
	expectTurns(t, 1, "b@0s a@1s c@2s", func(q *Queue[string]) func(string, int) {
		for _, item := range []string{"b", "a", "b", "c", "a"} {
			q.Add(item)
		}
		q.AddAfter("b", 10*time.Second)
		return takeASecond
	})
}

func TestWorkersAreLimited(t *testing.T) {
	expectTurns(t, 2, "a@0s b@1ms c@1s", func(q *Queue[string]) func(string, int) {
		q.Add("a")
		q.AddAfter("b", time.Millisecond)
		q.AddAfter("c", 2*time.Millisecond)
		return takeASecond
	})
}

func TestItemThatIsAddedDuringItsTurnGetsOneMoreAfterwards(t *testing.T) {
	for _, add := range []func(*Queue[string]){
		func(q *Queue[string]) { q.Add("a") },
		func(q *Queue[string]) { q.AddAfter("a", time.Millisecond) },
	} {
		expectTurns(t, 2, "a@0s a@1s", func(q *Queue[string]) func(string, int) {
			q.Add("a")
			return func(_ string, turn int) {
				if turn == 1 {
					add(q)
					add(q)
				}
				time.Sleep(time.Second)
			}
		})
	}
}

func TestBackoffDelaysNoOtherItemAndSurvivesAnAdd(t *testing.T) {
	expectTurns(t, 1, "stuck@0s healthy@0s healthy@0s stuck@1s", func(q *Queue[string]) func(string, int) {
		q.Add("stuck")
		q.Add("healthy")
		return func(item string, turn int) {
			switch {
			case turn > 1:
			case item == "stuck":
				q.Add(item)
				q.AddAfter(item, time.Second)
			default:
				q.Add("stuck")
				q.AddAfter(item, 0)
			}
		}
	})
}

func TestEarliestDelayWins(t *testing.T) {
	expectTurns(t, 1, "a@2s b@3s", func(q *Queue[string]) func(string, int) {
		q.AddAfter("a", 5*time.Second)
		q.AddAfter("b", 3*time.Second)
		q.AddAfter("a", 2*time.Second)
		q.AddAfter("b", 4*time.Second)
		return func(string, int) {}
	})
}

func TestRunWaitsForItsWorkersAndBeginsNoMoreTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		q, finished := New[string](), ""
		q.Add("a")
		q.Add("b")
		q.Run(ctx, 1, func(item string) {
			cancel()
			time.Sleep(time.Second)
			finished += item
		})
		if finished != "a" {
			t.Errorf("the finished turns are %q, want only that of a", finished)
		}
	})
}
