package sim

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

var replays = flag.Int("replays", 1, "how many seeds of each kind TestReplay plays")

// TestReplay plays fresh seeds of every kind in two processes, and in opposite orders. Their histories must be equal.
func TestReplay(t *testing.T) {
	needOverlay(t)
	seeds := freshSeeds()
	forward, backward := t.TempDir(), t.TempDir()
	// A seed that fails a check must replay too. The other tests report such failures.
	out, err := traceSeeds(t, forward, nil, seeds...)
	if err != nil {
		t.Logf("%v\n%s", err, out)
	}
	slices.Reverse(seeds)
	_, _ = traceSeeds(t, backward, nil, seeds...)
	for _, seed := range seeds {
		first, firstErr := os.ReadFile(historyPath(forward, seed))
		second, secondErr := os.ReadFile(historyPath(backward, seed))
		if firstErr != nil || secondErr != nil {
			t.Errorf("seed %d has no history: %v, %v", seed, firstErr, secondErr)
		} else if difference := firstDifference(string(first), string(second)); difference != "" {
			t.Errorf("seed %d does not replay: %s\nThe seeds of the second process: %v", seed, difference, seeds)
		}
	}
}

// freshSeeds returns the seed that -seed names, or seeds of every kind. Each call has other seeds, unless -first is given.
func freshSeeds() (seeds []uint64) {
	if *oneSeed >= 0 {
		return []uint64{uint64(*oneSeed)}
	}
	first := *firstSeed
	if len(givenFlags("first")) == 0 {
		first = uint64(time.Now().UnixMilli() % (firstTieredSeed / 2))
	}
	for i := range uint64(*replays) {
		n := first + i
		withTransactions := (first/transactionsEvery + i) * transactionsEvery
		seeds = append(seeds, withTransactions, withTransactions+1, withTransactions+membersSeed, withTransactions+sharesSeed)
		seeds = append(seeds, firstTieredSeed+n, firstBackupSeed+n, firstMirrorSeed+n, firstBalancerSeed+n, firstOutageSeed+n)
		seeds = append(seeds, firstSickSeed+n, firstRemedySeed+n, firstRaftSeed+n, firstServerSeed+n, firstDiskErrorSeed+n)
	}
	return seeds
}

// firstDifference says where two histories part, or returns "" if they are equal.
func firstDifference(a, b string) string {
	linesOfA, linesOfB := strings.Split(a, "\n"), strings.Split(b, "\n")
	for i := range min(len(linesOfA), len(linesOfB)) {
		if linesOfA[i] != linesOfB[i] {
			return fmt.Sprintf("line %d is first\n%s\nand then\n%s", i+1, linesOfA[i], linesOfB[i])
		}
	}
	if len(linesOfA) != len(linesOfB) {
		return fmt.Sprintf("it has first %d lines, and then %d", len(linesOfA), len(linesOfB))
	}
	return ""
}
