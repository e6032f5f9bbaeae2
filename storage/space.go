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

// The store responds to a filling volume in two steps.
//
// First, the volume becomes tight: its free space falls below tightBelow. Logs with a retention
// limit then roll early, so that retention can delete more. Retention runs after each such roll,
// compacted logs are rolled and cleaned early, and deleted logs are removed without the usual delay.
//
// Second, the free space falls to the reserve, and appends from clients are refused. Appends by
// followers are refused at half of the reserve, or at a third for the coordinators' topics. The
// reserve is for the metadata log, the coordinators' records, indexes and checkpoints. So an
// operator can still delete topics and change configs on a disk that is full for all other writers.
//
// The directory stays online, and appends resume when there is space again.

// tightBelow returns the free bytes below which a volume is tight. That is an eighth of the volume,
// but at least the smaller of 1 GiB and half of the volume, because a few segments are a large part
// of a small volume.
func tightBelow(total int64) int64 { return max(total/8, min(total/2, 1<<30)) }

// reserve returns how many bytes of a volume producers may not use.
func reserve(total int64) int64 { return min(total/20, 256<<20) }

// While the volume is tight, a segment rolls at half of its topic's retention.bytes or
// retention.ms, but not below this size and age.
const (
	leastTightBytes = 1 << 20
	leastTightMs    = 1000
)

// space tracks the free space on the volume of a log directory.
type space struct {
	total atomic.Int64 // bytes; 0 if unknown, in which case no limit applies
	free  atomic.Int64 // bytes at the last call of look, minus those appended since
	// full is set when an append is refused or only the reserve is free. It is cleared when
	// HasSpace is true again.
	full atomic.Bool
	// exhausted is the time at which a write last failed for lack of space. It is needed because
	// free does not reflect a disk quota.
	exhausted atomic.Pointer[time.Time]
	refused   atomic.Int64 // the number of writes refused for lack of space
	// producerRefused is the time at which admit last refused a producer.
	producerRefused atomic.Pointer[time.Time]
}

// SpaceStatus is the state of a log directory's volume.
type SpaceStatus struct {
	// TotalBytes and FreeBytes are at most a second old. Both are 0 if they are unknown.
	TotalBytes, FreeBytes int64
	// Short is set while segments are rolled and deleted early. Full is the result of Dir.Full.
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

// exhaustedFor is how long a directory counts as full after a write has failed for lack of space.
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
	return d.space.full.Load() || isRecentFailure(d.space.exhausted.Load())
}

func isRecentFailure(at *time.Time) bool { return at != nil && time.Since(*at) < exhaustedFor }

// look reads the volume's size and free space from the file system. If that fails, the previous
// values stay.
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

// tight reports whether the volume's free space is below tightBelow.
func (d *Dir) tight() bool {
	if d == nil {
		return false
	}
	total := d.space.total.Load()
	return total > 0 && d.space.free.Load() < tightBelow(total)
}

// writer is the origin of a write, and determines how much of the reserve the write may use. The
// write must leave the reserve divided by this value free.
type writer int64

const (
	byProducer writer = 1
	// byBroker is for replication, transaction markers and the cleaner.
	byBroker writer = 2
	// byCoordinator replaces byBroker in the coordinators' topics, so that consumer groups can keep
	// consuming from a volume that replication has filled.
	byCoordinator writer = 3
)

// brokerWriter returns the writer for data that the broker itself adds to the log.
func (l *Log) brokerWriter() writer {
	if l.opts.internalTopic {
		return byCoordinator
	}
	return byBroker
}

// admit refuses an append of n bytes if it would use more of the reserve than its writer is
// allowed.
func (d *Dir) admit(n int64, by writer) error {
	if d == nil {
		return nil
	}
	total := d.space.total.Load()
	keep := reserve(total) / int64(by)
	if total == 0 || d.space.free.Load()-n >= keep {
		return nil
	}
	// Space may have been freed since the last look. After an error the previous values apply, so that a producer
	// gets an error that it retries. Store.Run logs the cause.
	_ = d.look()
	if free := d.space.free.Load(); free-n < keep {
		d.space.full.Store(!HasSpace(total, free))
		d.space.refused.Add(1)
		if by == byProducer {
			d.space.producerRefused.Store(new(time.Now()))
		}
		return fmt.Errorf("%s: %w", d.path, protocol.Errorf(protocol.ErrKafkaStorageError,
			"the log directory is full: it has %d bytes left, and %d are reserved for metadata", free, keep))
	}
	return nil
}

// refusesProducers is stricter than Full, which stays true for a while after producers are admitted again.
func (d *Dir) refusesProducers() bool {
	if d == nil {
		return false
	}
	total, free := d.space.total.Load(), d.space.free.Load()
	if total > 0 && free <= reserve(total) {
		return true
	}
	return isRecentFailure(d.space.exhausted.Load()) || (d.space.full.Load() && isRecentFailure(d.space.producerRefused.Load()))
}

