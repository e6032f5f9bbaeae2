package role

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

const (
	// notableStrayBytes is the size from which the stray logs of a log directory are worth an operator's time.
	notableStrayBytes = 16 << 20
	// strayScanInterval is the time between two listings of the log directories.
	strayScanInterval = 30 * time.Second
)

// strayWatch warns of the space that stray logs take, as on a broker that has returned after its
// replicas were replaced. Nothing removes them automatically.
type strayWatch struct {
	broker protocol.NodeID
	scan   func() ([]storage.Stray, error)
	// started is signalled once the first image has been applied, which makes most strays.
	started chan struct{}
	found   atomic.Pointer[[]problem.Problem]
}

func newStrayWatch(broker protocol.NodeID, scan func() ([]storage.Stray, error)) *strayWatch {
	w := &strayWatch{broker: broker, scan: scan, started: make(chan struct{}, 1)}
	w.found.Store(new([]problem.Problem))
	return w
}

func (w *strayWatch) start() { wait.Signal(w.started) }

// run scans periodically, because strays also come and go without a change of the metadata: a
// reassigned replica can wait in vain for its replacement, and an operator can remove a stray.
func (w *strayWatch) run(ctx context.Context) error {
	for running := wait.Receive(ctx, w.started); running; running = wait.Sleep(ctx, strayScanInterval) {
		strays, _ := w.scan() // a directory that cannot be read has a problem of its own
		w.found.Store(new(strayProblems(w.broker, strays)))
	}
	return nil
}

// problems reads no disk.
func (w *strayWatch) problems() []problem.Problem { return *w.found.Load() }

func strayProblems(broker protocol.NodeID, strays []storage.Stray) (all []problem.Problem) {
	bytes := make(map[string]int64)
	for _, s := range strays {
		if s.Loss == nil {
			bytes[filepath.Dir(s.Path)] += s.RecordBytes
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(bytes)) {
		if bytes[dir] >= notableStrayBytes {
			all = append(all, problem.New(problem.StrayLogs, "broker %d keeps %s of stray logs, which it no longer serves; see klamm storage log strays %s on that broker",
				broker, grammar.FormatSize(bytes[dir]), dir))
		}
	}
	return all
}
