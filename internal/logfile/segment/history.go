package segment

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// History derives the producer state at any offset from a log's snapshots and batches.
type History struct {
	Source Source
	FS     vfs.FS
	Dir    string
	First  int64 // base offset of the first segment
	// Listing, unless nil, saves reading Dir. It may name files that were removed since.
	Listing []vfs.Entry
	// Unwritten are the encoded snapshots that have no file yet, by offset.
	Unwritten    map[int64][]byte
	Now          time.Time
	ExpirationMs int64 // producer.id.expiration.ms, or 0 if it is unknown
	// Rejected is called for each snapshot that is corrupt or stale. It may be nil.
	Rejected func(path string, reason error) error
	// HighWatermark is the offset below which the caller needs no ended transactions.
	HighWatermark int64
	// Expire, unless nil, is called as the producers grow in number, and at the end. It removes those that
	// the log had forgotten. The replay has begun at the given offset.
	Expire func(state *producer.State, replayedFrom int64)
}

// Restored is a producer state and the snapshot that it started from.
type Restored struct {
	*producer.State
	// Snapshot is its offset, or 0 if there was none.
	Snapshot int64
	// EndedFrom is the offset below which the state may lack ended transactions.
	EndedFrom int64
}

// Offsets returns the offsets in the names that have a suffix, in the order of the entries.
func Offsets(entries []vfs.Entry, suffix string) (offsets []int64) {
	for _, e := range entries {
		if offset, ok := ParseFileName(e.Name, suffix); ok {
			offsets = append(offsets, offset)
		}
	}
	return offsets
}

// Restore returns the state before offset end. It replays the batches after the latest valid
// snapshot that is not above from, and calls aborted, unless nil, for each abort among them.
func (h History) Restore(from, end int64, aborted func(producer.AbortedTxn) error) (Restored, error) {
	entries, offset, err := h.snapshot(from)
	if err != nil {
		return Restored{}, err
	}
	r := Restored{State: producer.NewState(), Snapshot: offset}
	writes := writeTimes{History: &h}
	for _, p := range entries {
		if p.CoordinatorEpoch >= 0 { // a transaction has ended before the snapshot
			r.EndedFrom = offset
		}
		if !writes.expired(&p) {
			p.SeenMs = h.Now.UnixMilli()
			r.Load(p)
		}
	}
	next, compacted := max(offset, h.First), false
	expireAt := len(r.ByID) + expiryStep
	err = h.Source.Walk(next, end, func(b batch.Batch) error {
		if !compacted && (b.BaseOffset() > next || b.RecordCount() == 0) {
			compacted = true
			if err := h.closeCompacted(r.State, entries); err != nil {
				return err
			}
		}
		next = b.NextOffset()
		if txns := r.Replay(nil, b, h.Now); len(txns) > 0 && aborted != nil {
			if err := aborted(txns[0]); err != nil {
				return err
			}
		}
		if len(r.Ended) > 0 && next <= h.HighWatermark {
			r.Ended, r.EndedFrom = r.Ended[:0], next
		}
		r.MergeEnded()
		if h.Expire != nil && len(r.ByID) >= expireAt {
			h.Expire(r.State, offset)
			expireAt = len(r.ByID) + max(expiryStep, len(r.ByID)/4)
		}
		return nil
	})
	if h.Expire != nil && offset < end {
		h.Expire(r.State, offset)
	}
	return r, err
}

// expiryStep is the least number of new producers between two calls of History.Expire.
const expiryStep = 4096

// writeTimes finds out when the producers of a snapshot wrote last. The snapshot has only their
// own timestamps, but no batch is newer than the modification time of its segment.
type writeTimes struct {
	*History
	// bases are the segments, and modifiedMs the times that were read. Both are filled on demand.
	bases      []int64
	modifiedMs map[int64]int64
}

// expired reports whether a producer has certainly been idle for ExpirationMs.
func (w *writeTimes) expired(p *producer.Entry) bool {
	cutoffMs := w.Now.UnixMilli() - w.ExpirationMs
	if w.ExpirationMs == 0 || p.TxnFirstOffset != producer.NoTxn || p.LastTimestamp > cutoffMs {
		return false
	}
	// Without a batch, the timestamp is that of a marker, which a broker has set.
	return p.Count == 0 || w.latestMs(p.Batches[p.Count-1].LastOffset) <= cutoffMs
}

