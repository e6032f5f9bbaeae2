package storage

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/damage"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	// scrubSaveInterval is how much progress a crash can cost, besides the current segment.
	scrubSaveInterval = 10 * time.Second
	// scrubOpenCost is what opening a segment counts in bytes, to pace passes over small ones.
	scrubOpenCost = 64 << 10
)

// scrubCursor is where a pass continues. Passes visit the logs by topic and partition.
type scrubCursor struct {
	CompletedMs int64  `json:"completedMs"` // when the last pass ended
	Topic       string `json:"topic"`       // empty between passes
	Partition   int32  `json:"partition"`
	Offset      int64  `json:"offset"`
}

type scrubStats struct{ bytes, completedMs, passSeconds atomic.Int64 }

// ScrubStats returns how many bytes this process has scrubbed in the directory, and when the
// last pass ended: the Unix epoch if none has.
func (d *Dir) ScrubStats() (bytes int64, completed time.Time) {
	return d.scrub.bytes.Load(), time.UnixMilli(d.scrub.completedMs.Load())
}

// ScrubPassSeconds returns how long a pass over the directory takes at the scrub's rate, as
// estimated at the start and before each pass. It is 0 if the scrub is off.
func (d *Dir) ScrubPassSeconds() int64 { return d.scrub.passSeconds.Load() }

// scrubber verifies the segments of one log directory.
type scrubber struct {
	store   *Store
	dir     *Dir
	cursor  scrubCursor
	savedAt time.Time
}

// runScrub makes passes over a directory until ctx ends or the directory fails.
func (s *Store) runScrub(ctx context.Context, d *Dir) {
	c := &scrubber{store: s, dir: d}
	if data, err := sidefile.Scrub.Read(s.fs, d.path); err != nil || json.Unmarshal(data, &c.cursor) != nil {
		c.cursor = scrubCursor{}
	}
	c.estimatePass()
	d.scrub.completedMs.Store(c.cursor.CompletedMs)
	c.scrubResumed(ctx)
	for d.Err() == nil {
		d.scrub.completedMs.Store(c.cursor.CompletedMs)
		pause := s.cfg.InitialTaskDelay
		if c.cursor.Topic == "" {
			pause = max(pause, time.UnixMilli(c.cursor.CompletedMs).Add(s.cfg.ScrubInterval).Sub(s.cfg.Now()))
		}
		if !wait.Sleep(ctx, min(pause, s.cfg.ScrubInterval)) || ctx.Err() != nil {
			return
		}
		c.pass(ctx)
		c.save()
	}
}

// estimatePass publishes the duration of a pass, and warns if it far exceeds the interval.
func (c *scrubber) estimatePass() {
	var bytes int64
	for _, l := range c.store.Logs() {
		if l.owner == c.dir {
			bytes += l.Size() + int64(l.SegmentCount())*scrubOpenCost
		}
	}
	cfg := &c.store.cfg
	seconds := bytes / cfg.ScrubBytesPerSecond
	c.dir.scrub.passSeconds.Store(seconds)
	if float64(seconds) > 2*max(cfg.ScrubInterval, time.Hour).Seconds() {
		c.store.log.Warn().Str("path", c.dir.path).Int64("pass_seconds", seconds).
			Msg("a pass of the scrub takes over twice its interval; raise klamm.scrub.bytes.per.second to find damage sooner")
	}
}

func (c *scrubber) pass(ctx context.Context) {
	c.estimatePass()
	for tp, l := range c.store.Logs() {
		switch order := tp.Compare(protocol.TopicPartition{Topic: c.cursor.Topic, Partition: c.cursor.Partition}); {
		case l.owner != c.dir, order < 0:
			continue
		case order > 0:
			c.cursor.Topic, c.cursor.Partition, c.cursor.Offset = tp.Topic, tp.Partition, 0
		}
		c.scrubLog(ctx, l)
		if ctx.Err() != nil || c.dir.Err() != nil {
			return
		}
	}
	c.cursor = scrubCursor{CompletedMs: c.store.cfg.Now().UnixMilli()}
}

