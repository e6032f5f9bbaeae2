package turns

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// world is a scheduler for one processor, whose first round is used up. The test begins each further round.
type world struct {
	*Scheduler
	t    *testing.T
	idle chan struct{}

	mu       sync.Mutex
	admitted []string
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, idle: make(chan struct{})}
		defer close(w.idle)
		w.Scheduler = New(1, func() { <-w.idle })
		if !w.TryTake(CostPerProcessor-1) || !w.TryTake(1000) || w.TryTake(1) {
			t.Fatal("the first round does not admit exactly the work that begins within its cost")
		}
		test(w)
	})
}

// add lets work wait, in the order of the names.
func (w *world) add(ctx context.Context, work Work, names ...string) {
	for _, name := range names {
		go func() {
			if w.Await(ctx, work) == nil {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.admitted = append(w.admitted, name)
			}
		}()
		synctest.Wait()
	}
}

// expectRound runs a round, and checks the sorted names of the work that it admits.
func (w *world) expectRound(want string) {
	w.t.Helper()
	w.idle <- struct{}{}
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	slices.Sort(w.admitted)
	if got := strings.Join(w.admitted, " "); got != want {
		w.t.Errorf("the round has admitted %q, want %q", got, want)
	}
	w.admitted = nil
}

const half = CostPerProcessor / 2

func TestQuietWorkAndLoginsAreAdmittedNewestFirst(t *testing.T) {
	oldestFirst, newestFirst := []string{"a b", "c d", "e"}, []string{"d e", "b c", "a"}
	for class, rounds := range map[Class][]string{Busy: oldestFirst, Starting: oldestFirst, Quiet: newestFirst, Login: newestFirst} {
		inWorld(t, func(w *world) {
			w.add(w.t.Context(), Work{Class: class, Cost: half}, "a", "b", "c", "d", "e")
			for _, want := range rounds {
				if w.TryTake(1) {
					t.Error("new work passes the work that waits")
				}
				w.expectRound(want)
			}
			if !w.TryTake(half) || w.TryTake(1) {
				t.Error("new work does not get exactly the rest of the last round")
			}
		})
	}
}

func TestNoQueueStarvesAnother(t *testing.T) {
	inWorld(t, func(w *world) {
		node := netip.MustParseAddr("10.0.0.1")
		w.AddNodeHost(node)
		w.add(w.t.Context(), Work{Class: Login, Cost: half, From: node}, "node")
		w.add(w.t.Context(), Work{Class: Quiet, Cost: 1}, "quiet")
		w.add(w.t.Context(), Work{Class: Login, Cost: half}, "login1", "login2", "login3")
		w.add(w.t.Context(), Work{Class: Busy, Cost: 1000}, "busy1", "busy2", "busy3")
		w.expectRound("busy1 login3 node quiet")
		w.expectRound("busy2 login2")
	})
}

func TestQuietWorkIsOvertakenOnlyForAWhile(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add(w.t.Context(), Work{Class: Quiet, Overtaken: Heavy, Cost: half}, "heavy1")
		time.Sleep(time.Millisecond)
		w.add(w.t.Context(), Work{Class: Quiet, Overtaken: Heavy, Cost: half}, "heavy2")
		w.add(w.t.Context(), Work{Class: Quiet, Cost: 1}, "light")
		time.Sleep(overtakenFor)
		w.add(w.t.Context(), Work{Class: Quiet, Cost: half}, "a", "b", "c")
		w.expectRound("c heavy1 light")
	})
}

func TestLoginsInProgressFinishBeforeOthersBegin(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add(w.t.Context(), Work{Class: Starting, Cost: half}, "a", "b", "c")
		w.add(w.t.Context(), Work{Class: Login, Cost: half}, "new")
		w.expectRound("a b")
		w.expectRound("c")
		w.expectRound("new")
	})
}

func TestBacklogCountsOnlyWorkThatStillWaits(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx, leave := context.WithCancel(w.t.Context())
		w.add(ctx, Work{Class: Login, Cost: 1}, "left")
		w.add(w.t.Context(), Work{Class: Quiet, Cost: 1, IsUnwanted: func() bool { return true }}, "unwanted")
		w.add(w.t.Context(), Work{Class: Login, Cost: 1, IsUnwanted: func() bool { return false }}, "login")
		w.add(w.t.Context(), Work{Class: Busy, Cost: 1}, "busy")
		time.Sleep(time.Minute)
		leave()
		synctest.Wait()
		before := w.Backlog()
		w.expectRound("busy login")
		if got, want := fmt.Sprint(before, w.Backlog()), "{1 1 1m0s} {0 0 0s}"; got != want {
			t.Errorf("the backlogs before and after the round are %s, want %s", got, want)
		}
	})
}

func TestOnlyClientsThatLeaveCountAsDepartures(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add(w.t.Context(), Work{Class: Quiet, Cost: 1, IsUnwanted: func() bool { return false }}, "patient")
		if w.Await(w.t.Context(), Work{Class: Quiet, Cost: 1, IsUnwanted: func() bool { return true }}) == nil {
			t.Error("unwanted work is admitted")
		}
		w.expectRound("patient")
		if !w.TakeDeparture() || w.TakeDeparture() {
			t.Error("the scheduler has not recorded exactly one departure")
		}
	})
}

func TestWorkThatBlocksDoesNotDelayTheNextRound(t *testing.T) {
	signal, err := NewIdleSignal()
	if err != nil {
		t.Fatal(err)
	}
	defer signal.Close()
	s, blocked := New(1, signal.Await), make(chan struct{})
	defer close(blocked)
	var admitted sync.WaitGroup
	for range 20 * CostPerProcessor {
		admitted.Add(1)
		go func() {
			if err := s.Await(t.Context(), Work{Cost: 1}); err != nil {
				t.Error(err)
			}
			admitted.Done()
			<-blocked
		}()
	}
	admitted.Wait()
	if backlog := s.Backlog(); backlog != (Backlog{}) {
		t.Errorf("the backlog is %+v", backlog)
	}
}

func TestBacklogCountsWorkThatWaitsElsewhere(t *testing.T) {
	inWorld(t, func(w *world) {
		if w.BeginWait()() {
			t.Error("a brief wait counts as lasting")
		}
		endFirst := w.BeginWait()
		time.Sleep(time.Minute)
		endSecond := w.BeginWait()
		during := w.Backlog()
		if got, want := fmt.Sprint(during, endFirst(), endSecond(), w.Backlog()), "{0 2 1m0s} true true {0 0 0s}"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

// A check that blocks stands for a goroutine that waits for the garbage collector.
func TestNoRoundBeginsWhileMuchAdmittedWorkHasNotResumed(t *testing.T) {
	inWorld(t, func(w *world) {
		resume := make(chan struct{})
		blocked := Work{Class: Busy, Cost: 1, IsUnwanted: func() bool { <-resume; return false }}
		w.add(w.t.Context(), blocked, slices.Repeat([]string{"a"}, CostPerProcessor)...)
		w.add(w.t.Context(), Work{Class: Busy, Cost: 1}, "b")
		time.Sleep(ImpatientAfter)
		w.expectRound("")
		w.expectRound("")
		close(resume)
		time.Sleep(2 * busyPollInterval)
		synctest.Wait()
		if len(w.admitted) != CostPerProcessor+1 || w.resuming.Load() != 0 {
			t.Errorf("the rounds have admitted %v, and %d have not resumed", w.admitted, w.resuming.Load())
		}
	})
}
