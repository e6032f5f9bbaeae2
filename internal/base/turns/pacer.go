package turns

import (
	"math"
	"runtime/metrics"
	"time"

	"github.com/klamm/klamm/internal/base/system"
)

const (
	// minProcessors is the fewest processors that a round is for, unless GOMAXPROCS is lower. The Go runtime
	// has the same minimum under a CPU limit.
	minProcessors = 2
	// headroom is the number of processors that a round is for, for each core that the process has used. It
	// lets the rounds grow until the host provides no more CPU time.
	headroom = 4
	// usageWindow is the time over which the use of cores is averaged. It is the usual period of a cgroup's
	// CPU limit, so it includes the pause that follows a burst.
	usageWindow = 100 * time.Millisecond
	// A window ends early, but not before minUsageWindow, once the process has used the CPU time of
	// earlyWindowEnd. So the rounds of a large host reach their full size within a few tens of milliseconds.
	minUsageWindow = 10 * time.Millisecond
	earlyWindowEnd = 50 * time.Millisecond
	// maxRoundTime is the CPU time for each processor after which the next round begins in any case, so that
	// background work cannot starve the clients.
	maxRoundTime = 10 * time.Millisecond
	// busyPerProcessor is how many goroutines for each processor may still be busy when the next round begins.
	// They keep the processors working until the next count.
	busyPerProcessor = 8
	// busyPollInterval is the pause between two counts of the busy goroutines.
	busyPollInterval = time.Millisecond
)

// NewForProcess returns a scheduler whose rounds follow the CPU time that this process gets, up to a number
// of processors. It calls awaitIdle before each round.
func NewForProcess(maxProcessors int, awaitIdle func()) *Scheduler {
	p := newPacer(maxProcessors, awaitIdle, new(thisProcess))
	return newScheduler(p.processors, p.awaitRound)
}

// A process reports how much it computes.
type process interface {
	// cpuTime returns the user and system time of all threads so far.
	cpuTime() time.Duration
	// busyGoroutines counts the goroutines that run or are runnable, including the caller.
	busyGoroutines() int
}

// pacer decides when a round begins, and for how many processors it is. Only runRounds uses it.
type pacer struct {
	maxProcessors int
	awaitIdle     func()
	process       process

	processors int
	// windowStart is when the current window began, and windowStartCPU is the CPU time of the process then.
	windowStart    time.Time
	windowStartCPU time.Duration
}

func newPacer(maxProcessors int, awaitIdle func(), process process) *pacer {
	return &pacer{
		maxProcessors:  maxProcessors,
		awaitIdle:      awaitIdle,
		process:        process,
		processors:     min(minProcessors, maxProcessors),
		windowStart:    time.Now(),
		windowStartCPU: process.cpuTime(),
	}
}

// awaitRound waits until a processor is idle, and returns the number of processors for the next round.
func (p *pacer) awaitRound() (processors int) {
	p.awaitIdle()
	if p.maxProcessors <= minProcessors {
		return p.processors
	}
	p.measure()
	if !p.isBusy() {
		return p.processors
	}
	for began := p.process.cpuTime(); ; {
		time.Sleep(busyPollInterval)
		p.measure()
		if !p.isBusy() || p.process.cpuTime()-began >= time.Duration(p.processors)*maxRoundTime {
			return p.processors
		}
	}
}

// isBusy reports whether the round's processors have enough work. awaitIdle cannot tell that if the runtime
// has more processors, because it then has an idle one while the kernel keeps the other threads waiting.
func (p *pacer) isBusy() bool {
	return p.processors < p.maxProcessors && p.process.busyGoroutines() > busyPerProcessor*p.processors
}

// measure ends the current window if it is complete, and derives the number of processors from it.
func (p *pacer) measure() {
	elapsed := time.Since(p.windowStart)
	if elapsed < minUsageWindow {
		return
	}
	used := p.process.cpuTime() - p.windowStartCPU
	if elapsed < usageWindow && used < earlyWindowEnd {
		return
	}
	cores := used.Seconds() / elapsed.Seconds()
	p.processors = min(max(int(math.Round(headroom*cores)), minProcessors), p.maxProcessors)
	p.windowStart, p.windowStartCPU = p.windowStart.Add(elapsed), p.windowStartCPU+used
}

// thisProcess asks the kernel and the Go runtime.
type thisProcess struct{ samples [2]metrics.Sample }

func (*thisProcess) cpuTime() time.Duration { return system.CPUTime() }

func (p *thisProcess) busyGoroutines() int {
	p.samples[0].Name, p.samples[1].Name = "/sched/goroutines/running:goroutines", "/sched/goroutines/runnable:goroutines"
	metrics.Read(p.samples[:])
	return int(p.samples[0].Value.Uint64() + p.samples[1].Value.Uint64())
}
