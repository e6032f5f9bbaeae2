package sim

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"testing"
	"testing/cryptotest"
)

var (
	oneSeed   = flag.Int64("seed", -1, "replay this seed, and print what happens")
	seeds     = flag.Int("seeds", defaultSeeds, "how many seeds to run")
	firstSeed = flag.Uint64("first", 1, "the first of them")
	replays   = flag.Int("replays", 10, "how often TestReplay runs each of its seeds")
	withLog   = flag.Bool("log", false, "print the product's log too")

	allTransactions = flag.Bool("transactions", false, "run transactions in every seed")
	allMembers      = flag.Bool("members", false, "run group members in every seed, instead of transactions")
	allShares       = flag.Bool("shares", false, "run a share group in every seed")
)

// transactionsEvery selects the seeds that run transactions: its multiples.
const transactionsEvery = 8

// membersSeed selects those that run group members: its remainder by transactionsEvery.
const membersSeed = 4

// sharesSeed selects those that run a share group in the same way.
const sharesSeed = 2

// twoDirsOf selects the seeds whose brokers have two log directories: two of this many.
const twoDirsOf = 5

// smallDisksOf selects the balancer's seeds whose brokers have small disks: two of this many.
const smallDisksOf = 7

// earlyFencingEvery selects the seeds with early fencing: its multiples.
const earlyFencingEvery = 3

// firstTieredSeed selects the seeds with tiered storage: all from it on.
const firstTieredSeed = 1_000_000_000

// firstBackupSeed selects those of them that also take recovery points.
const firstBackupSeed = 2_000_000_000

// firstMirrorSeed selects the seeds in which one cluster mirrors another. They have no tiered storage.
const firstMirrorSeed = 3_000_000_000

// firstBalancerSeed selects the seeds with the balancer in the mode full. They have one cluster and no tiered storage.
const firstBalancerSeed = 4_000_000_000

// firstOutageSeed selects the seeds in which all nodes lose power.
const firstOutageSeed = 5_000_000_000

// firstSickSeed selects the seeds in which a broker is half alive.
const firstSickSeed = 6_000_000_000

// One processor, and no collection of garbage but between two seeds, since it
// interrupts who runs: which goroutine goes first is then the same in every run,
// as long as the operating system does not take the processor away for the 10 ms
// after which the runtime takes turns.
func TestMain(m *testing.M) {
	flag.Parse()
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(maxRunBytes)
	runtime.GC() // ends any collection that the packages' initialization has started
	watchMemory(automaticCollections())
	os.Exit(m.Run())
}

// maxRunBytes is several times what the longest run allocates.
const maxRunBytes = 4 << 30

// watchMemory panics with all stacks at the first collection that the memory limit has started.
// That ends a loop in which no simulated time passes, and which would otherwise exhaust the machine.
// A goroutine that polled for it would disturb the order of the others.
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

// TestSim runs clusters under random faults. A failure prints its seed; -seed
// repeats it.
func TestSim(t *testing.T) {
	var all counts
	if *oneSeed >= 0 {
		runSeed(t, uint64(*oneSeed), true, &all)
		return
	}
	for i := range *seeds {
		seed := *firstSeed + uint64(i)
		// Where the product panics, this is what is left to tell the seed.
		fmt.Fprintf(os.Stderr, "seed %d\n", seed)
		if !runSeed(t, seed, false, &all) {
			return
		}
	}
	t.Logf("%d seeds: %+v", *seeds, all)
	if *seeds >= 100 && (all.skipped == 0 || all.restored == 0 || all.offices <= *seeds || all.leaders == 0 || all.evictions == 0 || all.acknowledged == 0 || all.commits == 0 ||
		min(all.dirMoves, all.cordonedDirs, all.reconfiguredLogs) == 0 ||
		!*allMembers && !*allTransactions && min(all.shareAccepted, all.redelivered) == 0 ||
		!*allMembers && min(all.committed, all.aborted, all.compactedLedgers, all.compactedOffsets, all.compactedStates) == 0 ||
		!*allTransactions && min(all.consumerHandovers, all.classicHandovers, all.mixedHandovers, all.staticReturns, all.staleCommits) == 0) {
		t.Errorf("%d seeds try too little: %+v", *seeds, all)
	}
}

// TestTiered runs the seeds that tier to a faulty bucket, a twelfth as many as TestSim.
func TestTiered(t *testing.T) {
	var all counts
	for i := range uint64(*seeds / 12) {
		seed := firstTieredSeed + *firstSeed + i
		fmt.Fprintf(os.Stderr, "seed %d\n", seed)
		runSeed(t, seed, false, &all)
	}
	t.Logf("%+v", all)
	if *seeds >= 100 && min(all.uploaded, all.offloaded, all.trimmed, all.committed, all.aborted) == 0 {
		t.Errorf("the seeds try too little: %+v", all)
	}
}

// TestBackup runs the seeds that take recovery points, a twenty-fifth as many as TestSim.
func TestBackup(t *testing.T) {
	var all counts
	for i := range uint64(*seeds / 25) {
		seed := firstBackupSeed + *firstSeed + i
		fmt.Fprintf(os.Stderr, "seed %d\n", seed)
		runSeed(t, seed, false, &all)
	}
	t.Logf("%+v", all)
	for _, event := range backupEvents {
		// Four seeds can lack the rarest events, which longer runs must have.
		rare := event == pagedExtents || event == pendingCommits || event == borrowingLoads || event == movedLoads
		if all.backup[event] == 0 && (*seeds >= 500 || *seeds >= 100 && !rare) {
			t.Errorf("the seeds try too little: they have no %s", event)
		}
	}
}

