package sim

import (
	"flag"
	"fmt"
	"strconv"
	"testing"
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

// firstRemedySeed selects the seeds that check evictions against the order of priorities.
const firstRemedySeed = 7_000_000_000

// firstRaftSeed selects the seeds that run the real quorum members.
const firstRaftSeed = 8_000_000_000

// firstServerSeed selects the seeds that run protocol/server and protocol/client.
const firstServerSeed = 9_000_000_000

// simulate plays one seed, whose range decides its kind.
func simulate(d *driver, seed uint64) {
	d.interrupt()
	switch {
	case seed >= firstDiskErrorSeed:
		newDiskErrorRun(d, seed).run()
	case seed >= firstServerSeed:
		newServerRun(d, seed).run()
	case seed >= firstRaftSeed:
		newRaftCluster(d, seed).run()
	case seed >= firstMirrorSeed && seed < firstBalancerSeed:
		newMirror(d, seed).run()
	case seed >= firstOutageSeed && seed < firstSickSeed:
		newOutages(d, seed).run()
	case seed >= firstRemedySeed:
		newRemedies(d, seed).run()
	default:
		d.addWorld(seed, mixOf(d, seed)).run()
	}
}

// mixOf returns the mix of a seed with one cluster and the usual load.
func mixOf(d *driver, seed uint64) mix {
	m := newMix(d.rng)
	// A rebalance does not fit into the small segments of a compacted __consumer_offsets.
	m.members = *allMembers || (!*allTransactions && seed%transactionsEvery == membersSeed)
	m.transactions = !m.members && (*allTransactions || seed%transactionsEvery == 0)
	m.shares = *allShares || (!m.members && !m.transactions && seed%transactionsEvery == sharesSeed)
	m.twoDirs = seed%twoDirsOf < 2
	m.earlyFencing = seed%earlyFencingEvery == 0
	switch {
	case seed >= firstSickSeed:
		m.addSickness(seed)
	case seed >= firstBalancerSeed:
		m.addBalancer(d.rng)
		m.smallDisks = seed%smallDisksOf < 2
	case seed >= firstBackupSeed:
		m.addTiering(d.rng)
		m.backup, m.transactions = true, true
	case seed >= firstTieredSeed:
		m.addTiering(d.rng)
	}
	if m.transactions || m.members || m.shares {
		m.calm()
	}
	return m
}

func seedRun(seed uint64) run {
	return run{name: fmt.Sprint("seed ", seed), seed: seed, isRandom: true, play: func(d *driver) { simulate(d, seed) }}
}

// playSeeds plays a range of seeds, and returns the sums of their counts.
func playSeeds(t *testing.T, first uint64, count int) counts {
	var runs []run
	for i := range uint64(count) {
		runs = append(runs, seedRun(first+i))
	}
	all := playAll(t, runs)
	t.Logf("%d seeds: %+v", count, all)
	return all
}

// TestSeeds plays the seeds that the arguments name, for scripts/sim.
func TestSeeds(t *testing.T) {
	if flag.NArg() == 0 && flag.Lookup("test.run").Value.String() == patternOf(t) {
		t.Fatal("no seed is given; usage: scripts/sim [-trace DIR] [-shrink] SEED...")
	}
	var runs []run
	for _, arg := range flag.Args() {
		seed, err := strconv.ParseUint(arg, 10, 64)
		if err != nil {
			t.Fatalf("%q is no seed; flags must come before the seeds", arg)
		}
		runs = append(runs, seedRun(seed))
	}
	if !*shrinks {
		playAll(t, runs)
		return
	}
	for _, r := range runs {
		shrink(t, r.seed)
	}
}
