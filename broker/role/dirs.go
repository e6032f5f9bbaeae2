package role

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/logfile/bootfile"
	"github.com/klamm/klamm/internal/logfile/cleanmark"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// watchDirs takes the replicas of a failed log directory offline and reports it to the controller,
// until ctx ends. It stops the node if that was the last directory or the one with the metadata
// log.
func (s *services) watchDirs(ctx context.Context) error {
	dirs := s.LogDirs()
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
	timeout := s.Config.Storage.DirFailureTimeout
	overdue := make(chan *storage.Dir, len(dirs)) // each directory fails once, so no timer blocks
	for left := len(dirs); ; {
		select {
		case <-ctx.Done():
			return nil
		case dir := <-overdue:
			// Until the controller knows, the directory's partitions get no other leader.
			if b, ok := s.Metadata.Replayer.Image().Broker(s.Config.Node.ID); ok && slices.Contains(b.LogDirs, dir.ID()) {
				return fmt.Errorf("the controller did not record a failed log directory within log.dir.failure.timeout.ms (%v): %w", timeout, dir.Err())
			}
		case dir := <-failed:
			left--
			if dir == s.Dirs[0] {
				return dir.Err()
			}
			if left == 0 {
				return errors.Join(errors.New("no log directory is left"), dir.Err())
			}
			s.replicas.DirFailed()
			s.broker.DirFailed(dir.ID())
			time.AfterFunc(timeout, func() { overdue <- dir })
		}
	}
}

// cordonDirs closes the log directories with these paths to new replicas, and opens the others.
func (r *role) cordonDirs(paths []string) {
	for _, dir := range r.LogDirs() {
		dir.SetCordoned(slices.Contains(paths, dir.Path()))
	}
}

// cordonedDirIDs returns the IDs of the log directories that cordonDirs has closed.
func (r *role) cordonedDirIDs() (ids []protocol.UUID) {
	for _, dir := range r.LogDirs() {
		if dir.Cordoned() {
			ids = append(ids, dir.ID())
		}
	}
	return ids
}

// previousEpoch returns the broker epoch in the clean-shutdown markers, or −1 if one is missing or
// they disagree.
func previousEpoch(dirs []*storage.Dir) protocol.BrokerEpoch {
	var previous protocol.BrokerEpoch = -1
	for i, dir := range dirs {
		epoch, clean := dir.CleanShutdown()
		if !clean || (i > 0 && epoch != previous) {
			return -1
		}
		previous = epoch
	}
	return previous
}

// renewCleanMarks is for a broker that ends without having loaded its logs. If it has registered,
// the controller takes only the new epoch as proof of a clean shutdown.
func (r *role) renewCleanMarks(previous protocol.BrokerEpoch) {
	epoch := r.broker.Epoch()
	if epoch < 0 {
		return
	}
	for _, dir := range r.LogDirs() {
		// The renewed mark no longer names the process that the directory has recorded.
		if err := errors.Join(bootfile.MarkSynced(r.FS, dir.Path(), previous), cleanmark.Renew(r.FS, dir.Path(), previous, epoch)); err != nil {
			r.Log.Warn().Err(err).Str("path", dir.Path()).Msg("cannot renew the mark of a clean shutdown; the next start will count as unclean")
		}
	}
}
