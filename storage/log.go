package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/filecache"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/internal/sharedsync"
	"github.com/klamm/klamm/storage/vfs"
)

// Log is one replica's log. It consists of segments of record batches in Kafka's file format, their
// indexes, the leader epoch history and the producer state. All methods are safe for concurrent
// use.
//
// LogStartOffset and FlushedTo never exceed LEO. LogStartOffset may exceed FlushedTo, because
// records can be deleted before they are synced.
type Log struct {
	fs    *filecache.Cache
	opts  LogOptions
	now   func() time.Time
	log   zerolog.Logger
	owner *Dir
	// damageReported is set once a read has found corrupt data and the error has been logged.
	damageReported atomic.Bool
	// swaps counts the replacements of segments by the cleaner. It changes under mu.
	swaps atomic.Int64
	// incomplete is set if the log may have lost records at its end (incomplete.go). It changes
	// under syncing.
	incomplete atomic.Bool
	// incompleteSaved is set while sidefile.Incomplete is durable. It changes under syncing.
	incompleteSaved atomic.Bool
	// offloaded is set while sidefile.Tiered exists. It changes under syncing (tiered.go).
	offloaded atomic.Bool

	// confirming is held while old time indexes are checked, and auditing while old transactions
	// are checked, so that concurrent readers share the work. Each is taken before syncing.
	confirming, auditing sync.Mutex
	audits               []*audit // least recently used first; guarded by auditing

	// syncing is held by every operation that makes data durable or changes the set of files
	// outside of an append: flush, truncation, deletion and close. It is taken before mu. It is
	// held during an fsync, which mu never is once the log is open.
	syncing syncLock
	// longFlush is the state of a flush of several closed segments (flush_long.go).
	longFlush longFlush
	// parentSynced is set once the entry of the log's directory in its parent is durable. Guarded
	// by syncing.
	parentSynced bool
	// moveID is the content of sidefile.Move, or zero without that file. Guarded by the store's changing.
	moveID protocol.UUID
	// fileOnVolume is the last segment file that was found on the directory's volume. Guarded by
	// syncing.records.
	fileOnVolume *segment.Handle

	// mu guards the remaining fields. An append holds it while it writes to the segment file.
	mu       sync.Mutex
	path     string
	cfg      LogConfig
	topicID  protocol.UUID
	segments []*segment.Segment // by base offset; the last is the active one; never empty
	leo      int64
	logStart int64
	start    startState
	// offloadedTo is the offset below which the records of a tiered log are only in remote storage.
	offloadedTo int64
	// oldest is the base offset of the first segment that would remain after a power loss. It lags
	// behind segments[0] until the removal of earlier segments is durable.
	oldest int64
	// flushedTo is the recovery point: the records below are synced.
	flushedTo int64
	shared    sharedsync.Member // flush_shared.go
	epochs    checkpoint.Epochs
	producers *producer.State
	// replays counts how often the producer state has been rebuilt.
	replays int64
	// endedFrom is the offset below which the producer state may lack completed transactions,
	// because a producer snapshot lists only the open ones.
	endedFrom int64
	// auditBelow is the offset below which the transaction indexes must be checked against the
	// batches (aborted_audit.go).
	auditBelow int64
	// countedProducers is this log's part of producerLimit.count.
	countedProducers int
	// snapshots are producer states taken at a roll that are not on disk yet.
	snapshots []snapshot
	// snapshotAt is the offset of the newest producer snapshot, whether or not it is on disk yet.
	// It is 0 if there is no snapshot.
	snapshotAt int64
	// awaitsResumePoint is set while the log is in its directory's resumeQueue.
	awaitsResumePoint bool
	// dirDirty is set if files were created, renamed or removed since the directory was last
	// synced.
	dirDirty bool
	// unread counts the bytes that a follower has appended in bulk since the log was last read
	// (evict.go).
	unread     int64
	compaction compaction
	trim       trimState
	// installing is a cleaned segment whose files do not have their final names yet.
	installing *segment.Segment
	// held is the first segment that the cleaner is rewriting. Its files and those of the later
	// segments outlive their retention until the cleaner moves on, unless the volume is full.
	held   *segment.Segment
	damage damageState
	// recovered describes what recovery truncated when the log was opened.
	recovered Recovery
	// cutting is set while a truncation is in progress. Appends are refused meanwhile.
	cutting bool
	// cutPending is set while the active segment's file still has truncated batches, because the
	// volume is full. cutting stays set until finishCut succeeds.
	cutPending bool
	failed     error
	closed     bool
}

// snapshot is a producer snapshot: the encoded producer state of the records below offset.
type snapshot struct {
	offset int64
	data   []byte
}

// errClosed is the error of a log that was closed or deleted. The caller still refers to a replica
// that no longer exists, so the code is NOT_LEADER_OR_FOLLOWER.
var errClosed = fmt.Errorf("log is closed: %w", protocol.ErrNotLeaderForPartition)

// Path returns the log's directory. The path changes when the log is deleted.
func (l *Log) Path() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.path
}

