package replay

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// sidefile.Committed is overwritten without a sync, so after a power loss its offset may be too low,
// or fail its checksum.
//
//	offset  8
//	CRC-32  4  of the offset

// History wraps a Replayer for a follower, and protects committed records, also across restarts.
//
// Offsets and epochs do not identify a log: a quorum that is founded anew or restored from a copy
// reuses them. History therefore compares a committed batch with the leader's, and refuses a
// truncation or a snapshot that would discard committed records. A refusal changes nothing, so it
// recurs after a restart. Only the follower's goroutine may call the methods that History adds.
type History struct {
	*Replayer
	committed int64    // from sidefile.Committed; after a restart, the replay may not have reached it yet
	inherited int64    // the start of the idle tail at startup; records below it may be committed too
	file      vfs.File // sidefile.Committed, once it has been written
}

// NewHistory reads what was committed before this start, which excludes the idle tail (idle.go).
func NewHistory(r *Replayer) (*History, error) {
	log := r.cfg.Log
	tail := r.findIdleTail()
	h := &History{Replayer: r, inherited: tail.start()}
	if !r.cfg.Observer {
		r.holdBack(tail)
		return h, nil // a controller has replayed the rest of its log
	}
	data, err := sidefile.Committed.Read(r.cfg.FS, r.cfg.Dir)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case len(data) == 12 && crc32.ChecksumIEEE(data[:8]) == binary.BigEndian.Uint32(data[8:]):
		h.committed = min(int64(binary.BigEndian.Uint64(data)), tail.start())
		return h, nil
	}
	// Kafka and earlier releases leave no such file. The first two batches open the first epoch and
	// bootstrap the cluster; they identify it, and are committed if the node has ever registered.
	end := log.LogStartOffset()
	for range 2 {
		if end == log.LEO() {
			return h, nil
		}
		b, err := r.header(end)
		if err != nil {
			return nil, err
		}
		end = b.NextOffset()
	}
	h.committed = end
	return h, nil
}

// Close closes sidefile.Committed.
func (h *History) Close() error {
	if h.file == nil {
		return nil
	}
	return h.file.Close()
}

func (h *History) committedEnd() int64 { return max(h.committed, h.Replayed()) }

// record writes sidefile.Committed, at least once before the log first grows. It ignores a full disk,
// because without the file the next startup falls back on the log's first batches.
func (h *History) record() error {
	if err := h.writeCommitted(); !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return nil
}

func (h *History) writeCommitted() (err error) {
	end := h.committedEnd()
	if !h.cfg.Observer || (h.file != nil && end == h.committed) {
		return nil
	}
	path := sidefile.Committed.Path(h.cfg.Dir)
	if h.file == nil {
		file, err := h.cfg.FS.OpenWrite(path)
		if errors.Is(err, fs.ErrNotExist) {
			file, err = h.cfg.FS.Create(path)
		}
		if err != nil {
			return err
		}
		h.file = file
	}
	data := binary.BigEndian.AppendUint64(nil, uint64(end))
	_, err = h.file.WriteAt(binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data)), 0)
	h.committed = end
	return err
}

// Append is Replayer.Append.
func (h *History) Append(batches []byte) error {
	if err := h.record(); err != nil {
		return err
	}
	return h.Replayer.Append(batches)
}

// Advance is Replayer.Advance, and remembers what is committed.
func (h *History) Advance(highWatermark int64) error {
	if err := h.Replayer.Advance(highWatermark); err != nil {
		return err
	}
	return h.record()
}

// LastCommitted returns the header of the last committed batch and the epoch of the record before
// it. The header is nil if the log has no such pair.
func (h *History) LastCommitted() (header batch.Batch, previous protocol.LeaderEpoch, err error) {
	end := h.committedEnd()
	h.applyMu.Lock()
	defer h.applyMu.Unlock()
	log := h.cfg.Log
	if end <= log.LogStartOffset() {
		return nil, 0, nil
	}
	if header, err = h.header(end - 1); err != nil {
		return nil, 0, err
	}
	switch offset := header.BaseOffset(); {
	case offset > log.LogStartOffset():
		return header, max(log.EpochFor(offset-1), 0), nil
	case offset == h.base.offset:
		return header, protocol.LeaderEpoch(h.base.epoch), nil
	}
	return nil, 0, nil
}

