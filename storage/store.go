package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/filecache"
	"github.com/klamm/klamm/protocol"
)

// StoreConfig are the settings of a Store.
type StoreConfig struct {
	// LogConfig returns the settings of a topic's logs when they are opened or created. If it is
	// nil, the defaults apply.
	LogConfig func(topic string) LogConfig
	// IsStray reports whether a log on disk does not belong on this node. Such a log is renamed to
	// a -stray directory. If IsStray is nil, no log is a stray.
	//
	// Deprecated: A broker knows its replicas only after the store is open. Call Store.SetAside
	// then.
	IsStray func(tp protocol.TopicPartition, topicID protocol.UUID) bool
	// RecoveryThreads is how many logs of one directory are opened at a time.
	// num.recovery.threads.per.data.dir.
	RecoveryThreads int
	// OpenThreads replaces RecoveryThreads if it is larger, except for the recovery of large
	// segments. Reads of small files gain from a deep disk queue, while long scans compete for the
	// disk.
	OpenThreads int
	// RecoveryPointInterval, LogStartInterval and HighWatermarkInterval are the times between two
	// writes of each checkpoint. Shorter intervals cause more small writes. Longer intervals make
	// recovery slower, and let more deleted records reappear after a crash.
	// log.flush.offset.checkpoint.interval.ms, log.flush.start.offset.checkpoint.interval.ms,
	// replica.high.watermark.checkpoint.interval.ms.
	RecoveryPointInterval time.Duration
	LogStartInterval      time.Duration
	HighWatermarkInterval time.Duration
	// SkipIdleWrites leaves out a checkpoint of the high watermarks if none has changed. That write is how an idle
	// store notices a failed disk.
	SkipIdleWrites bool
	// RetentionInterval is the time between two retention passes. A shorter interval frees disk
	// space sooner, but each pass checks every log. log.retention.check.interval.ms.
	RetentionInterval time.Duration
	// InitialTaskDelay is the time until the first pass of retention. Zero means
	// RetentionInterval. log.initial.task.delay.ms.
	InitialTaskDelay time.Duration
	// ExpireInterval is the time between two checks for expired producer IDs.
	// producer.id.expiration.check.interval.ms.
	ExpireInterval time.Duration
	// EvictCopies evicts from the page cache the records that a follower replicates in bulk, if
	// they are not being read (evict.go). klamm.follower.cache.eviction.
	EvictCopies bool
	// MaxOpenFiles limits the descriptors of all logs together. Beyond it, files are
	// closed and reopened on demand. Zero means no limit.
	MaxOpenFiles int
	// MaxIndexBytes is the memory for the index entries that await a resume point. Beyond it, resume
	// points are taken without delay. Zero means no limit.
	MaxIndexBytes int64
	// ResumeBytes is how much a log must grow before it gets a new resume point, from which
	// recovery can start after a crash. Zero means 64 KiB.
	ResumeBytes int64
	// SharedSyncLogs is how many logs of a directory must need a sync for flush.messages before
	// they share one sync of their volume. With fewer, each log syncs its own files. Sharing
	// requires Run. Zero means 8.
	SharedSyncLogs int
	// MaxProducerStates limits the pairs of producer ID and partition
	// (producer_limit.go). Zero means no limit.
	MaxProducerStates int
	// ScrubInterval is the pause between two passes of the scrub, which searches the logs for
	// corrupt data in the background. ScrubBytesPerSecond is its read rate in each directory. Zero
	// turns the scrub off. klamm.scrub.interval.ms, klamm.scrub.bytes.per.second.
	ScrubInterval       time.Duration
	ScrubBytesPerSecond int64
	// VerifyReads selects the batches that reads verify. Verification requires Run, and a caller
	// that repairs the DamagedLogs. klamm.fetch.verification.
	VerifyReads Verification
	// BootID is vfs.BootID. Without it, recovery assumes that a crash may have been a power loss.
	BootID string
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

// DefaultStoreConfig returns Kafka's defaults.
func DefaultStoreConfig() StoreConfig {
	return StoreConfig{
		RecoveryThreads:       2,
		RecoveryPointInterval: time.Minute, LogStartInterval: time.Minute,
		HighWatermarkInterval: 5 * time.Second, ExpireInterval: 10 * time.Minute,
		RetentionInterval: 5 * time.Minute,
	}
}

// Store holds the logs in a node's log directories. All methods are safe for concurrent use.
//
// The lock order is changing, creating, Log.syncing, Dir.checkpoint, Store.mu, Log.mu. The locks of
// the flush queues are taken last.
type Store struct {
	fs   *filecache.Cache
	cfg  StoreConfig
	dirs []*Dir
	log  zerolog.Logger

	producerLimit producerLimit
	health        health
	// ageClock replaces StoreConfig.Now for the deletion by age. It may be nil.
	ageClock func() time.Time
	// volumeSyncLogs is the constant of that name, except in tests.
	volumeSyncLogs int

	// changing has a lock for each partition. It is held while the partition's log is created or
	// removed, including the disk I/O, so that a partition name has only one log at a time.
	changing nameLocks
	// creating is held while a log is added, because the choice of its directory and the checkpoints'
	// entries depend on which other logs there are.
	creating sync.Mutex

	mu   sync.Mutex
	logs map[protocol.TopicPartition]*Log
	// futures are the future replicas: copies of logs that are being moved to another log directory
	// (future.go).
	futures map[protocol.TopicPartition]*Log
	// unopened are the replicas whose directories could not be opened (unopened.go).
	unopened map[protocol.TopicPartition]*unopened
	// logCounts caches the logs and futures per directory, so that creating n logs is not
	// quadratic. Create updates it, and every other change after Open clears it.
	logCounts map[*Dir]int
	// preferred holds the log directories that Prefer has chosen for logs that do not exist yet.
	preferred map[protocol.TopicPartition]*Dir
	// deleted are the directories with a -delete name that await their removal.
	deleted []deletion
	closed  bool

	// wake tells runDeletions that a removal may be due earlier. Size 1 is enough, because
	// runDeletions checks all deleted logs each time.
	wake chan struct{}
	// logsChanged tells Run that a log was created or removed. Size 1 is enough, because one checkpoint serves all.
	logsChanged chan struct{}
	// flushers has an entry for each directory, and never changes.
	flushers map[*Dir]flusher
	// retainNow requests a retention pass. Size 1 is enough, because one pass serves all requests.
	retainNow chan struct{}
	// futureTimestamps is nil until the first retention pass.
	futureTimestamps atomic.Pointer[[]FutureTimestamp]
	// shortage wakes the cleaner at each check that finds a volume short of space.
	shortage wait.Broadcast
	// toEvict are the logs that wait for an eviction, evictQueue at most.
	toEvict chan *Log
}

// deletion is a directory that is to be removed.
type deletion struct {
	dir  *Dir
	path string
	// since is when the directory got its -delete name. at is when it is removed, unless a shortage
	// of space makes that happen earlier.
	since, at time.Time
	// log is the log if it is still open for its remaining readers, and otherwise nil.
	log *Log
}

func (s *Store) options(d *Dir, tp protocol.TopicPartition) LogOptions {
	return LogOptions{
		Config:             s.cfg.LogConfig(tp.Topic),
		Dir:                d,
		FlushSoon:          s.flushSoon,
		FlushWithin:        s.flushers[d].timed.AddAfter,
		Now:                s.cfg.Now,
		Log:                s.log,
		KeepDamage:         true,
		health:             &s.health,
		verifyReads:        s.cfg.VerifyReads,
		producerLimit:      &s.producerLimit,
		resumes:            d.resumes,
		sharedFlusher:      s.flushers[d].shared,
		partition:          tp,
		internalTopic:      protocol.IsInternalTopic(tp.Topic),
		EvictSoon:          s.evictSoon,
		retainSoon:         s.retainSoon,
		ageClock:           &s.ageClock,
		BeforeTruncate:     func(offset int64) error { return d.lowerCheckpoints(tp, offset) },
		saveStarts:         func(starts logStarts) error { return s.saveLogStart(d, tp, starts) },
		saveRecoveryPoints: func() error { return s.checkpointRecoveryPoints(d) },
	}
}

// dirFailed takes a directory offline and returns nil if the error is a disk error. It returns any
// other error, such as that of a file with invalid content. That error fails the start, because an
// operator must investigate it.
func (s *Store) dirFailed(d *Dir, err error) error {
	var path *fs.PathError
	if !errors.As(err, &path) && !errors.Is(err, protocol.ErrKafkaStorageError) {
		return err
	}
	d.Fail(err)
	s.log.Error().Err(err).Str("path", d.path).Msg("log directory has failed at start and is offline")
	return nil
}

// Get returns the log of a partition.
func (s *Store) Get(tp protocol.TopicPartition) (*Log, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, ok := s.logs[tp]
	return l, ok
}

// Logs yields the logs that exist at the time of the call, sorted by topic and partition.
func (s *Store) Logs() iter.Seq2[protocol.TopicPartition, *Log] {
	s.mu.Lock()
	defer s.mu.Unlock()
	return inOrder(maps.Clone(s.logs))
}

// inOrder yields logs sorted by topic and partition, so that operations on all logs reach the disk
// in a deterministic order.
func inOrder(logs map[protocol.TopicPartition]*Log) iter.Seq2[protocol.TopicPartition, *Log] {
	return func(yield func(protocol.TopicPartition, *Log) bool) {
		for _, tp := range slices.SortedFunc(maps.Keys(logs), protocol.TopicPartition.Compare) {
			if !yield(tp, logs[tp]) {
				return
			}
		}
	}
}

// OpenFiles returns the number of descriptors that the logs have open.
func (s *Store) OpenFiles() int { return s.fs.Descriptors() }

// Dirs returns the log directories.
func (s *Store) Dirs() []*Dir { return s.dirs }

// everyLog yields the current logs and the future replicas.
func (s *Store) everyLog() iter.Seq2[protocol.TopicPartition, *Log] {
	s.mu.Lock()
	logs, futures := maps.Clone(s.logs), maps.Clone(s.futures)
	s.mu.Unlock()
	return func(yield func(protocol.TopicPartition, *Log) bool) {
		for _, of := range []map[protocol.TopicPartition]*Log{logs, futures} {
			for tp, l := range of {
				if !yield(tp, l) {
					return
				}
			}
		}
	}
}

// HighWatermark returns a partition's last checkpointed high watermark, but at most its log end
// offset. It returns 0 if there is none.
func (s *Store) HighWatermark(tp protocol.TopicPartition) int64 {
	l, ok := s.Get(tp)
	if !ok {
		return 0
	}
	return min(l.owner.savedHighWatermark(tp), l.LEO())
}

// Create creates a partition's log. If the log exists, Create returns it, or
// protocol.ErrInconsistentTopicID if it has a different topic ID. The files of a new log become
// durable with its first flush.
//
// If dir is nil, the store chooses the directory that has space and the fewest logs. A directory
// that was passed to Prefer overrides both, unless it is now offline, cordoned or full.
//
// If the partition has a directory that could not be opened, Create tries again and returns the
// cause. It never puts an empty log in its place. On a full volume only this call fails. It also fails
// if the volume takes the partition's name for that of another directory.
func (s *Store) Create(tp protocol.TopicPartition, topicID protocol.UUID, dir *Dir) (*Log, error) {
	s.changing.lock(tp)
	defer s.changing.unlock(tp)
	s.creating.Lock()
	defer s.creating.Unlock()
	s.mu.Lock()
	l, closed := s.logs[tp], s.closed
	if preferred := s.preferred[tp]; preferred != nil && preferred.takesNewLogs() && l == nil {
		dir = preferred
	}
	delete(s.preferred, tp)
	future := s.futures[tp]
	if dir == nil {
		dir = s.emptiestLocked()
	}
	s.mu.Unlock()
	if l == nil && !closed {
		var err error
		if l, err = s.openLate(tp, topicID); err != nil {
			return nil, err
		}
	}
	switch {
	case closed:
		return nil, errClosed
	case l != nil:
		if err := l.AssignTopicID(topicID); err != nil {
			return nil, err
		}
		return l, nil
	case dir == nil:
		return nil, fmt.Errorf("create log of %s: all log directories are offline: %w", tp, protocol.ErrKafkaStorageError)
	case dir.Err() != nil:
		return nil, dir.Err()
	case future != nil:
		if l, err := s.withoutSource(tp, topicID, dir, future); l != nil || err != nil {
			return l, err
		}
	}
	l, err := s.newLog(dir, tp, tp.String(), topicID)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logs[tp] = l
	if s.logCounts != nil {
		s.logCounts[dir]++
	}
	wait.Signal(s.logsChanged)
	return l, nil
}

// newLog creates an empty log under a name that nothing in the directory has. A future replica gets the
// partition's name later, so that name must be available too.
func (s *Store) newLog(d *Dir, tp protocol.TopicPartition, name string, topicID protocol.UUID) (*Log, error) {
	if err := s.checkNoConflict(d, tp); err != nil {
		return nil, err
	}
	if err := d.admitFiles(smallFilesBytes); err != nil {
		return nil, d.refused(fmt.Errorf("create log of %s: %w", tp, err))
	}
	if err := s.forget(d, tp); err != nil {
		return nil, err
	}
	opts, path := s.options(d, tp), filepath.Join(d.path, name)
	opts.TopicID, opts.Clean = topicID, true
	l, err := OpenLog(s.fs, path, opts)
	if !errors.Is(err, protocol.ErrKafkaStorageError) {
		return l, err
	}
	// Remove the partial log, because the next attempt may choose another log directory. If the
	// removal fails, the next start sets the log aside.
	if !s.hasRecords(path) {
		_ = s.fs.RemoveAll(path)
	}
	if isFull(err) {
		return nil, d.refused(err)
	}
	d.Fail(err)
	return nil, err
}

// collect returns the offsets of an iterator as a map, or nil for a nil iterator. The iterator
// takes its own locks, so the caller must hold none.
func collect(offsets iter.Seq2[protocol.TopicPartition, int64]) map[protocol.TopicPartition]int64 {
	if offsets == nil {
		return nil
	}
	return maps.Collect(offsets)
}

// byDir groups high watermarks by log directory. A future replica gets the high watermark of its
// current log. A partition that is missing from the map, for example because it has no role yet,
// keeps its checkpointed high watermark.
func byDir(s *Store, offsets map[protocol.TopicPartition]int64) map[*Dir]map[protocol.TopicPartition]int64 {
	sorted := map[*Dir]map[protocol.TopicPartition]int64{}
	for tp, l := range s.everyLog() {
		offset, ok := offsets[tp]
		if !ok {
			if offset = l.owner.savedHighWatermark(tp); offset == 0 {
				continue
			}
		}
		if sorted[l.owner] == nil {
			sorted[l.owner] = map[protocol.TopicPartition]int64{}
		}
		sorted[l.owner][tp] = offset
	}
	for _, d := range s.dirs {
		for _, tp := range s.unopenedIn(d) {
			offsets := sorted[d]
			put(&offsets, tp, d.savedHighWatermark(tp))
			sorted[d] = offsets
		}
	}
	return sorted
}
