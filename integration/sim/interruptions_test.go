package sim

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/integration/internal/seeded"
)

// maxLockDelay is the longest sleep before a lock. It stands for a pause of the collector or of the kernel.
const maxLockDelay = 20 * time.Millisecond

// interruptions let the product's work take time, so that faults and other goroutines meet it half done. The zero value
// interrupts nothing. Only the runtime of scripts/sim has them, on which one goroutine runs at a time.
type interruptions struct {
	rng *rand.Rand
	// A goroutine yields before one of yieldEvery locks, and sleeps before one of sleepEvery. 0 means never.
	yieldEvery, sleepEvery int
	// maxSync is the longest time that a sync takes.
	maxSync time.Duration

	// asleep counts the goroutines that are interrupted now.
	asleep      int
	suspensions atomic.Int32
}

// interrupt draws the interruptions of a run.
func (d *driver) interrupt() {
	rng := rand.New(rand.NewPCG(d.rng.Uint64(), 0))
	if !seeded.IsExact {
		return
	}
	in := &d.interruptions
	in.rng = rng
	in.yieldEvery = []int{0, 3, 30, 300}[rng.IntN(4)]
	in.sleepEvery = []int{0, 500, 2000, 10_000}[rng.IntN(4)]
	in.maxSync = []time.Duration{time.Millisecond, 10 * time.Millisecond, 30 * time.Millisecond}[rng.IntN(3)]
	d.history.add(fmt.Sprintf("yield before 1 of %d locks, sleep before 1 of %d, syncs of up to %v", in.yieldEvery, in.sleepEvery, in.maxSync))
}

// suspend begins no new interruption until resume is called.
func (in *interruptions) suspend() (resume func()) {
	in.suspensions.Add(1)
	return func() { in.suspensions.Add(-1) }
}

func (in *interruptions) areActive() bool { return in.rng != nil && in.suspensions.Load() == 0 }

// end begins no new interruption for the rest of the run.
func (in *interruptions) end() { in.suspensions.Add(1) }

// productCallers caches whether a return address is in the product.
var productCallers = map[uintptr]bool{}

// isProduct excludes the simulated platform, and all libraries but Raft, because their locks guard caches that earlier runs have filled.
func isProduct(caller uintptr) bool {
	is, isKnown := productCallers[caller]
	if !isKnown {
		name, isOwn := strings.CutPrefix(runtime.FuncForPC(caller-1).Name(), "github.com/klamm/klamm/")
		isOwn = isOwn || strings.HasPrefix(name, "github.com/hashicorp/raft.")
		is = isOwn && !strings.HasPrefix(name, "integration/") && !strings.HasPrefix(name, "raftlog/memlog")
		productCallers[caller] = is
	}
	return is
}

func (in *interruptions) beforeLock(caller uintptr) {
	switch {
	case !in.areActive() || !isProduct(caller):
	case in.sleepEvery > 0 && in.rng.IntN(in.sleepEvery) == 0:
		in.sleep(maxLockDelay)
	case in.yieldEvery > 0 && in.rng.IntN(in.yieldEvery) == 0:
		runtime.Gosched()
	}
}

func (in *interruptions) beforeSync() {
	if in.areActive() && seeded.IsInterruptible() {
		in.sleep(in.maxSync)
	}
}

func (in *interruptions) sleep(most time.Duration) {
	in.asleep++
	time.Sleep(time.Duration(1 + in.rng.Int64N(int64(most))))
	in.asleep--
}
