package turns

import (
	"testing"
	"testing/synctest"
	"time"
)

// fakeProcess gets a number of cores from its host while it has work.
type fakeProcess struct {
	cores     float64
	busyUntil time.Time

	used time.Duration
	last time.Time
}

func (f *fakeProcess) cpuTime() time.Duration {
	if !f.last.IsZero() {
		f.used += time.Duration(f.cores * float64(time.Since(f.last)))
	}
	f.last = time.Now()
	return f.used
}

func (f *fakeProcess) busyGoroutines() int {
	if time.Now().Before(f.busyUntil) {
		return 1000
	}
	return 1
}

// runRounds runs rounds for a time on a host with the given cores, and returns the processors of the last.
// Each round keeps its processors busy for 3 ms of CPU time.
func (f *fakeProcess) runRounds(p *pacer, hostCores float64, duration time.Duration) (processors int) {
	for end := time.Now().Add(duration); time.Now().Before(end); {
		processors = p.awaitRound()
		f.cpuTime()
		f.cores = min(hostCores, float64(processors))
		f.busyUntil = time.Now().Add(time.Duration(float64(processors) * float64(3*time.Millisecond) / f.cores))
	}
	return processors
}

func TestRoundsFollowTheCoresThatTheHostProvides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fakeProcess)
		p := newPacer(64, func() { <-time.After(time.Millisecond) }, f)
		for _, step := range []struct {
			cores  float64
			within time.Duration
			want   int
		}{
			{0.25, time.Second, 2},
			{64, 150 * time.Millisecond, 64},
			{64, time.Second, 64},
			{2, 300 * time.Millisecond, 8},
			{0.25, 300 * time.Millisecond, 2},
		} {
			if got := f.runRounds(p, step.cores, step.within); got != step.want {
				t.Errorf("after %v with %v cores, a round is for %d processors, want %d", step.within, step.cores, got, step.want)
			}
		}
	})
}

func TestRoundWaitsForTheWorkOfTheLastRound(t *testing.T) {
	for name, test := range map[string]struct {
		maxProcessors int
		busyFor, want time.Duration
	}{
		"an idle process":                     {64, 0, 0},
		"threads that wait for the kernel":    {64, 30 * time.Millisecond, 30 * time.Millisecond},
		"background work that never ends":     {64, time.Hour, 4 * minProcessors * maxRoundTime},
		"a runtime without excess processors": {2, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			newPacer(test.maxProcessors, func() {}, &fakeProcess{cores: 0.25, busyUntil: began.Add(test.busyFor)}).awaitRound()
			if got := time.Since(began); got != test.want {
				t.Errorf("%s: the round begins after %v of simulated time, want %v", name, got, test.want)
			}
		})
	}
}

func TestThisProcessReportsItsWork(t *testing.T) {
	var p thisProcess
	for p.cpuTime() == 0 {
	}
	if got := p.busyGoroutines(); got < 1 {
		t.Errorf("%d goroutines are busy, although this one runs", got)
	}
}
