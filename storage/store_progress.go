package storage

import (
	"context"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

// progressInterval is how often a long start logs and checkpoints its progress.
const progressInterval = 10 * time.Second

type openProgress struct{ remainingLogs, scannedBytes atomic.Int64 }

// OpenProgress returns how many logs OpenStore has yet to open in the directory, and how many bytes
// recovery has read. It does not wait for the disk.
func (d *Dir) OpenProgress() (remainingLogs, scannedBytes int64) {
	return d.progress.remainingLogs.Load(), d.progress.scannedBytes.Load()
}

// countScan returns a file whose reads count as progress. The directory may be nil.
func (d *Dir) countScan(file io.ReaderAt) io.ReaderAt {
	if d == nil {
		return file
	}
	return pacedFile{file, func(bytes int) error {
		d.progress.scannedBytes.Add(int64(bytes))
		return nil
	}}
}

// countReplay is countScan for the replay of the producer state, which can take as long.
func (d *Dir) countReplay(open segment.Source) segment.Source {
	return func(offset int64) (*segment.Reader, error) {
		r, err := open(offset)
		if r != nil {
			r.File = countedFile{d.countScan(r.File), r.File}
		}
		return r, err
	}
}

// countedFile reads a segment through countScan.
type countedFile struct {
	io.ReaderAt
	file segment.File
}

func (f countedFile) Release() { f.file.Release() }

// trackProgress logs and saves the progress periodically. Stopping it saves the progress once more.
func (s *Store) trackProgress(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	group.Go(func() {
		for wait.Sleep(ctx, progressInterval) {
			s.logProgress()
			s.eachDir(s.saveProgress)
		}
		// The running scans may outlast the grace period of a shutdown.
		s.eachDir(s.saveProgress)
	})
	return func() {
		cancel()
		group.Wait()
		s.eachDir(s.saveProgress)
	}
}

func (s *Store) logProgress() {
	for _, d := range s.dirs {
		if logs, bytes := d.OpenProgress(); logs > 0 {
			s.log.Info().Str("path", d.path).Int64("remaining_logs", logs).Int64("bytes", bytes).Msg("still loading logs")
		}
	}
}

// saveProgress raises the recovery points of the logs that are open so far. It lowers and removes
// none, because they are the evidence of missing records until the broker has seen them.
func (s *Store) saveProgress(d *Dir) error {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	// In place of a lost checkpoint, a partial one would say that the other logs were never synced.
	if d.clean || d.found.recoveryPointsLost {
		return nil
	}
	offsets := map[protocol.TopicPartition]int64{}
	maps.Copy(offsets, d.recoveryPoints)
	for tp, l := range s.everyLog() {
		if l.owner == d && l.FlushedTo() > offsets[tp] {
			offsets[tp] = l.FlushedTo()
		}
	}
	return d.saveLocked(checkpoint.RecoveryPointFile, &d.recoveryPoints, offsets)
}
