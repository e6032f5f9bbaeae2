package sim

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"syscall"
	"time"
)

// maxRunBytes is several times what the longest run allocates.
const maxRunBytes = 4 << 30

// watchMemory panics with all stacks at the first collection that the memory limit has started.
// That ends a loop in which no simulated time passes, and which would otherwise exhaust the machine.
func watchMemory(earlier uint64) {
	runtime.AddCleanup(new(*int), func(struct{}) {
		if automaticCollections() > earlier {
			debug.SetTraceback("all")
			panic(fmt.Sprintf("a run has allocated %d MiB; look for a busy loop in these stacks", maxRunBytes>>20))
		}
		watchMemory(earlier)
	}, struct{}{})
}

func automaticCollections() uint64 {
	sample := []metrics.Sample{{Name: "/gc/cycles/automatic:gc-cycles"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// maxStepCPUTime is far more than any step takes, also with the race detector.
const maxStepCPUTime = time.Minute

// watchForSpinning panics with all stacks if the process uses maxStepCPUTime without a step. That ends a loop
// that allocates nothing. It must be called outside the bubble, whose clock stands still in such a loop.
func watchForSpinning(steps *atomic.Int64) (stop func()) {
	stopped := make(chan struct{})
	// A process's first timer takes a lock. If the goroutine below were preempted with that lock, the bubble's
	// time would pass while the driver waits for it.
	ticks := time.Tick(maxStepCPUTime / 10)
	go func() {
		for seen, since := steps.Load(), cpuTime(); cpuTime()-since < maxStepCPUTime; {
			select {
			case <-stopped:
				return
			case <-ticks:
			}
			if now := steps.Load(); now != seen {
				seen, since = now, cpuTime()
			}
		}
		debug.SetTraceback("all")
		panic(fmt.Sprintf("a step has taken %v of CPU time; look for a busy loop in these stacks", maxStepCPUTime))
	}()
	return func() { close(stopped) }
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // It fails only for invalid arguments.
	return time.Duration(usage.Utime.Nano())
}
