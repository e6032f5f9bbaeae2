package replay

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// Config configures a Replayer.
type Config struct {
	// Log is __cluster_metadata-0. Only the Replayer appends to it.
	Log *storage.Log
	// FS and Dir locate the log's directory, which holds the checkpoints.
	FS  vfs.FS
	Dir string
	// Observer means that the log is fetched from a leader (observe.go). It may then hold
	// uncommitted records, and is replayed only as far as Advance allows.
	Observer bool
	// Keep, if set, is called before records that may be committed leave the log, and must
	// save a copy of them. If it fails, the log is not changed.
	Keep *KeepFunc
}

// KeepFunc saves a copy of the log. Config holds a pointer to it, and so stays comparable.
type KeepFunc func(reason string) error

// Subscriber is notified of every change, in log order. It may keep both arguments, which are never
// modified again.
type Subscriber interface {
	Publish(delta *metadata.Delta, img *metadata.Image)
}

// Replayer holds the metadata of this node.
type Replayer struct {
	cfg Config
	log zerolog.Logger

	image atomic.Pointer[metadata.Image]
	// openTxn is the offset of the open transaction's BeginTransaction, or −1.
	openTxn atomic.Int64
	// size is the number of bytes replayed, and covered is how many of them the newest snapshot
	// covers.
	size, covered atomic.Int64
	snapshotSize  atomic.Int64           // of the last snapshot written here
	digest        atomic.Pointer[Digest] // of the last snapshot written here

	// mu serializes publishing with new subscribers.
	mu          sync.Mutex
	subscribers []Subscriber

	grown wait.Broadcast // notified when the log has grown

	// segmentsMu keeps trim from deleting a segment while Config.Keep copies the log.
	segmentsMu sync.Mutex

	// applyMu serializes the log's writers and snapshots. A controller has two writers: Raft, and
	// the follower while the node is not a member.
	applyMu sync.Mutex

	// quorum is the state from the control records. They describe the log itself, so metadata
	// transactions do not delay them.
	quorum atomic.Pointer[snapshot.Quorum]

	// The remaining fields are guarded by applyMu.

	base position // the end of the last loaded checkpoint; its offset is exclusive
	// unchecked is the end of the newest checkpoint, if that is unusable. The log's recovery may have
	// skipped the records below it (storage.LogOptions.Resume).
	unchecked int64

	// next is the offset for Raft's next batch. It is below end while Raft repeats entries that the
	// log already has.
	next int64
	end  int64 // offset after the last replayed record
	held int64 // if above end, the end of the log's trailing, unconfirmed NoOpRecords (idle.go)
	// delta holds the replayed records that are not yet published, or is nil.
	delta *metadata.Delta
	last  position // of the last record in delta
	// knownVoters are the voters at the start, or at the last call of maybeSyncVoters.
	knownVoters *record.Voters
	failed      error // once set, nothing more is applied
}

// position is a record's offset, epoch and timestamp, as an image stores them.
type position struct {
	offset      int64
	epoch       protocol.ControllerEpoch
	timestampMs int64
}

var _ raftlog.StateMachine = (*Replayer)(nil)

// New loads the metadata from disk, and publishes it.
func New(cfg Config, log zerolog.Logger) (*Replayer, error) {
	r := &Replayer{cfg: cfg, log: log.With().Str("component", "replay").Logger()}
	r.openTxn.Store(-1)
	r.image.Store(metadata.Empty())
	r.quorum.Store(&snapshot.Quorum{})
	if err := r.load(); err != nil {
		return nil, fmt.Errorf("load metadata: %w", err)
	}
	r.knownVoters = r.Quorum().Voters
	return r, nil
}

// Image returns the latest published image.
func (r *Replayer) Image() *metadata.Image { return r.image.Load() }

// Quorum returns the kraft.version and the voters in the log.
func (r *Replayer) Quorum() snapshot.Quorum { return *r.quorum.Load() }

// OpenTransaction returns the offset of the BeginTransaction record of an open transaction. A new
// leader aborts that transaction before it writes anything else.
func (r *Replayer) OpenTransaction() (offset int64, ok bool) {
	offset = r.openTxn.Load()
	return offset, offset >= 0
}

// Subscribe adds a subscriber. Before it returns, it publishes the current state to it as one delta
// from the empty image.
func (r *Replayer) Subscribe(s Subscriber) {
	r.mu.Lock()
	defer r.mu.Unlock()
	img := r.image.Load()
	r.subscribers = append(r.subscribers, s)
	s.Publish(metadata.Whole(img), img)
}

