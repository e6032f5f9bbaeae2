package replay

import (
	"errors"
	"fmt"
	"io"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/internal/digest"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// Temporary errors of Snapshot. Raft retries later.
var (
	// ErrBehind means that Raft is still repeating entries that the log has. The image is ahead of
	// Raft's last entry, so Raft would apply the entries in between twice.
	ErrBehind = errors.New("snapshot: Raft has not yet replayed the whole metadata log")
	// ErrOpenTransaction means that the image is behind Raft's last entry.
	ErrOpenTransaction = errors.New("snapshot: a metadata transaction is open")
)

// Snapshot captures the state at the last applied entry.
func (r *Replayer) Snapshot() (raftlog.Snapshot, error) {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	if r.failed != nil {
		return nil, r.failed
	}
	if r.next < r.end {
		return nil, ErrBehind
	}
	if _, open := r.OpenTransaction(); open {
		return nil, ErrOpenTransaction
	}
	return &capture{r: r, size: r.size.Load(), img: r.Image(), quorum: r.Quorum()}, nil
}

// Inherit captures the log's state for a new Raft log. It returns nil if the log is empty.
func (r *Replayer) Inherit() (raftlog.Snapshot, error) {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	if r.end == 0 {
		return nil, nil
	}
	// The new Raft log continues the whole metadata log.
	if err := r.loadUpTo(r.held); err != nil {
		return nil, err
	}
	r.publish()
	if _, open := r.OpenTransaction(); open {
		return nil, ErrOpenTransaction
	}
	return &capture{r: r, size: r.size.Load(), img: r.Image(), quorum: r.Quorum()}, nil
}

// capture is an immutable state for a snapshot.
type capture struct {
	r      *Replayer
	size   int64 // Replayer.size at that time
	img    *metadata.Image
	quorum snapshot.Quorum
}

// WriteTo writes the stream that snapshot.Store reads. It first syncs the log up to the captured
// state, because Raft discards its entries once the snapshot is complete.
func (c *capture) WriteTo(w io.Writer) (int64, error) {
	id := snapshot.ID{Offset: c.img.Offset() + 1, Epoch: c.img.Epoch()}
	if err := c.r.cfg.Log.Flush(id.Offset); err != nil {
		return 0, fmt.Errorf("snapshot at offset %d: %w", id.Offset, err)
	}
	n, err := snapshot.WritePreamble(w, id)
	if err != nil {
		return n, err
	}
	size, err := c.encode(w)
	if err == nil {
		c.r.snapshotSize.Store(size)
		c.r.covered.Store(c.size)
	}
	return n + size, err
}

// encode writes the checkpoint, and fails if it decodes to other records than the image has. Raft
// then discards the snapshot and keeps its entries.
func (c *capture) encode(w io.Writer) (int64, error) {
	header := snapshot.Header{LastTimestampMs: c.img.TimestampMs(), KRaft: c.quorum}
	back, written := io.Pipe()
	read := make(chan error, 1)
	state, decoded := digest.New(), digest.New()
	go func() {
		_, err := snapshot.Decode(back, func(rec record.Record) error {
			decoded.Add(rec)
			return nil
		})
		read <- err
		_ = back.CloseWithError(errors.Join(err, io.ErrClosedPipe)) // unblocks the writer if decoding failed
	}()
	size, err := snapshot.Encode(io.MultiWriter(w, written), c.img.Epoch(), header, func(yield func(record.Record) bool) {
		for rec := range c.img.Records() {
			state.Add(rec)
			if !yield(rec) {
				return
			}
		}
	})
	_ = written.Close() // it never fails
	failed := <-read
	if err == nil {
		err = failed
	}
	if err != nil {
		return size, err
	}
	d := Digest{Offset: c.img.Offset(), Sum: state.Sum()}
	if got := decoded.Sum(); got != d.Sum {
		return size, fmt.Errorf("snapshot at offset %d: it reads back with digest %s, the state has %s", d.Offset+1, got, d.Sum)
	}
	c.r.digest.Store(&d)
	c.r.log.Info().Int64("offset", d.Offset).Str("digest", d.Sum).Msg("metadata snapshot")
	return size, nil
}

// Digest identifies the state at an offset. It is equal on every node.
type Digest struct {
	Offset int64
	Sum    string // metadata.Image.Digest
}

// Digest returns the digest of the last snapshot that this process wrote. ok is false if it wrote
// none.
func (r *Replayer) Digest() (d Digest, ok bool) {
	if d := r.digest.Load(); d != nil {
		return *d, true
	}
	return d, false
}

// Release does nothing, because an image holds no resources.
func (c *capture) Release() {}

// Restore continues from a snapshot: Raft's own at startup, or the leader's.
func (r *Replayer) Restore(meta raftlog.SnapshotMeta, src io.Reader) error {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	if r.failed != nil {
		return r.failed
	}
	if err := r.restore(src); err != nil {
		r.failed = fmt.Errorf("restore snapshot %s: %w", meta.ID, err)
		return r.failed
	}
	return nil
}

func (r *Replayer) restore(src io.Reader) error {
	id, err := snapshot.ReadPreamble(src)
	if err != nil {
		return err
	}
	if id.Offset <= r.end {
		return r.rewind(id)
	}
	err = r.replace(id, func(each func(record.Record) error) (snapshot.Header, error) {
		return snapshot.Decode(src, each)
	})
	if err == nil {
		r.next = id.Offset
	}
	return err
}

// replace replaces the state with a checkpoint, and restarts the log at its end offset.
func (r *Replayer) replace(id snapshot.ID, read func(each func(record.Record) error) (snapshot.Header, error)) error {
	delta := metadata.NewDelta(metadata.Empty())
	header, err := read(delta.Replay)
	if err != nil {
		return err
	}
	before := r.Image()
	if before.Offset() >= 0 {
		target := delta.Apply(id.Offset-1, id.Epoch, header.LastTimestampMs)
		if delta, err = difference(before, target); err != nil {
			return err
		}
	}
	// A snapshot of the log's last epoch continues the log. For a later epoch, there is no such
	// evidence.
	if _, last := r.endLocked(); last != protocol.LeaderEpoch(id.Epoch) {
		if err := r.keep("a snapshot of a later epoch replaced the log"); err != nil {
			return err
		}
	}
	if err := r.cfg.Log.TruncateFullyAndStartAt(id.Offset); err != nil {
		return err
	}
	r.adopt(delta, id, header)
	r.publish()
	r.grown.Notify()
	r.log.Info().Int64("from", before.Offset()+1).Int64("offset", id.Offset).Msg("metadata replaced by a snapshot")
	return nil
}

// rewind goes back to a snapshot that ends within the log. Raft then repeats the later entries,
// which are compared with the log. Nothing is truncated or published.
func (r *Replayer) rewind(id snapshot.ID) error {
	if id.Offset > r.cfg.Log.LogStartOffset() {
		held, err := r.header(id.Offset - 1)
		if err != nil {
			return err
		}
		if held.LeaderEpoch() != int32(id.Epoch) || held.NextOffset() != id.Offset {
			return fmt.Errorf("metadata log offset %d: the log holds a batch up to %d of epoch %d; "+
				"the snapshot ends there in epoch %d: the log has diverged",
				id.Offset-1, held.LastOffset(), held.LeaderEpoch(), id.Epoch)
		}
	}
	r.next = id.Offset
	return nil
}