// nearlyFull reports whether producers have less than twice the reserve left.
func (d *Dir) nearlyFull() bool {
	if d == nil {
		return false
	}
	total := d.space.total.Load()
	return total > 0 && d.space.free.Load() < 3*reserve(total)
}

// producersFloor returns how many bytes a repair or an early pass of the cleaner must leave free if it begins
// now. Their copies of segments are temporary and may turn out not to fit, so they must not cause produce
// requests to be refused.
func (d *Dir) producersFloor() int64 {
	_ = d.look() // after an error, use the previous values
	keep := reserve(d.space.total.Load())
	return min(2*keep, (keep+d.space.free.Load())/2)
}

// repairFloor returns how many bytes a repair that begins now must leave free. On a full volume produce
// requests are refused anyway, and a repair may use as much space as replication.
func (d *Dir) repairFloor() int64 {
	if d == nil {
		return 0
	}
	floor := d.producersFloor() // this also updates Full
	if d.Full() {
		return reserve(d.space.total.Load()) / int64(byBroker)
	}
	return floor
}

var errNoRepairRoom = fmt.Errorf("%w: too little space for the copies that a repair needs; free space for two segments", protocol.ErrKafkaStorageError)

// fitsAbove reports whether a write would leave at least floor free. Unlike admit, it does not mark the
// directory as full.
func (d *Dir) fitsAbove(floor, n int64) bool {
	fits := func() bool { return d == nil || d.space.total.Load() == 0 || d.space.free.Load()-n >= floor }
	return fits() || d.look() != nil || fits()
}

// admitAbove refuses a repair's write that would leave less than floor.
func (d *Dir) admitAbove(floor, n int64) error {
	if !d.fitsAbove(floor, n) {
		return fmt.Errorf("log directory %s: %w", d.path, errNoRepairRoom)
	}
	return nil
}

// admitFiles refuses a write of n bytes to files other than segments if it would take the space
// that the metadata log needs. The error wraps ENOSPC. The bytes of an admitted write are
// subtracted from the free space.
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

// smallFilesBytes is the minimum disk space that a log's few small files occupy, in whole blocks.
const smallFilesBytes = 16 << 10

// admitFiles is Dir.admitFiles, from which the metadata log is exempt.
func (l *Log) admitFiles(n int64) error {
	if l.opts.TopicID == protocol.MetadataTopicID {
		return nil
	}
	return l.owner.admitFiles(n)
}

// withBallastLocked runs a write that is safe to repeat. If a write of the metadata log finds the
// volume full, it frees space from the ballast, a file that reserves space for that log, and
// retries.
func (l *Log) withBallastLocked(write func() error) error {
	if l.opts.TopicID != protocol.MetadataTopicID {
		return write()
	}
	return sidefile.WithBallast(l.path, write)
}

// errNoSpace is the error that a client gets when the log directory is full.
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

// appended subtracts written bytes from the free space, which is only an estimate until the next
// call of look.
func (d *Dir) appended(n int64) {
	if d != nil {
		d.space.free.Add(-n)
	}
}

// isFull reports whether an error means that the volume is full or a disk quota is exceeded.
func isFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// rollAtLocked returns the size and the age in ms at which the active segment rolls. These are the
// configured limits. They are lower while the volume is tight, if the topic has a retention limit.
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

// spaceInterval is the time between two checks of the volumes' free space. Between checks, the
// appended bytes are subtracted from the last result.
const spaceInterval = time.Second

// runSpace checks the volumes' free space until ctx ends, and logs when they fill up.
func (s *Store) runSpace(ctx context.Context) {
	said := make([]string, len(s.dirs))
	for {
		for i, d := range s.dirs {
			if d.Err() == nil {
				said[i] = s.watch(d, said[i])
			}
		}
		if !wait.Tick(ctx, spaceInterval) {
			return
		}
	}
}

// These are the log messages for the states of a volume.
const (
	volumeTight = "log directory is short of space: rolling and deleting segments early"
	volumeFull  = "log directory is full: produce requests are refused until space is freed"
	volumeFine  = "log directory has space again"
)

// watch checks a volume's free space. If space is short, it triggers retention, the cleaner and the
// removal of deleted logs. It returns the message for the volume's state, and logs that message if the state
// has changed since the previous call. If the check fails, the state stays the same.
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
		s.shortage.Notify()
	}
	if now != said && (said != "" || now != volumeFine) {
		event.Str("path", d.path).Int64("free", free).Int64("total", total).Msg(now)
	}
	return now
}

// retainSoon requests a retention pass.
func (s *Store) retainSoon() {
	wait.Signal(s.retainNow)
}
