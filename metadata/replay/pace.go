package replay

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/storage/vfs"
)

// SnapshotPace configures when snapshots are taken.
type SnapshotPace struct {
	// Take takes a snapshot of the applied state, as raftlog.Log.TakeSnapshot does.
	Take func(ctx context.Context) error
	// Bytes is the size of the new records that triggers a snapshot
	// (metadata.log.max.record.bytes.between.snapshots). A higher value means fewer snapshots and a
	// slower startup. Zero means the size of the newest snapshot, but at least 20 MiB, so that
	// snapshots take a constant share of the work however large the state is.
	Bytes int64
	// Age is the age of the newest snapshot that triggers the next one, if there are new records
	// (metadata.log.max.snapshot.interval.ms). Zero disables it.
	Age time.Duration
	// Trim is the interval between the log's retention checks.
	Trim time.Duration
	// Tasks, if set, learns of snapshots that fail.
	Tasks *failure.Board
}

var snapshotTask = failure.Task{
	Work:     "take a snapshot of the metadata, so the metadata log grows",
	Step:     "if a controller is active, check the space and the permissions of the metadata log's directory",
	Patience: time.Minute,
}

// behind returns the size of the batches that no snapshot covers.
func (r *Replayer) behind() int64 { return r.size.Load() - r.covered.Load() }

// snapshotRetry is the backoff after a failed snapshot. A snapshot fails while Raft repeats entries
// that the log has, while a metadata transaction is open, and before there is a leader.
const snapshotRetry = 5 * time.Second

// unnoticedBackoff is the backoff after Raft found nothing new to snapshot.
const unnoticedBackoff = 100 * time.Millisecond

// wakeup is a subscriber that only signals that the image has changed.
type wakeup chan struct{}

// Publish signals without blocking. One signal can stand for many changes.
func (w wakeup) Publish(*metadata.Delta, *metadata.Image) {
	wait.Signal(w)
}

// RunSnapshots takes snapshots at the given pace until ctx is done, and trims the part of the log
// that they cover. A failed snapshot is retried, and loses nothing because the log is still there.
func (r *Replayer) RunSnapshots(ctx context.Context, pace SnapshotPace) error {
	changed := make(wakeup, 1)
	r.Subscribe(changed)
	newest, err := r.newestSnapshot()
	if err != nil {
		return err
	}
	trim := time.NewTicker(pace.Trim)
	defer trim.Stop()
	age := time.NewTimer(pace.wait(newest.Modified))
	defer age.Stop()
	retry := time.NewTimer(0) // after a failure, the earliest time of the next attempt
	defer retry.Stop()
	ready := false
	var resumedAt int64 // the log end offset at the last resume point
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-retry.C:
			ready = true
		case <-changed:
		case <-age.C:
		case <-trim.C:
			r.trim()
			continue
		}
		isDue := pace.due(r.behind(), newest.Size, time.Since(newest.Modified))
		if !isDue {
			pace.Tasks.Report(snapshotTask, nil)
		}
		if !ready || !isDue {
			age.Reset(pace.wait(newest.Modified))
			continue
		}
		// This comes first, because a start uses only a resume point that a snapshot covers.
		resumedAt = r.maybeTakeResumePoint(resumedAt)
		behind, covered := r.behind(), r.covered.Load()
		err := pace.Take(ctx)
		pace.Tasks.Report(snapshotTask, err)
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			r.log.Info().Err(err).Msg("cannot take a snapshot yet; retrying")
			ready = false
			retry.Reset(snapshotRetry)
			continue
		}
		if r.covered.Load() == covered {
			// Raft has not yet recorded the latest entry as applied.
			ready = false
			retry.Reset(unnoticedBackoff)
			continue
		}
		newest.Size, newest.Modified = r.snapshotSize.Load(), time.Now()
		age.Reset(pace.wait(newest.Modified))
		r.log.Info().Int64("bytes", behind).Int64("offset", r.Image().Offset()).Msg("snapshot taken")
		r.trim()
	}
}

// maybeTakeResumePoint takes a resume point unless the log still ends at the previous one, as it may
// when a snapshot is retried. It returns the offset of the newest one.
func (r *Replayer) maybeTakeResumePoint(previous int64) int64 {
	end := r.cfg.Log.LEO()
	if end == previous {
		return previous
	}
	if err := r.cfg.Log.TakeResumePoint(); err != nil {
		r.log.Error().Err(err).Msg("cannot take a resume point of the metadata log")
		return previous
	}
	return end
}

// due reports whether a snapshot is due, given the uncovered bytes and the size and age of the newest one.
func (p SnapshotPace) due(behind, size int64, age time.Duration) bool {
	return behind >= cmp.Or(p.Bytes, max(size, config.DefaultSnapshotBytes)) || (p.Age > 0 && behind > 0 && age >= p.Age)
}

// wait returns the time until age alone makes a snapshot due, or a long time if it never does.
func (p SnapshotPace) wait(newest time.Time) time.Duration {
	left := p.Age - time.Since(newest)
	if p.Age <= 0 || left <= 0 {
		// If the snapshot is overdue but there is nothing new, the next record triggers it.
		return time.Hour
	}
	return left
}

// newestSnapshot describes the newest checkpoint. If there is none, its time is now.
func (r *Replayer) newestSnapshot() (vfs.Info, error) {
	ids, err := snapshot.Checkpoints(r.cfg.FS, r.cfg.Dir)
	if err != nil || len(ids) == 0 {
		return vfs.Info{Modified: time.Now()}, err
	}
	path := filepath.Join(r.cfg.Dir, ids[len(ids)-1].FileName())
	info, err := r.cfg.FS.Stat(path)
	if err != nil {
		return vfs.Info{}, fmt.Errorf("stat checkpoint %s: %w", path, err)
	}
	return info, nil
}

// trim deletes the segments that no restart needs, as far as the log's retention allows. A failure
// takes the log offline, which the next append reports.
func (r *Replayer) trim() {
	if !r.segmentsMu.TryLock() {
		return // The log is being copied, and will then be emptied.
	}
	defer r.segmentsMu.Unlock()
	ids, err := snapshot.RestartCheckpoints(r.cfg.FS, r.cfg.Dir)
	if err != nil || len(ids) == 0 {
		if err != nil {
			r.log.Warn().Err(err).Msg("metadata log was not trimmed")
		}
		return
	}
	trimmed, err := r.cfg.Log.Retain(ids[0].Offset)
	switch {
	case err != nil:
		r.log.Error().Err(err).Msg("metadata log was not trimmed")
	case trimmed.Segments > 0:
		r.log.Info().Int("segments", trimmed.Segments).Int64("bytes", trimmed.Bytes).
			Int64("log_start_offset", trimmed.Start).Msg("metadata log trimmed")
	}
}