// Diverged returns the error that stops a node whose leader lacks committed records.
func (h *History) Diverged(evidence string) error {
	return fmt.Errorf("%s: the metadata logs have diverged. The controllers were founded anew, restored from an old copy or recovered, "+
		"and this node may hold the last copy of the cluster's metadata; it has deleted nothing. Check the controllers' volumes and addresses. "+
		"If their disks are lost, stop them and run klamm metadata recover on this node's directory. "+
		"After a restore of all nodes, see docs/reference/snapshots.md#restore-all-nodes. To follow them anyway, see docs/operate/runbook.md#a-lost-metadata-log", evidence)
}

// Truncate is Replayer.Truncate, and keeps a copy unless the records are known to be uncommitted.
func (h *History) Truncate(epoch protocol.LeaderEpoch, end int64) error {
	to, committed := h.truncationPoint(epoch, end), h.committedEnd()
	if to < committed && !h.predatesCheckpoint() {
		return h.Diverged(fmt.Sprintf("the leader's log parts from this node's at offset %d, which is committed here up to %d", to, committed))
	}
	if to < h.inherited {
		if err := h.keep(fmt.Sprintf("the leader lacked the records from offset %d on", to)); err != nil {
			return err
		}
		h.inherited = to
	}
	return h.Replayer.Truncate(epoch, end)
}

// predatesCheckpoint reports whether the log may be older than a fetched checkpoint, because the
// node stopped before it had emptied the log.
func (h *History) predatesCheckpoint() bool {
	h.applyMu.Lock()
	defer h.applyMu.Unlock()
	log, base := h.cfg.Log, h.base
	return h.end == base.offset && log.LEO() > base.offset && log.LogStartOffset() < base.offset &&
		log.EpochFor(base.offset-1) != protocol.LeaderEpoch(base.epoch)
}

// CheckSnapshot refuses a snapshot of the leader that ends before the committed records do. Otherwise it syncs
// the log, because a start takes the log for synced up to the newest checkpoint.
func (h *History) CheckSnapshot(id snapshot.ID) error {
	if err := h.Advance(h.committed); err != nil {
		return err
	}
	if img := h.Image(); h.cfg.Observer && (id.Offset <= img.Offset() || (img.Offset() >= 0 && id.Epoch < img.Epoch())) {
		return h.Diverged(fmt.Sprintf("the leader's snapshot ends at offset %d in epoch %d, and this node's log is committed up to %d in epoch %d",
			id.Offset, id.Epoch, img.Offset()+1, img.Epoch()))
	}
	return h.cfg.Log.Flush(h.cfg.Log.LEO())
}

// Install is Replayer.Install, but refuses and removes a checkpoint of another cluster history.
func (h *History) Install(id snapshot.ID) error {
	if own := h.Image(); own.NumTopics() > 0 && id.Offset > own.Offset()+1 {
		delta := metadata.NewDelta(metadata.Empty())
		if _, err := snapshot.Read(h.cfg.FS, h.cfg.Dir, id, delta.Replay); err != nil {
			return err
		}
		if !areRelated(own, delta.Apply(id.Offset-1, id.Epoch, 0)) {
			return errors.Join(h.Diverged("the leader's snapshot shares no topic and no registration with this node's metadata"),
				h.cfg.FS.Remove(filepath.Join(h.cfg.Dir, id.FileName())), h.cfg.FS.SyncDir(h.cfg.Dir))
		}
	}
	if err := h.Replayer.Install(id); err != nil {
		return err
	}
	h.inherited = 0
	return h.record()
}

// areRelated reports whether two images share a random ID that only a common history explains.
func areRelated(old, img *metadata.Image) bool {
	for topic := range old.Topics() {
		if _, ok := img.TopicByID(topic.ID); ok {
			return true
		}
	}
	for b := range old.Brokers() {
		if same, ok := img.Broker(b.ID); ok && same.IncarnationID == b.IncarnationID && same.Epoch == b.Epoch {
			return true
		}
	}
	for c := range old.Controllers() {
		if same, ok := img.Controller(c.ID); ok && same.IncarnationID == c.IncarnationID {
			return true
		}
	}
	return false
}
