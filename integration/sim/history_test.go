package sim

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/seeded"
)

var (
	traceDir = flag.String("trace", "", "write the history of each seed to SEED.txt in this `directory`")
	printAll = flag.Bool("log", false, "print the whole history of each run")
)

const (
	// failurePrefix begins the line of a history that has its failure.
	failurePrefix = "failed "
	// tailLines is how much of its history a failed run prints.
	tailLines = 40
)

// history is the file with all that has happened in a run: the steps, the checksums of the messages and the product's
// log. It has no real time and no address. Each line is written at once, so a panic of the product loses none,
// and its stack follows them.
type history struct {
	file *os.File
	// isTemporary is set if only a failure keeps the file.
	isTemporary bool
	// command repeats the run.
	command string

	mu  sync.Mutex
	err error // of the first write that has failed
}

func newHistory(t *testing.T, r run) *history {
	h := &history{isTemporary: *traceDir == "" || !r.isRandom, command: r.command(t)}
	var err error
	if h.isTemporary {
		h.file, err = os.CreateTemp("", fmt.Sprintf("klamm-sim-%d-*.txt", r.seed))
	} else {
		check.NoError(t, os.MkdirAll(*traceDir, 0o755))
		h.file, err = os.Create(historyPath(*traceDir, r.seed))
	}
	check.NoError(t, err)
	// If the product panics, this line is all that names the run.
	fmt.Fprintf(os.Stderr, "%s  # writes %s\n", h.command, h.file.Name())
	check.NoError(t, debug.SetCrashOutput(h.file, debug.CrashOptions{}))
	return h
}

func historyPath(dir string, seed uint64) string { return filepath.Join(dir, fmt.Sprint(seed, ".txt")) }

func (h *history) add(line string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err == nil {
		_, h.err = h.file.WriteString(line + "\n")
	}
}

// finish reports the failure of a run, if any, with the lines that lead to it.
func (h *history) finish(t *testing.T, failure string) {
	path := h.file.Name()
	check.NoError(t, debug.SetCrashOutput(nil, debug.CrashOptions{}))
	if err := h.file.Close(); err != nil || h.err != nil {
		t.Errorf("write the history: %v, %v", h.err, err)
	}
	if *printAll {
		t.Logf("the history:\n%s", check.ReadFile(t, path))
	}
	if !t.Failed() {
		if h.isTemporary {
			check.NoError(t, os.Remove(path))
		}
		return
	}
	before, _, _ := strings.Cut(string(check.ReadFile(t, path)), "\n"+failurePrefix)
	lines := strings.Split(before, "\n")
	t.Errorf("%s\n%s\nThe whole history is in %s. Repeat the run: %s", failure, strings.Join(lines[max(0, len(lines)-tailLines):], "\n"), path, h.command)
	if !seeded.IsExact {
		t.Log("This run used the stock runtime, so the command gives another history.")
	}
}
