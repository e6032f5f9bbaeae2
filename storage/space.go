package storage

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// A volume that fills up is met in two steps. While it is tight, logs that their
// topics do not keep for good roll early, so that retention can let go of more,
// retention runs after each such roll, and deleted logs are removed at once. What
// clients append is refused when no more is left than the reserve, and what a
// follower's leader sends at half of it, but for the coordinators' topics. The reserve is for the metadata, the
// coordinators' records, indexes and checkpoints: topics can be deleted and settings
// changed on a disk that is full to everybody else. The directory stays in service,
// and appends go on when there is space again.

// tightBelow is how many free bytes of a volume make it tight: an eighth, or of a
// small one a half, where a few segments are a large part of it.
func tightBelow(total int64) int64 { return max(total/8, min(total/2, 1<<30)) }

// reserve is what is kept of a volume.
func reserve(total int64) int64 { return min(total/20, 256<<20) }

// Under pressure a segment is closed at half of what its topic keeps, but not
// below these.
const (
	leastTightBytes = 1 << 20
	leastTightMs    = 1000
)

// space is what is left on the volume of a log directory.
type space struct {
	total atomic.Int64 // bytes; 0 where nobody knows, and nothing is bounded
	free  atomic.Int64 // at the last look, less what was appended since
	// full is set from the first refused append until the volume HasSpace.
	full atomic.Bool
	// exhausted is when a write last failed for lack of space. A quota does not show in free.
	exhausted atomic.Pointer[time.Time]
	refused   atomic.Int64 // writes
}

// SpaceStatus is the state of a log directory's volume.
type SpaceStatus struct {
	// TotalBytes and FreeBytes are at most a second old. Both are 0 if they are unknown.
	TotalBytes, FreeBytes int64
	// Short is set while segments are rolled and deleted early, and Full as in Dir.Full.
	Short, Full bool
	// RefusedWrites counts the writes that have failed for lack of space since the start.
	RefusedWrites int64
}

// SpaceStatus returns the state of the volume as last seen. It does no I/O.
func (d *Dir) SpaceStatus() SpaceStatus {
	return SpaceStatus{
		TotalBytes: d.space.total.Load(), FreeBytes: max(d.space.free.Load(), 0),
		Short: d.tight(), Full: d.Full(), RefusedWrites: d.space.refused.Load(),
	}
}

// exhaustedFor is how long a directory counts as full after such a write.
const exhaustedFor = 10 * time.Second

// UsableBytes returns how much can be written to a volume while HasSpace stays true.
func UsableBytes(total, free int64) int64 {
	if total > 0 {
		free -= 2*reserve(total) + 1
	}
	return max(0, free)
}

// HasSpace reports whether a volume has twice its reserve free, or an unknown size. The margin
// keeps leadership from moving back and forth.
func HasSpace(total, free int64) bool { return total <= 0 || free > 2*reserve(total) }

// Full reports whether the directory has run out of space for produce requests and has not
// recovered.
func (d *Dir) Full() bool {
	if d == nil {
		return false
	}
	at := d.space.exhausted.Load()
	return d.space.full.Load() || at != nil && time.Since(*at) < exhaustedFor
}

// look asks the volume. It fails where the volume cannot be asked, which changes
// nothing.
func (d *Dir) look() error {
	total, free, err := vfs.Space(d.fs, d.path)
	if err != nil {
		return fmt.Errorf("get free space of %s: %w", d.path, err)
	}
	d.space.free.Store(free)
	d.space.total.Store(max(total, 0))
	if ok := HasSpace(total, free); ok || free <= reserve(total) {
		d.space.full.Store(!ok)
	}
	return nil
}

// tight tells whether the volume is short of space.
func (d *Dir) tight() bool {
	if d == nil {
		return false
	}
	total := d.space.total.Load()
	return total > 0 && d.space.free.Load() < tightBelow(total)
}

// writer says how far a write may reach into the reserve: it leaves the reserve divided by this.
type writer int64

const (
	byProducer writer = 1
	// byBroker is for replication, transaction markers and the cleaner.
	byBroker writer = 2
	// byCoordinator is for the same in the coordinators' topics, so that consumer groups can read
	// from a volume that replication has filled.
	byCoordinator writer = 3
)

// brokerWriter returns the writer of what the broker itself adds to the log.
func (l *Log) brokerWriter() writer {
	if l.opts.internalTopic {
		return byCoordinator
	}
	return byBroker
}

// admit refuses an append that would take more of the reserve than its writer may.
func (d *Dir) admit(n int64, by writer) error {
	if d == nil {
		return nil
	}
	total := d.space.total.Load()
	keep := reserve(total) / int64(by)
	if total == 0 || d.space.free.Load()-n >= keep {
		return nil
	}
	// Space may have been freed since the last look.
	if err := d.look(); err != nil {
		return err
	}
	if free := d.space.free.Load(); free-n < keep {
		d.space.full.Store(!HasSpace(total, free))
		d.space.refused.Add(1)
		return fmt.Errorf("%s: %w", d.path, protocol.Errorf(protocol.ErrKafkaStorageError,
			"the log directory is full: it has %d bytes left, and %d are reserved for metadata", free, keep))
	}
	return nil
}

