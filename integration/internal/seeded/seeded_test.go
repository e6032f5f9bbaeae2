package seeded

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	os.Exit(m.Run())
}

func needOverlay(t *testing.T) {
	if !IsExact {
		t.Skip("this test needs the overlay: run scripts/sim test ./integration/internal/seeded")
	}
}

// garbage keeps the compiler from removing allocations.
var garbage []byte

// provokeRuntime makes the runtime collect garbage, and take the processor away during a long system call.
func provokeRuntime() {
	for range 40 {
		garbage = make([]byte, 1<<20)
	}
	pause := unix.NsecToTimeval(15e6)
	_, _ = unix.Select(0, nil, nil, nil, &pause)
}

// chooseAmongEquals reports the outcomes of selects whose cases are all ready at once.
func chooseAmongEquals() (outcome string) {
	first, second := make(chan string, 1), make(chan string, 1)
	first <- "first channel"
	second <- "second channel"
	select {
	case outcome = <-first:
	case outcome = <-second:
	}
	select {
	case <-time.After(time.Second):
		return outcome + ", first timer"
	case <-time.After(time.Second):
		return outcome + ", second timer"
	}
}

// history uses every known source of chance, and returns the order of the events.
func history(t *testing.T, seed uint64) string {
	var events strings.Builder
	Next(seed, nil)
	synctest.Test(t, func(*testing.T) {
		var mu sync.Mutex
		var group sync.WaitGroup
		var table sync.Map
		ctx, cancel := context.WithCancel(context.Background())
		byPointer, byName := map[*int]int{}, map[string]int{}
		for i := range 300 {
			byPointer[new(i)], byName[fmt.Sprint(i)] = i, i
			table.Store(i, i)
			child, stop := context.WithCancel(ctx)
			group.Go(func() {
				defer stop()
				time.Sleep(time.Millisecond)
				mu.Lock()
				time.Sleep(time.Duration(rand.IntN(3)) * time.Millisecond)
				mu.Unlock()
				if i%60 == 0 {
					provokeRuntime()
				}
				fmt.Fprintln(&events, i, chooseAmongEquals())
				runtime.Gosched()
				next, end := iter.Pull(func(yield func(int) bool) {
					time.Sleep(time.Millisecond)
					yield(i)
				})
				pulled, _ := next()
				fmt.Fprintln(&events, pulled, "is pulled")
				end()
				<-child.Done()
				fmt.Fprintln(&events, i, "is cancelled")
			})
		}
		time.Sleep(time.Hour)
		cancel()
		group.Wait()
		for _, i := range byPointer {
			fmt.Fprintln(&events, i)
		}
		for _, i := range byName {
			fmt.Fprintln(&events, i)
		}
		for _, i := range table.Range {
			fmt.Fprintln(&events, i)
		}
	})
	return events.String()
}

func TestSeedDecidesTheHistory(t *testing.T) {
	needOverlay(t)
	first := history(t, 1)
	if history(t, 2) == first {
		t.Error("two seeds have the same history")
	}
	for range 3 {
		if history(t, 1) != first {
			t.Fatal("one seed has two histories")
		}
	}
}

func TestOnlyGoroutinesThatAreNotExemptAreInterrupted(t *testing.T) {
	needOverlay(t)
	var callers []string
	Next(1, func(caller uintptr) {
		if name := runtime.FuncForPC(caller - 1).Name(); strings.Contains(name, "seeded.lock") {
			callers = append(callers, name[strings.LastIndex(name, ".")+1:])
		}
	})
	synctest.Test(t, func(*testing.T) {
		Exempt()
		lockExempt()
		var group sync.WaitGroup
		group.Go(lockInterrupted)
		group.Wait()
	})
	if want := []string{"lockInterrupted"}; !slices.Equal(callers, want) {
		t.Errorf("the callers are %v, want %v", callers, want)
	}
}

func lockExempt() { new(sync.Mutex).Lock() }

func lockInterrupted() { new(sync.RWMutex).RLock() }
