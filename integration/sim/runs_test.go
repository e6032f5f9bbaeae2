package sim

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/seeded"
)

var (
	allCores   = flag.Bool("all-cores", false, "play the seeds and the pairs in one process for each core")
	countsFile = flag.String("counts", "", "write the counts of the selected run to this `file`, for the process that has -all-cores")
)

// run is what happens in one bubble.
type run struct {
	name string
	seed uint64
	// isRandom is set if the seed alone selects the run. Otherwise its test does.
	isRandom bool
	play     func(*driver)
}

func needOverlay(t *testing.T) {
	if !seeded.IsExact {
		t.Skip("this test needs the runtime of scripts/sim")
	}
}

// givenFlags returns those of the named flags that this process was given.
func givenFlags(names ...string) (args []string) {
	flag.Visit(func(f *flag.Flag) {
		if slices.Contains(names, f.Name) {
			args = append(args, fmt.Sprintf("-%s=%s", f.Name, f.Value))
		}
	})
	return args
}

// seedFlags returns the flags that change the history of a seed.
func seedFlags() []string { return givenFlags("transactions", "members", "shares", "without") }

// selectionFlags returns the flags that decide which runs a test has.
func selectionFlags() []string { return givenFlags("seed", "seeds", "first", "pair-rounds") }

// patternOf selects only this test.
func patternOf(t *testing.T) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
}

// command returns the command that repeats the run of a test.
func (r run) command(t *testing.T) string {
	if r.isRandom {
		return strings.Join(slices.Concat([]string{"scripts/sim"}, seedFlags(), []string{fmt.Sprint(r.seed)}), " ")
	}
	quoted := "'" + strings.ReplaceAll(patternOf(t), "'", `'\''`) + "'"
	return strings.Join(append([]string{"scripts/sim test ./integration/sim -run", quoted}, selectionFlags()...), " ")
}

// playAll plays each run as a subtest, and returns the sums of their counts. It ends the test if a run has failed or was not
// selected, because the sums then say nothing.
func playAll(t *testing.T, runs []run) (all counts) {
	play, processes := run.playHere, 1
	if *allCores {
		play, processes = run.playInProcess, runtime.NumCPU()
	}
	var (
		mu     sync.Mutex
		played int
		group  sync.WaitGroup
	)
	free := make(chan struct{}, processes)
	for _, r := range runs {
		free <- struct{}{}
		group.Go(func() {
			defer func() { <-free }()
			t.Run(r.name, func(t *testing.T) {
				counted := play(r, t)
				mu.Lock()
				defer mu.Unlock()
				all.add(counted)
				played++
			})
		})
	}
	group.Wait()
	if *countsFile != "" {
		data, err := json.Marshal(&all)
		check.NoError(t, err)
		check.NoError(t, os.WriteFile(*countsFile, data, 0o644))
	}
	if played < len(runs) || *countsFile != "" {
		t.SkipNow() // A test that has failed stays failed.
	}
	return all
}

// playInProcess lets another process play the run of a subtest, because a process plays only one at a time.
func (run) playInProcess(t *testing.T) (counted counts) {
	file := filepath.Join(t.TempDir(), "counts.json")
	args := slices.Concat([]string{"-test.run=" + patternOf(t), "-counts=" + file}, seedFlags(), selectionFlags(), givenFlags("trace", "log"), flag.Args())
	if out, err := runTestBinary(t, args...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	check.NoError(t, json.Unmarshal(check.ReadFile(t, file), &counted))
	return counted
}

// runTestBinary runs this program again, and returns its output.
func runTestBinary(t *testing.T, args ...string) ([]byte, error) {
	self, err := os.Executable()
	check.NoError(t, err)
	return exec.CommandContext(t.Context(), self, args...).CombinedOutput()
}

// traceSeeds plays seeds in the given order in another process, which writes their histories to dir. Its error is
// that of a failed seed or a panic.
func traceSeeds(t *testing.T, dir string, flags []string, seeds ...uint64) ([]byte, error) {
	args := slices.Concat([]string{"-test.run=^TestSeeds$", "-trace=" + dir}, seedFlags(), flags)
	for _, seed := range seeds {
		args = append(args, fmt.Sprint(seed))
	}
	return runTestBinary(t, args...)
}
