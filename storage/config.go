package storage

import (
	"math"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/sharedsync"
)

// LogConfig are the settings of one log. They can change while it is open.
type LogConfig struct {
	// SegmentBytes is the size at which the log rolls a new segment. Larger segments mean fewer
	// files. Smaller segments mean finer retention and a shorter recovery. A leader's append is
	// never split across segments, so this also limits its size. segment.bytes.
	SegmentBytes int32
	// SegmentMs is the age in ms beyond which the next append rolls a segment that is not empty.
	// The age is measured by the records' timestamps. segment.ms.
	SegmentMs int64
	// SegmentJitterMs is subtracted from SegmentMs, so that the logs of a topic do not all roll at
	// once. The caller chooses the random value. segment.jitter.ms.
	SegmentJitterMs int64
	// IndexIntervalBytes is the number of log bytes between two index entries. A smaller interval
	// means larger indexes and shorter scans. index.interval.bytes.
	IndexIntervalBytes int32
	// SegmentIndexBytes limits the size of an index. The segment rolls when an index is full.
	// segment.index.bytes.
	SegmentIndexBytes int32
	// FlushMessages is the number of unsynced records at which an append requires a flush before it
	// is acknowledged. With 1, every acknowledged record is durable. The default relies on the page
	// cache and on replication. flush.messages.
	FlushMessages int64
	// FlushMs is the longest time in ms that an appended record stays unsynced. By default, the
	// operating system decides when to write the page cache to disk. flush.ms.
	FlushMs int64
	// RetentionMs is the age in ms beyond which records may be deleted, or −1 for no limit. A
	// shorter retention uses less disk space, but leaves a lagging consumer less time. The caller
	// sets it to −1 if cleanup.policy does not include delete. retention.ms.
	RetentionMs int64
	// RetentionBytes is the size that the log keeps when retention deletes older segments, or −1
	// for no limit. The caller sets it to −1 if cleanup.policy does not include delete.
	// retention.bytes.
	RetentionBytes int64
	// ProducerIDExpirationMs is how long in ms the log keeps the sequence numbers of an idle
	// producer. producer.id.expiration.ms.
	ProducerIDExpirationMs int64
	// DeleteDelayMs is how long in ms the directory of a deleted log remains under its -delete
	// name, for readers that still access its files by path. file.delete.delay.ms.
	DeleteDelayMs int64
	// Compaction takes effect if a Cleaner runs.
	Compaction CompactionConfig
	// Tiered allows the log start offset to be below the first local segment. Turning it off raises
	// the log start offset to the local log start offset. remote.storage.enable.
	Tiered bool
	// KeepRemote keeps the log start offset although Tiered is off. It is set unless the topic's
	// configuration asks to delete the remote records, because Tiered may be off only because the
	// metadata has lost the config.
	KeepRemote bool
}

// DefaultLogConfig returns Kafka's defaults.
func DefaultLogConfig() LogConfig {
	return LogConfig{
		SegmentBytes:           1 << 30,
		SegmentMs:              (7 * 24 * time.Hour).Milliseconds(),
		IndexIntervalBytes:     4096,
		SegmentIndexBytes:      10 << 20,
		FlushMessages:          math.MaxInt64,
		FlushMs:                math.MaxInt64,
		RetentionMs:            (7 * 24 * time.Hour).Milliseconds(),
		RetentionBytes:         -1,
		ProducerIDExpirationMs: (24 * time.Hour).Milliseconds(),
		DeleteDelayMs:          time.Minute.Milliseconds(),
	}
}

// LogOptions say how a log is opened.
type LogOptions struct {
	Config LogConfig
	// TopicID is written to partition.metadata if that file is missing. If the file exists, it must
	// have the same ID. If TopicID is zero, the log uses the ID in the file.
	TopicID protocol.UUID
	// Clean is set if the log was shut down cleanly, so that its files can be trusted without
	// recovery.
	Clean bool
	// RecoveryPoint is the offset below which all records were synced. After an unclean shutdown,
	// recovery starts in the segment that holds this offset.
	RecoveryPoint int64
	// Resume lets the recovery of a log outside a Store begin at the last resume point at or below
	// RecoveryPoint (Log.TakeResumePoint). A caller that reads earlier records must call
	// Slice.Verify. After Verify has failed, the next recovery reads the whole segment that holds
	// RecoveryPoint, but no earlier segment.
	Resume bool
	// LogStartOffset is the log start offset from the checkpoint. If the first segment's base
	// offset is larger, the log starts there, unless the earlier records are in remote storage.
	LogStartOffset int64
	// Dir is the log directory that contains the log. A failure of either takes both offline. It is
	// nil for a standalone log.
	Dir *Dir
	// FlushSoon is called after a segment has rolled, and should arrange for a call of Flush. It
	// runs under the log's lock and must not block. If it is nil, the segment stays unsynced until
	// the log's owner calls Flush.
	FlushSoon func(*Log)
	// FlushWithin is called when appended records must be synced within the given time (flush.ms).
	// It runs under the log's lock and must not block. If it is nil, no flush is scheduled.
	FlushWithin func(*Log, time.Duration)
	// EvictSoon is called when a follower has appended many bytes that have not been read, and
	// should arrange to evict them from the page cache. It runs under the log's lock and must not
	// block. If it is nil, the kernel alone manages the page cache.
	EvictSoon func(*Log)
	// BeforeTruncate is called before every truncation removes any records. It must durably lower
	// the saved recovery point to at most the given offset. Otherwise recovery would assume that
	// the records appended after the truncation are synced.
	BeforeTruncate func(recoveryPoint int64) error
	// SaveLogStart makes the log start offset durable. If it is nil, the offset is not saved.
	SaveLogStart func(start int64) error
	// KeepDamage leaves damaged records that had been synced in place, for Store.Repair.
	// Otherwise recovery truncates the log at them.
	KeepDamage bool
	// Now is the clock; nil means time.Now.
	Now func() time.Time
	Log zerolog.Logger

	// saveStarts replaces SaveLogStart in a Store.
	saveStarts func(logStarts) error
	// saveRecoveryPoints writes the checkpoint of the log's directory. It is nil outside a Store.
	saveRecoveryPoints func() error
	ageClock           *func() time.Time // Store.ageClock, which is set after the logs are opened
	retainSoon         func()
	// recordedStart is the log start offset in klamm's copy of the checkpoint, or nil without one.
	recordedStart *recordedStart

	producerLimit *producerLimit          // nil outside a Store
	health        *health                 // nil outside a Store
	resumes       *resumeQueue            // nil outside a Store
	sharedFlusher *sharedsync.Flusher     // nil outside a Store, or if the volume cannot be synced
	partition     protocol.TopicPartition // zero outside a Store
	verifyReads   Verification
	highWatermark int64 // from the checkpoint
	history       history
	isPreview     bool // the log is opened on a view that discards all changes
	// wasFound is set for a replica that was found in a log directory. Its directory is not created again if it
	// is missing, and it must have partition.metadata if it has records.
	wasFound      bool
	internalTopic bool // the log belongs to a coordinator
}