// scrubLog stops at the current log end offset, because the log can grow faster than it reads.
func (c *scrubber) scrubLog(ctx context.Context, l *Log) {
	for end := l.LEO(); c.cursor.Offset < end; {
		in, err := l.openInspection(c.cursor.Offset)
		if err != nil {
			return // the log has ended, or is deleted or offline
		}
		err = c.scrubSegment(ctx, in)
		in.file.Release()
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			l.log.Warn().Err(err).Str("path", l.Path()).Int64("offset", in.scan.Base).Msg("cannot scrub a segment")
		}
		c.cursor.Offset = in.scan.To
		if time.Since(c.savedAt) >= scrubSaveInterval {
			c.save()
		}
	}
}

// scrubSegment reads a healthy segment once, and inspects one with any irregularity.
func (c *scrubber) scrubSegment(ctx context.Context, in *inspection) error {
	if err := c.pace(ctx, scrubOpenCost); err != nil {
		return err
	}
	l, scan := in.log, &in.scan
	if file := in.file.Hold(); file != nil {
		defer in.file.Unhold()
		direct, release := vfs.ReadDirect(file)
		defer release()
		scan.File = &sparingReader{direct: damage.SkipBadSectors{File: direct}, cached: scan.File, in: in, size: scan.End}
	}
	scan.File = pacedFile{scan.File, func(n int) error {
		c.dir.scrub.bytes.Add(int64(n))
		return c.pace(ctx, n)
	}}
	next, irregular := scan.Base, len(l.Damage()) > 0
	checkGap := func(to, position int64) {
		if !irregular && next < to {
			gap := damage.Range{From: next, To: to, Start: position}
			irregular = scan.Gap(gap, position == scan.End) != damage.Harmless
		}
	}
	check := segment.Check{
		Dir: l.Path(), File: scan.File, Base: scan.Base, End: scan.To, Size: scan.End,
		Visit: func(b batch.Batch, position int64) error {
			checkGap(b.BaseOffset(), position)
			epoch := scan.Epoch(b.BaseOffset())
			next = b.NextOffset()
			if epoch >= 0 && epoch != b.LeaderEpoch() {
				irregular = true
			}
			return nil
		},
	}
	if in.sealed {
		check.FS = l.fs
	}
	report, err := segment.Verify(check)
	checkGap(scan.To, scan.End)
	// This quick pass only notices that something is wrong. The inspection finds the damaged ranges.
	if err == nil && (irregular || report.Damage != nil) {
		err = in.run()
	}
	l.mu.Lock()
	intact := in.currentLocked() && len(l.damage.ranges[in.segment]) == 0
	l.mu.Unlock()
	if err == nil && intact && len(report.Indexes) > 0 {
		return l.rebuildIndexes(scan.Base, report.Indexes[0].Err)
	}
	return err
}

func (c *scrubber) pace(ctx context.Context, bytes int) error {
	wait.Sleep(ctx, saturate.Duration(bytes, time.Second)/time.Duration(c.store.cfg.ScrubBytesPerSecond))
	return ctx.Err()
}

// save does not sync the directory: an old cursor only repeats work.
func (c *scrubber) save() {
	c.savedAt = time.Now()
	if c.dir.Err() != nil {
		return
	}
	data, err := json.Marshal(c.cursor)
	if err = errors.Join(err, sidefile.Scrub.ReplaceUnsynced(c.store.fs, c.dir.path, data)); err != nil && !isFull(err) {
		c.store.log.Warn().Err(err).Str("path", c.dir.path).Msg("cannot save the position of the scrub")
	}
}

// sparingReader reads from the disk itself, unless the segment has grown since the last read. A direct
// read locks the file, so appends would wait for the disk, and with them the other partitions of their
// request or fetch. A later pass reads those bytes directly.
type sparingReader struct {
	direct, cached io.ReaderAt
	in             *inspection
	size           int64 // of the segment at the last read
}

func (r *sparingReader) ReadAt(p []byte, off int64) (int, error) {
	before := r.size
	r.in.log.mu.Lock()
	r.size = r.in.segment.Size
	r.in.log.mu.Unlock()
	if r.size > before {
		return r.cached.ReadAt(p, off)
	}
	return r.direct.ReadAt(p, off)
}

// pacedFile calls pace before each read.
type pacedFile struct {
	file io.ReaderAt
	pace func(bytes int) error
}

func (f pacedFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.pace(len(p)); err != nil {
		return 0, err
	}
	return f.file.ReadAt(p, off)
}