// latestMs returns a time at or after the append of an offset. For one that is no longer on this
// disk, that is the time of the first segment. If the files cannot be read, it is the present.
func (w *writeTimes) latestMs(offset int64) int64 {
	if w.modifiedMs == nil {
		names, _ := w.listing()
		w.bases, w.modifiedMs = slices.Sorted(slices.Values(Offsets(names, LogSuffix))), map[int64]int64{}
	}
	if len(w.bases) == 0 {
		return w.Now.UnixMilli()
	}
	after, _ := slices.BinarySearch(w.bases, offset+1)
	base := w.bases[max(after-1, 0)]
	if _, known := w.modifiedMs[base]; !known {
		w.modifiedMs[base] = w.Now.UnixMilli()
		if info, err := w.FS.Stat(filepath.Join(w.Dir, FileName(base, LogSuffix))); err == nil {
			w.modifiedMs[base] = info.Modified.UnixMilli()
		}
	}
	return w.modifiedMs[base]
}

func (h History) listing() ([]vfs.Entry, error) {
	if h.Listing != nil {
		return h.Listing, nil
	}
	return h.FS.ReadDir(h.Dir)
}

// closeCompacted ends those open transactions of a snapshot whose first records are gone. The
// cleaner has passed them, so they were decided, and it may have removed their markers too.
func (h History) closeCompacted(state *producer.State, snapshot []producer.Entry) error {
	for _, p := range snapshot {
		if p.TxnFirstOffset == producer.NoTxn {
			continue
		}
		present := false
		err := h.Source.WalkIntact(p.TxnFirstOffset, p.TxnFirstOffset+1, func(b batch.Batch) error {
			present = b.RecordCount() > 0
			return nil
		})
		if err != nil && !IsDamage(err) {
			return err
		}
		if err == nil && !present {
			state.CloseTxn(p.ID, p.TxnFirstOffset)
		}
	}
	return nil
}

// snapshot returns the latest valid snapshot that is not above limit, and its offset.
func (h History) snapshot(limit int64) ([]producer.Entry, int64, error) {
	names, err := h.listing()
	if err != nil {
		return nil, 0, err
	}
	offsets := Offsets(names, SnapshotSuffix)
	for offset := range h.Unwritten {
		offsets = append(offsets, offset)
	}
	slices.Sort(offsets)
	for _, offset := range slices.Backward(offsets) {
		if offset > limit || offset < h.First {
			continue
		}
		if data, ok := h.Unwritten[offset]; ok {
			entries, err := producer.ParseSnapshot(data)
			return entries, offset, err
		}
		path := filepath.Join(h.Dir, FileName(offset, SnapshotSuffix))
		data, err := vfs.ReadFile(h.FS, path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, 0, err
		}
		entries, reason := producer.ParseSnapshot(data)
		if reason == nil {
			if reason = h.confirm(entries, offset); reason == nil || IsDamage(reason) {
				return entries, offset, nil
			} else if !errors.Is(reason, producer.ErrStaleSnapshot) {
				return nil, 0, reason
			}
		}
		if h.Rejected != nil {
			if err := h.Rejected(path, reason); err != nil {
				return nil, 0, err
			}
		}
	}
	return nil, 0, nil
}

// confirmBatches is how many batches are read after the latest one that a snapshot names.
const confirmBatches = 16

// confirm compares a snapshot with the batches where a stale one differs first: those just
// before its offset, and those from the latest one that it names.
func (h History) confirm(entries []producer.Entry, offset int64) error {
	r, err := h.Source(offset - 1)
	if r == nil {
		return err
	}
	defer r.Release()
	check, tail := producer.NewSnapshotCheck(entries, h.Now.UnixMilli()-h.ExpirationMs), offset
	gap, err := r.walk(offset-1, func(b batch.Batch, gap error) error {
		if gap != nil {
			check.SkipDamage()
		}
		if b.BaseOffset() >= offset {
			return io.EOF
		}
		tail = min(tail, b.BaseOffset())
		return check.Add(b)
	})
	if gap != nil {
		check.SkipDamage()
	}
	if err = ignoreEOF(err); err == nil {
		err = check.Finish(offset)
	}
	if err != nil || check.Latest < h.First {
		return err
	}
	left := confirmBatches
	return h.Source.Walk(check.Latest, tail, func(b batch.Batch) error {
		if left--; left < 0 {
			return io.EOF
		}
		return check.Add(b)
	})
}
