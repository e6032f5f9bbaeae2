package sim

import (
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
)

var (
	oneSeed   = flag.Int64("seed", -1, "let TestSim and TestReplay run only this seed")
	seeds     = flag.Int("seeds", defaultSeeds, "how many seeds to run")
	firstSeed = flag.Uint64("first", 1, "the first of them")

	allTransactions = flag.Bool("transactions", false, "run transactions in every seed")
	allMembers      = flag.Bool("members", false, "run group members in every seed, instead of transactions")
	allShares       = flag.Bool("shares", false, "run a share group in every seed")
)

// TestMain leaves one processor, which package seeded needs. Garbage is collected only between two runs, so a
// collection shows a busy loop.
func TestMain(m *testing.M) {
	flag.Parse()
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(maxRunBytes)
	runtime.GC() // ends any collection that the packages' initialization has started
	watchMemory(automaticCollections())
	os.Exit(m.Run())
}

// TestSim runs clusters under random faults.
func TestSim(t *testing.T) {
	if *oneSeed >= 0 {
		playAll(t, []run{seedRun(uint64(*oneSeed))})
		return
	}
	all := playSeeds(t, *firstSeed, *seeds)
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
	all := playSeeds(t, firstTieredSeed+*firstSeed, *seeds/12)
	if *seeds >= 100 && min(all.uploaded, all.offloaded, all.trimmed, all.committed, all.aborted) == 0 {
		t.Errorf("the seeds try too little: %+v", all)
	}
}

// TestBackup runs the seeds that take recovery points, a twenty-fifth as many as TestSim.
func TestBackup(t *testing.T) {
	all := playSeeds(t, firstBackupSeed+*firstSeed, *seeds/25)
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
	all := playSeeds(t, firstMirrorSeed+*firstSeed, *seeds/50)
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
	all := playSeeds(t, firstBalancerSeed+*firstSeed, *seeds/50)
	// Not every seed has a repair, and any change of the product changes which seeds do.
	const maxSeedsForARepair = 10
	for i := *seeds / 50; *seeds >= 100 && all.moves[completedRepairs] == 0 && i < maxSeedsForARepair; i++ {
		all.add(playSeeds(t, firstBalancerSeed+*firstSeed+uint64(i), 1))
	}
	for _, what := range moveCounts {
		if all.moves[what] == 0 && (*seeds >= 5000 || *seeds >= 100 && what == completedRepairs) {
			t.Errorf("the seeds try too little: they have no %s", what)
		}
	}
}

// TestOutages runs the seeds in which all nodes lose power, a twentieth as many as TestSim.
func TestOutages(t *testing.T) {
	all := playSeeds(t, firstOutageSeed+*firstSeed, *seeds/20)
	if *seeds >= 100 && min(all.lostRecords, all.replacedProducers, all.removedMembers) == 0 {
		t.Errorf("the seeds try too little: %+v", all)
	}
}

// TestSickBrokers runs the seeds in which a broker is half alive, a twelfth as many as TestSim.
func TestSickBrokers(t *testing.T) {
	all := playSeeds(t, firstSickSeed+*firstSeed, *seeds/12)
	if *seeds >= 100 && all.evictions == 0 {
		t.Errorf("the seeds try too little: %+v", all)
	}
}

// TestRemedies runs the seeds that check evictions against the order of priorities, a twenty-fifth as many as TestSim.
func TestRemedies(t *testing.T) {
	needOverlay(t)
	all := playSeeds(t, firstRemedySeed+*firstSeed, *seeds/25)
	if (*seeds >= 100 && all.earlyChanges == 0) || (*seeds >= 2000 && all.listedBacklogs == 0) {
		t.Errorf("the seeds try too little: %+v", all)
	}
}
