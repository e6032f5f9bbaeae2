package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	idleCPU      = "idle servers' CPU %"
	quietPercent = 15 // of one core
)

// patientKafka lets a suspended cluster resume without elections, fencing or ISR changes.
var patientKafka = []string{"broker.session.timeout.ms=600000", "controller.quorum.fetch.timeout.ms=600000", "replica.lag.time.max.ms=600000"}

// undisturbed suspends an idle Kafka, whose JVMs keep compiling and collecting. It lets the other
// servers finish what earlier runs have left them, and reports what they use during the run.
func undisturbed(all targetList, run runFunc) runFunc {
	return func(tg *target, duration time.Duration) (_ []metric, err error) {
		var idle, suspended procs
		for _, other := range all {
			if err := other.refreshPIDs(); err != nil {
				return nil, err
			}
			if other.name == tg.name {
				continue
			}
			idle = append(idle, other.pids...)
			if other.suspendable {
				suspended = append(suspended, other.pids...)
			}
		}
		defer func() { err = errors.Join(err, suspended.signal(syscall.SIGCONT)) }()
		if err := cmp.Or(suspended.signal(syscall.SIGSTOP), append(idle, tg.pids...).awaitQuiet()); err != nil {
			return nil, err
		}
		var figures []metric
		percent, err := idle.percentDuring(func() (err error) {
			figures, err = run(tg, duration)
			return err
		})
		if percent >= quietPercent {
			fmt.Fprintf(os.Stderr, "compare suite: the idle servers used %.0f%% of a core while %s ran\n", percent, tg.name)
		}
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

func (p procs) signal(sig syscall.Signal) (err error) {
	for _, pid := range p {
		err = errors.Join(err, syscall.Kill(pid, sig))
	}
	return err
}

// awaitQuiet gives up after a few seconds, because a JVM can compile for minutes.
func (p procs) awaitQuiet() error {
	const patience = 4 * time.Second
	for end := time.Now().Add(patience); time.Now().Before(end); {
		if percent, err := p.percentDuring(lasting(500 * time.Millisecond)); err != nil || percent < quietPercent {
			return err
		}
	}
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