// Apply applies committed entries. Its results are the offsets of the entries'
// first records, or raftlog.Skipped.
func (r *Replayer) Apply(entries []raftlog.Entry) ([]int64, error) {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	if r.failed != nil {
		return nil, r.failed
	}
	// Replay the fetched records first, so that the state is at the log end when Raft's batches are
	// applied.
	if !r.holdsTail() {
		if err := r.loadUpTo(r.cfg.Log.LEO()); err != nil {
			r.failed = err
			return nil, err
		}
	}
	offsets := make([]int64, len(entries))
	for i, e := range entries {
		offset, err := r.applyEntry(e)
		if err != nil {
			r.failed = fmt.Errorf("entry %d of term %d: %w", e.Index, e.Term, err)
			return nil, r.failed
		}
		offsets[i] = offset
	}
	if r.failed = r.maybeSyncVoters(); r.failed != nil {
		return nil, r.failed
	}
	r.publish()
	r.grown.Notify()
	return offsets, nil
}

// maybeSyncVoters syncs a controller's log after a change of the voters. If a power loss took the log back to a time
// when this node was the only voter, the node would mistake the others for a second quorum.
func (r *Replayer) maybeSyncVoters() error {
	before := r.knownVoters
	r.knownVoters = r.Quorum().Voters
	if r.cfg.Observer || before == nil || before == r.knownVoters {
		return nil
	}
	return r.cfg.Log.Flush(r.end)
}

var _ raftlog.LastApplier = (*Replayer)(nil)

// IsLastApplied reports whether the data of a Raft entry is the last replayed batch. raftlog
// checks this before a leader may replace that entry.
func (r *Replayer) IsLastApplied(data []byte) bool {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	b, _, err := batch.Next(data)
	if err != nil || r.end <= r.cfg.Log.LogStartOffset() {
		return false
	}
	held, err := r.header(r.end - 1)
	return err == nil && isSameBatch(held, b)
}

// VerifyEntry checks that the data of a Raft entry is exactly one intact batch.
func VerifyEntry(data []byte) error {
	b, rest, err := batch.Next(data)
	if err != nil {
		return err
	}
	if len(rest) > 0 {
		return fmt.Errorf("%d bytes after the batch", len(rest))
	}
	return b.CheckCRC()
}

func (r *Replayer) applyEntry(e raftlog.Entry) (int64, error) {
	err := VerifyEntry(e.Data)
	if err != nil {
		return 0, fmt.Errorf("metadata log offset %d: not one batch: %w: %s", r.next, err, excerpt(e.Data))
	}
	// The entry's bytes belong to Raft, so the offset goes into a copy.
	b := batch.Batch(slices.Clone(e.Data))
	if uint64(b.LeaderEpoch()) != e.Term {
		r.log.Info().Uint64("index", e.Index).Uint64("term", e.Term).Int32("stamp", b.LeaderEpoch()).
			Msg("skipped a batch that was decided in another term")
		return raftlog.Skipped, nil
	}
	offset := r.next
	b.SetBaseOffset(offset)
	switch {
	case offset < r.end:
		err = r.compare(b)
	default:
		err = r.extend(b)
	}
	if err != nil {
		return 0, err
	}
	r.next = b.NextOffset()
	return offset, nil
}

// extend replays the next batch, and appends it unless the log has it.
func (r *Replayer) extend(b batch.Batch) error {
	inLog, err := r.confirmTail(b)
	if err == nil {
		err = r.replay(b)
	}
	if err == nil && !inLog {
		_, err = r.cfg.Log.AppendAsFollower(b)
	}
	r.end = b.NextOffset()
	return err
}

// compare checks a repeated batch against the one in the log.
func (r *Replayer) compare(b batch.Batch) error {
	if b.BaseOffset() < r.cfg.Log.LogStartOffset() {
		return nil // trimmed after a checkpoint covered it
	}
	held, err := r.header(b.BaseOffset())
	if err != nil {
		return err
	}
	if held.BaseOffset() != b.BaseOffset() || !isSameBatch(held, b) {
		return fmt.Errorf("metadata log offset %d: the log holds a batch at %d of epoch %d, %d bytes, CRC %08x; "+
			"committed is one of epoch %d, %d bytes, CRC %08x: the log has diverged",
			b.BaseOffset(), held.BaseOffset(), held.LeaderEpoch(), held.Size(), held.CRC(),
			b.LeaderEpoch(), b.Size(), b.CRC())
	}
	return nil
}