// repairFloor returns how many bytes a repair that begins now must leave free. Its copies are
// temporary and may not fit in the end, so they must not cause producers to be refused. On a full
// volume, where they are refused already, a repair gets what replication gets.
func (d *Dir) repairFloor() int64 {
	if d == nil {
		return 0
	}
	_ = d.look() // the last look serves
	keep := reserve(d.space.total.Load())
	if d.Full() {
		return keep / int64(byBroker)
	}
	return min(2*keep, (keep+d.space.free.Load())/2)
}

var errNoRepairRoom = fmt.Errorf("%w: too little space for the copies that a repair needs; free space for two segments", protocol.ErrKafkaStorageError)

// admitAbove refuses a write that would leave less than floor. Unlike admit, it does not mark the
// directory as full.
func (d *Dir) admitAbove(floor, n int64) error {
	fits := func() bool { return d == nil || d.space.total.Load() == 0 || d.space.free.Load()-n >= floor }
	if !fits() && d.look() == nil && !fits() {
		return fmt.Errorf("log directory %s: %w", d.path, errNoRepairRoom)
	}
	return nil
}

// admitFiles refuses other files than segments if they would take the space that the metadata
// log needs. It counts those that it admits. Its error is that of a full volume.
func (d *Dir) admitFiles(n int64) error {
	if d == nil {
		return nil
	}
	fits := func() bool {
		total := d.space.total.Load()
		return total == 0 || !tooFull(total, d.space.free.Load()-n)
	}
	if !fits() && d.look() == nil && !fits() {
		return fmt.Errorf("log directory %s has %d bytes left, too few to write %d: %w", d.path, d.space.free.Load(), n, syscall.ENOSPC)
	}
	d.appended(n)
	return nil
}

// smallFilesBytes is the least that a log's few small files take in blocks.
const smallFilesBytes = 16 << 10

// admitFiles is Dir.admitFiles, from which the metadata log is exempt.
func (l *Log) admitFiles(n int64) error {
	if l.opts.TopicID == protocol.MetadataTopicID {
		return nil
	}
	return l.owner.admitFiles(n)
}

// withBallastLocked runs a write that can be repeated. The metadata log may use its ballast for it.
func (l *Log) withBallastLocked(write func() error) error {
	if l.opts.TopicID != protocol.MetadataTopicID {
		return write()
	}
	return sidefile.WithBallast(l.path, write)
}

// errNoSpace is what a client is told.
var errNoSpace = protocol.Errorf(protocol.ErrKafkaStorageError, "the log directory is full")

// refused returns the error for a write that found no space. The directory stays online.
func (d *Dir) refused(err error) error {
	if d != nil {
		d.space.exhausted.Store(new(time.Now()))
		d.space.refused.Add(1)
	}
	if errors.Is(err, errNoSpace) {
		return err
	}
	return fmt.Errorf("%w: %w", errNoSpace, err)
}

// appended counts what went to the volume since the last look.
func (d *Dir) appended(n int64) {
	if d != nil {
		d.space.free.Add(-n)
	}
}

// isFull tells whether an error is that of a volume without space.
func isFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// rollAtLocked gives size and age in ms at which the active segment is closed:
// those of the settings, or less while space is tight and the topic does not keep
// its records for good.
func (l *Log) rollAtLocked() (bytes, ms int64) {
	bytes, ms = int64(l.cfg.SegmentBytes), l.cfg.SegmentMs-l.cfg.SegmentJitterMs
	if c := l.cfg.Compaction; c.hasMaxLag() {
		ms = min(ms, c.MaxLagMs)
	}
	if !l.owner.tight() {
		return bytes, ms
	}
	if l.cfg.RetentionBytes >= 0 {
		bytes = min(bytes, max(l.cfg.RetentionBytes/2, leastTightBytes))
	}
	if l.cfg.RetentionMs >= 0 {
		ms = min(ms, max(l.cfg.RetentionMs/2, leastTightMs))
	}
	return bytes, ms
}

// spaceInterval is the time between two looks at the volumes. In between, what is
// appended is counted.
const spaceInterval = time.Second

// runSpace looks at the volumes until ctx ends, and says when they fill up.
func (s *Store) runSpace(ctx context.Context) {
	said := make([]string, len(s.dirs))
	ticker := time.NewTicker(spaceInterval)
	defer ticker.Stop()
	for {
		for i, d := range s.dirs {
			if d.Err() == nil {
				said[i] = s.watch(d, said[i])
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// What watch says of a volume.
const (
	volumeTight = "log directory is short of space: rolling and deleting segments early"
	volumeFull  = "log directory is full: produce requests are refused until space is freed"
	volumeFine  = "log directory has space again"
)

// watch looks at a volume, has freed what can be freed, and says how things are
// if that is news. A volume that cannot be asked is as it was.
func (s *Store) watch(d *Dir, said string) string {
	if err := d.look(); err != nil {
		s.log.Warn().Err(err).Msg("cannot get the free space of a log directory")
		return said
	}
	total, free := d.space.total.Load(), d.space.free.Load()
	now, event := volumeFine, s.log.Info()
	switch {
	case total > 0 && free <= reserve(total):
		now, event = volumeFull, s.log.Error()
	case d.tight():
		now, event = volumeTight, s.log.Warn()
	}
	if now != volumeFine || d.Full() {
		s.retainSoon()
		s.signal()
	}
	if now != said && (said != "" || now != volumeFine) {
		event.Str("path", d.path).Int64("free", free).Int64("total", total).Msg(now)
	}
	return now
}

// retainSoon has retention make a pass.
func (s *Store) retainSoon() {
	wait.Signal(s.retainNow)
}
