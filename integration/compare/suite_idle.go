package main

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

const idleCPU = "idle servers' CPU %"

// undisturbed delays each run until the other servers have finished what earlier runs left them,
// such as deletions and JIT compilation, and reports what they use during the run. They are not
// suspended, because they would resume with elections and expired sessions.
func undisturbed(all targetList, run runFunc) runFunc {
	return func(tg *target, duration time.Duration) ([]metric, error) {
		var idle procs
		for _, other := range all {
			if err := other.refreshPIDs(); err != nil {
				return nil, err
			}
			if other.name != tg.name {
				idle = append(idle, other.pids...)
			}
		}
		if err := idle.awaitQuiet(); err != nil {
			return nil, err
		}
		var figures []metric
		percent, err := idle.percentDuring(func() (err error) {
			figures, err = run(tg, duration)
			return err
		})
		return append(figures, metric{idleCPU, percent}), err
	}
}

// percentDuring returns the share of one core that the processes use while f runs.
func (p procs) percentDuring(f func() error) (float64, error) {
	began := time.Now()
	before, beforeErr := p.cpu()
	err := f()
	after, afterErr := p.cpu()
	return 100 * (after - before).Seconds() / time.Since(began).Seconds(), cmp.Or(err, beforeErr, afterErr)
}

func (p procs) awaitQuiet() error {
	const quietPercent, patience = 12, 15 * time.Second
	for end := time.Now().Add(patience); time.Now().Before(end); {
		if percent, err := p.percentDuring(lasting(500 * time.Millisecond)); err != nil || percent < quietPercent {
			return err
		}
	}
	fmt.Fprintf(os.Stderr, "compare suite: after %v the idle servers still use over %d%% of a core\n", patience, quietPercent)
	return nil
}

// refreshPIDs follows the restarts of nodes that a launcher has started.
func (tg *target) refreshPIDs() error {
	if tg.dir == "" {
		return nil
	}
	tg.pids = nil
	for node := range tg.boot {
		text, readErr := os.ReadFile(fmt.Sprintf("%s/node%d/pid", tg.dir, node+1))
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			return cmp.Or(readErr, err)
		}
		tg.pids = append(tg.pids, pid)
	}
	return nil
}