// Dir returns the log directory that contains the log, or nil if the log was opened without one.
func (l *Log) Dir() *Dir { return l.owner }

// TopicID returns the topic ID in partition.metadata, or the zero UUID if the log has none.
func (l *Log) TopicID() protocol.UUID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.topicID
}

// unbegun reports whether the log is left over from an interrupted creation: it has no topic ID and
// has never had a record.
func (l *Log) unbegun() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.topicID == protocol.ZeroUUID && l.leo == 0
}

// AssignTopicID sets the topic ID of a log that has none, which can happen after a crash right
// after the log's creation. It returns protocol.ErrInconsistentTopicID if the log has a different
// ID. If the log has this ID already, AssignTopicID does not wait for a flush, which can be long after a crash.
func (l *Log) AssignTopicID(id protocol.UUID) error {
	if l.TopicID() == id {
		return l.Err()
	}
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	known, err := l.topicID, l.usableLocked()
	l.mu.Unlock()
	switch {
	case err != nil || known == id:
		return err
	case known != protocol.ZeroUUID:
		return fmt.Errorf("%s has topic id %s, not %s: %w", l.path, known, id, protocol.ErrInconsistentTopicID)
	}
	path := filepath.Join(l.path, checkpoint.PartitionMetadataFile)
	if err := durable.WriteFile(l.fs, path, checkpoint.FormatPartitionMetadata(id)); err != nil {
		return l.writeFailed(fmt.Errorf("write %s: %w", path, err))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.topicID, l.dirDirty = id, true
	return nil
}

// LEO returns the log end offset: the offset that the next record gets.
func (l *Log) LEO() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leo
}

// LogStartOffset returns the first offset of the partition. In a tiered log, that offset may be
// only in remote storage.
func (l *Log) LogStartOffset() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.logStart
}

// FlushedTo returns the recovery point: everything below it is durable.
func (l *Log) FlushedTo() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.flushedTo
}

// HasOpenTransaction reports whether a producer has written transactional records that no commit or
// abort marker has ended.
func (l *Log) HasOpenTransaction(producerID int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.producers.ByID[producerID]
	return p != nil && p.TxnFirstOffset != producer.NoTxn
}

// Size returns the total size of the segments in bytes, without their indexes.
func (l *Log) Size() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sizeLocked()
}

func (l *Log) sizeLocked() int64 {
	var size int64
	for _, s := range l.segments {
		size += s.Size
	}
	return size
}

// SegmentCount returns the number of segments.
func (l *Log) SegmentCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.segments)
}

// Config returns the present settings.
func (l *Log) Config() LogConfig {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cfg
}

// SetConfig changes the settings, starting with the next append. A new FlushMs also applies to the
// records that were appended earlier.
func (l *Log) SetConfig(cfg LogConfig) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cfg = cfg
	if l.start.dropped != nil && l.opts.retainSoon != nil {
		l.opts.retainSoon() // the new retention may keep the dropped records
	}
	l.maybeDropRemotePrefixLocked()
	l.flushWithinLocked()
}

// flushWithinLocked schedules a flush within flush.ms, if that is set and the log has unsynced
// records.
func (l *Log) flushWithinLocked() {
	within := saturate.Millis(l.cfg.FlushMs)
	if within < saturate.Never && l.opts.FlushWithin != nil && l.leo > l.flushedTo {
		l.opts.FlushWithin(l, within)
	}
}

// Err returns the error that has taken the log or its log directory offline, or nil if the log is
// usable.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usableLocked()
}

// Recovery returns what recovery truncated when the log was opened.
func (l *Log) Recovery() Recovery {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.recovered
}

// LatestEpoch returns the newest leader epoch that the log knows.
func (l *Log) LatestEpoch() (protocol.LeaderEpoch, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.Latest()
}

// EndOffsetFor returns the largest known leader epoch that is not above the requested one, and that
// epoch's end offset (exclusive). It returns −1, −1 if the requested epoch is undefined or newer
// than every known epoch (KIP-101).
func (l *Log) EndOffsetFor(epoch protocol.LeaderEpoch) (protocol.LeaderEpoch, int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.EndOffsetFor(epoch, l.leo)
}

// EpochFor returns the leader epoch in which the record at an offset was appended, or −1 if that is
// unknown.
func (l *Log) EpochFor(offset int64) protocol.LeaderEpoch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.EpochFor(offset)
}

// AssignEpoch records the start offset of a leader epoch. A new leader calls it with its log end
// offset before it appends. The entry becomes durable when the epoch's first records are flushed.
// An epoch without records ends at its start offset, and is dropped when the log is next opened.
func (l *Log) AssignEpoch(epoch protocol.LeaderEpoch, start int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epochs.Assign(epoch, start)
}

// ExpireProducers removes the producers that were idle for producer.id.expiration.ms.
func (l *Log) ExpireProducers(now time.Time) {
	l.dropProducers(func(p *producer.Entry) bool { return p.Expired(now.UnixMilli(), l.cfg.ProducerIDExpirationMs) })
}

