package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/storage"
)

// watchDirs sees to log directories that go out of service, until ctx ends: their
// partitions are offline here, and the controller hears of it. It fails, and the
// node stops, with the last one, and with that which holds the metadata log.
func (h *brokerHalf) watchDirs(ctx context.Context) error {
	dirs := h.n.logDirs()
	failed := make(chan *storage.Dir)
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	for _, dir := range dirs {
		group.Go(func() {
			select {
			case <-dir.Failed():
				select {
				case failed <- dir:
				case <-ctx.Done():
				}
			case <-ctx.Done():
			}
		})
	}
	timeout := h.n.cfg.Storage.DirFailureTimeout
	overdue := make(chan *storage.Dir, len(dirs)) // each directory fails once, so no timer blocks
	for left := len(dirs); ; {
		select {
		case <-ctx.Done():
			return nil
		case dir := <-overdue:
			// Until the controller knows, the directory's partitions get no other leader.
			if b, ok := h.meta.replayer.Image().Broker(h.n.cfg.Node.ID); ok && slices.Contains(b.LogDirs, dir.ID()) {
				return fmt.Errorf("the controller did not record a failed log directory within log.dir.failure.timeout.ms (%v): %w", timeout, dir.Err())
			}
		case dir := <-failed:
			left--
			if dir == h.n.dirs[0] {
				return fmt.Errorf("it holds the metadata log: %w", dir.Err())
			}
			if left == 0 {
				return errors.Join(errors.New("no log directory is left"), dir.Err())
			}
			h.replicas.DirFailed()
			h.broker.DirFailed(dir.ID())
			time.AfterFunc(timeout, func() { overdue <- dir })
		}
	}
}

// cordonDirs closes the log directories with these paths to new replicas, and opens the others.
func (h *brokerHalf) cordonDirs(paths []string) {
	for _, dir := range h.n.logDirs() {
		dir.SetCordoned(slices.ContainsFunc(paths, func(path string) bool { return filepath.Clean(path) == filepath.Clean(dir.Path()) }))
	}
}