// TestMirror runs the seeds with two clusters, a fiftieth as many as TestSim.
func TestMirror(t *testing.T) {
	var all counts
	for i := range uint64(*seeds / 50) {
		seed := firstMirrorSeed + *firstSeed + i
		fmt.Fprintf(os.Stderr, "seed %d\n", seed)
		runSeed(t, seed, false, &all)
	}
	t.Logf("%+v", all)
	if *seeds >= 100 && min(all.copied, all.copiedOffsets, all.committed) == 0 ||
		*seeds >= 2000 && min(all.stoppedCopies, all.trimmedCopies, all.abortedCopies) == 0 {
		t.Errorf("the seeds try too little: %+v", all)
	}
	for _, event := range mirrorEvents {
		// Every promotion has these two. The others depend on the faults.
		certain := event == promotedOffsets || event == promotedShares
		if all.mirrored[event] == 0 && (*seeds >= 5000 || *seeds >= 100 && certain) {
			t.Errorf("the seeds try too little: they have no %s", event)
		}
	}
}

// TestBalancer runs the seeds with the balancer, a fiftieth as many as TestSim.
func TestBalancer(t *testing.T) {
	var all counts
	// Not every seed has a repair, and any change to the brokers' timing changes which ones do.
	const maxSeedsForARepair = 10
	for i := uint64(0); i < uint64(*seeds/50) || *seeds >= 100 && all.moves[completedRepairs] == 0 && i < maxSeedsForARepair; i++ {
		seed := firstBalancerSeed + *firstSeed + i
		fmt.Fprintf(os.Stderr, "seed %d\n", seed)
		runSeed(t, seed, false, &all)
	}
	t.Logf("%+v", all)
	for _, what := range moveCounts {
		if all.moves[what] == 0 && (*seeds >= 5000 || *seeds >= 100 && what == completedRepairs) {
			t.Errorf("the seeds try too little: they have no %s", what)
		}
	}
}

// TestOutages runs the seeds in which all nodes lose power, a twentieth as many as TestSim.
func TestOutages(t *testing.T) {
	var all counts
	for i := range uint64(*seeds / 20) {
		seed := firstOutageSeed + *firstSeed + i
		fmt.Fprintf(os.Stderr, "seed %d\n", seed)
		if !runSeed(t, seed, false, &all) {
			return
		}
	}
	t.Logf("%+v", all)
	if *seeds >= 100 && min(all.lostRecords, all.replacedProducers, all.removedMembers) == 0 {
		t.Errorf("the seeds try too little: %+v", all)
	}
}

// TestSickBrokers runs the seeds in which a broker is half alive, a twelfth as many as TestSim.
func TestSickBrokers(t *testing.T) {
	var all counts
	for i := range uint64(*seeds / 12) {
		seed := firstSickSeed + *firstSeed + i
		fmt.Fprintf(os.Stderr, "seed %d\n", seed)
		runSeed(t, seed, false, &all)
	}
	t.Logf("%+v", all)
	if *seeds >= 100 && all.evictions == 0 {
		t.Errorf("the seeds try too little: %+v", all)
	}
}

func runSeed(t *testing.T, seed uint64, verbose bool, all *counts) bool {
	return t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
		out := play(t, seed, *withLog)
		all.add(out.counts)
		if out.failed != "" {
			const last = 40
			trace := out.trace
			if !verbose && len(trace) > last {
				trace = trace[len(trace)-last:]
			}
			t.Errorf("seed %d: %s\n%s\nreplay it: go test ./integration/sim -run TestSim -v -args -seed %d -transactions=%t -members=%t -shares=%t",
				seed, out.failed, strings.Join(trace, "\n"), seed, *allTransactions, *allMembers, *allShares)
		} else if verbose {
			t.Logf("seed %d, hash %016x, %+v\n%s", seed, out.hash, out.counts, strings.Join(out.trace, "\n"))
		}
	})
}

// play simulates with all chance from the seed.
func play(t *testing.T, seed uint64, log bool) outcome {
	cryptotest.SetGlobalRandom(t, seed)
	defer runtime.GC()
	return simulate(t, seed, log)
}

// TestReplay shows that a seed gives the same run each time.
func TestReplay(t *testing.T) {
	if shuffled {
		t.Skip("with the race detector the runtime shuffles who runs")
	}
	for _, seed := range replayed() {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			// The machine may interfere with one run, which may as well be the first.
			alike, most := map[uint64]int{}, 0
			var usual []string
			var traces [][]string
			for range *replays {
				out := play(t, seed, false)
				if alike[out.hash]++; alike[out.hash] == 1 {
					traces = append(traces, out.trace)
				}
				if alike[out.hash] > most {
					usual, most = out.trace, alike[out.hash]
				}
			}
			if most >= *replays-1 {
				return
			}
			t.Errorf("only %d of %d runs are alike", most, *replays)
			for _, trace := range traces {
				if difference := differ(usual, trace); difference != "" {
					t.Log(difference)
				}
			}
		})
	}
}

// replayed returns the seeds of TestReplay, or the one that -seed names.
func replayed() []uint64 {
	if *oneSeed >= 0 {
		return []uint64{uint64(*oneSeed)}
	}
	return []uint64{0, 1, 2, 73} // the last has shared syncs
}

// differ says where two runs part.
func differ(a, b []string) string {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("line %d is\n%s\nand was\n%s", i, b[i], a[i])
		}
	}
	if len(a) != len(b) {
		return fmt.Sprintf("%d lines, and %d before", len(b), len(a))
	}
	return ""
}