// usableLocked returns an error if the log has failed or is closed, or if its log directory is
// offline.
func (l *Log) usableLocked() error {
	switch {
	case l.failed != nil:
		return l.failed
	case l.closed:
		return errClosed
	case l.owner != nil:
		return l.owner.Err()
	}
	return nil
}

// failLocked takes the log and its log directory offline, and returns the error that callers get
// from now on. After a failed write or sync the content of the disk is unknown, and a retry may
// falsely report success. While the log is being opened, failLocked leaves the directory online.
//
// The caller must hold mu. A caller that does not hold it uses fail.
func (l *Log) failLocked(err error) error {
	if l.failed != nil {
		return l.failed
	}
	l.failed = fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
	if !l.damage.loaded {
		return l.failed // the caller of OpenLog decides whether the directory is at fault
	}
	if l.owner != nil {
		l.owner.Fail(err)
	}
	l.log.Error().Err(err).Str("path", l.path).Msg("log has failed and is offline until a restart")
	return l.failed
}

func (l *Log) fail(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failLocked(err)
}

// activeLocked returns the active segment, which receives the appends. The caller holds mu.
func (l *Log) activeLocked() *segment.Segment { return l.segments[len(l.segments)-1] }

// segmentIndexLocked returns the index of the only segment that can hold an offset: the last
// segment whose base offset is not above it. It returns −1 if all segments start above the offset.
func (l *Log) segmentIndexLocked(offset int64) int {
	return sort.Search(len(l.segments), func(i int) bool { return l.segments[i].Base > offset }) - 1
}

// endLocked returns the end offset (exclusive) of segment i: the next segment's base offset, or the
// log end offset.
func (l *Log) endLocked(i int) int64 {
	if i+1 < len(l.segments) {
		return l.segments[i+1].Base
	}
	return l.leo
}

func (l *Log) file(base int64, suffix string) string {
	return filepath.Join(l.path, segment.FileName(base, suffix))
}

// readyLocked gives a segment a descriptor before a request uses it. If the process
// has none left, the request gets a retriable error instead of waiting. The metadata
// log does wait, because its callers treat every error as fatal.
func (l *Log) readyLocked(s *segment.Segment) error {
	var err error
	if s.File != nil {
		err = s.File.Ready()
	} else {
		var f vfs.File
		if f, err = l.fs.TryOpenWrite(l.file(s.Base, segment.LogSuffix)); err == nil {
			s.File = segment.NewHandle(f)
		}
	}
	switch {
	case err == nil, filecache.IsShortage(err) && l.topicID == protocol.MetadataTopicID:
		return nil
	case filecache.IsShortage(err), errors.Is(err, filecache.ErrRemoved):
		return fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
	}
	return l.failLocked(fmt.Errorf("open segment %d of %s: %w", s.Base, l.path, err))
}

// openLocked returns the log file of a segment, and opens it at its first use.
func (l *Log) openLocked(s *segment.Segment) (*segment.Handle, error) {
	if s.File == nil {
		h, err := segment.OpenHandle(l.fs, l.file(s.Base, segment.LogSuffix), true)
		if err != nil {
			return nil, l.failLocked(fmt.Errorf("open segment %d of %s: %w", s.Base, l.path, err))
		}
		s.File = h
	}
	return s.File, nil
}

// viewLocked returns a view of an index, for a lookup without mu. The caller must release the view.
func (l *Log) viewLocked(s *segment.Segment, x *segment.Index, suffix string) (segment.View, error) {
	v := segment.View{EntrySize: x.EntrySize, Entries: x.Entries, Heap: x.Heap}
	if !x.NeedsFile() {
		return v, nil
	}
	if x.File == nil {
		f, err := s.OpenIndex(l.fs, l.path, suffix)
		if errors.Is(err, fs.ErrNotExist) {
			return v, nil // lookups scan the segment until the index is rebuilt
		}
		if err != nil {
			return segment.View{}, l.failLocked(fmt.Errorf("open index of segment %d of %s: %w", s.Base, l.path, err))
		}
		if err := x.Use(segment.NewHandle(f)); err != nil {
			l.log.Warn().Err(err).Str("path", l.file(s.Base, suffix)).Msg("ignoring corrupt index; reads of this segment will be slow")
		}
		v.Entries = x.Entries
	}
	x.File.Retain()
	v.File = x.File
	return v, nil
}

// readFailed returns the error for a failed read. Corrupt content is logged only once,
// because readers retry. An I/O error takes the log directory offline.
func (l *Log) readFailed(err error) error {
	switch {
	case err == nil:
		return nil
	case segment.IsDamage(err):
		l.inspectSoon(err)
		if l.damageReported.CompareAndSwap(false, true) {
			l.log.Error().Err(err).Str("path", l.Path()).Msg("log is damaged; reads at this position fail")
		}
		return err
	case errors.Is(err, filecache.ErrRemoved), errors.Is(err, fs.ErrClosed):
		return fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
	}
	return l.fail(err)
}