// header reads the header of the batch that holds offset.
func (r *Replayer) header(offset int64) (batch.Batch, error) {
	slice, err := r.cfg.Log.Read(offset, 1, r.cfg.Log.LEO(), true)
	if err != nil {
		return nil, fmt.Errorf("metadata log offset %d: %w", offset, err)
	}
	defer slice.Release()
	if slice.Size() < batch.HeaderSize {
		return nil, fmt.Errorf("metadata log offset %d: the log has no batch at this offset", offset)
	}
	b := make(batch.Batch, batch.HeaderSize)
	if _, err := slice.ReadAt(b, 0); err != nil {
		return nil, fmt.Errorf("metadata log offset %d: %w", offset, err)
	}
	return b, nil
}

// replay replays one batch into the delta. It publishes at the start of a transaction, so that an
// abort does not discard the earlier records.
func (r *Replayer) replay(b batch.Batch) error {
	next := b.BaseOffset()
	err := record.Each(b, func(e record.Entry) error {
		if e.Offset != next {
			return fmt.Errorf("metadata log offset %d: it holds the record of offset %d", next, e.Offset)
		}
		next++
		if err := r.replayRecord(e); err != nil {
			return fmt.Errorf("metadata log offset %d: %w: %s", e.Offset, err, describe(e))
		}
		r.last = position{e.Offset, protocol.ControllerEpoch(b.LeaderEpoch()), b.MaxTimestamp()}
		return nil
	})
	if err != nil {
		return err
	}
	r.size.Add(int64(b.Size()))
	if next != b.NextOffset() {
		return fmt.Errorf("metadata log offset %d: a batch up to %d ends at %d", b.BaseOffset(), b.LastOffset(), next-1)
	}
	return nil
}

func (r *Replayer) replayRecord(e record.Entry) error {
	if e.Control != nil {
		r.begin()
		quorum := r.Quorum()
		switch c := e.Control.(type) {
		case *record.KRaftVersion:
			quorum.Version = c.Version
		case *record.Voters:
			quorum.Voters = &record.Voters{Voters: c.Voters} // omit Caused, which is not quorum state
		default:
			return nil
		}
		r.quorum.Store(&quorum)
		return nil
	}
	_, open := r.OpenTransaction()
	switch e.Record.(type) {
	case *record.BeginTransaction:
		if open {
			return errors.New("a transaction begins while another is open")
		}
		r.publish()
		r.openTxn.Store(e.Offset)
	case *record.EndTransaction, *record.AbortTransaction:
		if !open {
			return errors.New("a transaction ends that has not begun")
		}
		if _, aborted := e.Record.(*record.AbortTransaction); aborted {
			r.delta = nil
		}
		r.openTxn.Store(-1)
	}
	r.begin()
	return r.delta.Replay(e.Record)
}

// begin ensures that there is a delta to replay into.
func (r *Replayer) begin() {
	if r.delta == nil {
		r.delta = metadata.NewDelta(r.image.Load())
	}
}

// publish makes what was replayed visible, unless a transaction is open.
func (r *Replayer) publish() {
	if _, open := r.OpenTransaction(); open || r.delta == nil {
		return
	}
	delta := r.delta
	r.delta = nil
	r.publishDelta(delta, delta.Apply(r.last.offset, r.last.epoch, r.last.timestampMs))
}

func (r *Replayer) publishDelta(delta *metadata.Delta, img *metadata.Image) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.image.Store(img)
	for _, s := range r.subscribers {
		s.Publish(delta, img)
	}
}

// describe prints a record for an error.
func describe(e record.Entry) string {
	if e.Control != nil {
		return record.ControlName(e.Control) + " " + string(record.AppendControlJSON(nil, e.Control))
	}
	return string(record.AppendJSON(nil, metadata.Redacted(e.Record), e.Version))
}

// excerpt prints only the header of an invalid batch, because records may hold secrets.
func excerpt(data []byte) string {
	const most = batch.HeaderSize
	if len(data) > most {
		return fmt.Sprintf("%x... (%d bytes)", data[:most], len(data))
	}
	return fmt.Sprintf("%x", data)
}

// Grown returns a channel that is closed the next time that the log grows.
func (r *Replayer) Grown() <-chan struct{} { return r.grown.Changed() }
