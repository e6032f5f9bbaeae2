package producer

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// NoTxn is the first offset of a transaction that is not open.
const NoTxn = -1

// Batch is what duplicate detection keeps of a batch.
type Batch struct {
	LastSequence int32
	OffsetDelta  int32
	LastOffset   int64
	Timestamp    int64 // ms, the batch's largest
}

// FirstSequence returns the base sequence. Sequences wrap from 2^31−1 to 0.
func (c Batch) FirstSequence() int32 {
	return int32((int64(c.LastSequence) - int64(c.OffsetDelta)) & 0x7fffffff)
}

// Entry is the state of one producer id in one log. It is a value: an
// append works on copies and puts them back when the bytes are written.
type Entry struct {
	ID               int64
	Epoch            int16 // −1: nothing known
	CoordinatorEpoch int32 // of the last end marker, −1
	LastTimestamp    int64 // ms
	SeenMs           int64 // time of the last append or of loading, by the broker's clock
	TxnFirstOffset   int64 // of the open transaction, or NoTxn
	Count            int   // of batches that are in use, oldest first
	Batches          [wire.MaxBatchesInFlight]Batch
	// Partial is set if the entry is from a snapshot, which omits all batches but the last.
	Partial bool
	// Once a partial entry has all its local batches, up to SearchBytes of the remote records below the
	// offset SearchEnd remain to be searched for the others.
	SearchBytes int32
	SearchEnd   int64
}

// FirstOffset is the batch's first offset.
func (c Batch) FirstOffset() int64 { return c.LastOffset - int64(c.OffsetDelta) }

// Summarize returns what is remembered of a batch; its header is enough.
func Summarize(b batch.Batch) Batch {
	return Batch{
		LastSequence: b.LastSequence(), OffsetDelta: b.LastOffsetDelta(),
		LastOffset: b.LastOffset(), Timestamp: b.MaxTimestamp(),
	}
}

// newEntry returns the state of an unknown producer.
func newEntry(id int64) Entry {
	return Entry{ID: id, Epoch: -1, CoordinatorEpoch: -1, LastTimestamp: -1, TxnFirstOffset: NoTxn}
}

// LastSequence returns the last sequence in the current epoch, or −1.
func (p *Entry) LastSequence() int32 {
	if p.Count == 0 {
		return -1
	}
	return p.Batches[p.Count-1].LastSequence
}

// setEpoch moves to another epoch, which begins without batches.
func (p *Entry) setEpoch(epoch int16) {
	if p.Epoch != epoch {
		p.Epoch = epoch
		p.Count, p.Partial = 0, false
	}
}

func (p *Entry) addBatch(c Batch) {
	if p.Count == wire.MaxBatchesInFlight {
		copy(p.Batches[:], p.Batches[1:])
		p.Count--
	}
	p.Batches[p.Count] = c
	p.Count++
	p.Partial = p.Partial && p.Count < wire.MaxBatchesInFlight
	p.LastTimestamp = c.Timestamp
}

// Prepend caches the latest of some earlier batches, as far as there is room.
func (p *Entry) Prepend(earlier []Batch) {
	earlier = earlier[max(len(earlier)+p.Count-wire.MaxBatchesInFlight, 0):]
	n := copy(p.Batches[len(earlier):], p.Batches[:p.Count])
	copy(p.Batches[:], earlier)
	p.Count = len(earlier) + n
}

// BeginsAfter reports whether the oldest remembered batch is later than b, given that sequences wrap.
func (p *Entry) BeginsAfter(b batch.Batch) bool {
	distance := (int64(p.Batches[0].FirstSequence()) - int64(b.BaseSequence())) & 0x7fffffff
	return distance > 0 && distance < 1<<30
}

// duplicateOf returns the remembered batch that b repeats.
func (p *Entry) duplicateOf(b batch.Batch) (Batch, bool) {
	if p.Epoch != b.ProducerEpoch() {
		return Batch{}, false
	}
	first, last := b.BaseSequence(), b.LastSequence()
	for _, c := range p.Batches[:p.Count] {
		if c.LastSequence == last && c.FirstSequence() == first {
			return c, true
		}
	}
	return Batch{}, false
}

// follows reports whether a base sequence is the next one in an epoch.
func (p *Entry) follows(epoch int16, first int32) bool {
	last := p.lastOf(epoch)
	return int64(first) == int64(last)+1 || (first == 0 && last == 0x7fffffff)
}

// lastOf returns the last sequence in an epoch, or −1 in a new one.
func (p *Entry) lastOf(epoch int16) int32 {
	if epoch != p.Epoch {
		return -1
	}
	return p.LastSequence()
}

// Origin is the source of an append, which decides what is checked.
type Origin int

const (
	// FromClient has epochs and sequences checked.
	FromClient Origin = iota
	// FromCoordinator has epochs checked; its records have no sequences.
	FromCoordinator
	// FromLog is replicated or replayed, and is not checked again.
	FromLog
)

// endedTxn is a transaction that a marker has ended.
type endedTxn struct {
	producerID  int64
	firstOffset int64
	marker      int64 // offset of the marker
	aborted     bool
}

// openTxn is a transaction without its marker.
type openTxn struct {
	producerID  int64
	firstOffset int64
}

// State is what a log knows of its producers. Guarded by Log.mu.
type State struct {
	ByID map[int64]*Entry
	// open are the transactions without a marker, by first offset.
	open []openTxn
	// Ended are those whose marker may still be above the high watermark: the
	// last stable offset stays below them until it is not (KIP-98).
	Ended []endedTxn
	// Pending are the uncommitted states after each batch of the current append, and ending
	// the transactions that it ends.
	Pending []Entry
	ending  []endedTxn
	// Verifications are the pending ones, by producer ID. The map may be nil.
	Verifications map[int64]*Verification
	// Deferrals are the unknown producers whose retry is awaited, by ID. The map may be nil.
	Deferrals map[int64]Deferral
}

// NewState returns a state without producers.
func NewState() *State {
	return &State{ByID: map[int64]*Entry{}}
}

// HasTransactions reports whether any known producer has begun or ended a transaction.
func (s *State) HasTransactions() bool {
	for _, p := range s.ByID {
		if p.TxnFirstOffset != NoTxn || p.CoordinatorEpoch >= 0 {
			return true
		}
	}
	return false
}

// Begin starts an append, and discards what a failed one has left pending.
func (s *State) Begin() {
	s.Pending, s.ending = s.Pending[:0], s.ending[:0]
}

// Current returns a producer's state, including pending batches.
func (s *State) Current(id int64) Entry {
	for i := len(s.Pending) - 1; i >= 0; i-- {
		if s.Pending[i].ID == id {
			return s.Pending[i]
		}
	}
	if p := s.ByID[id]; p != nil {
		return *p
	}
	return newEntry(id)
}

// Find returns a remembered batch that b repeats. Only batches that are in the
// log count, not those before it in the same append.
func (s *State) Find(b batch.Batch) (Batch, bool) {
	if p := s.ByID[b.ProducerID()]; p != nil {
		return p.duplicateOf(b)
	}
	return Batch{}, false
}

// ExpectsEarlierBatch reports whether b is neither the producer's next batch nor fenced. The next batch of
// an unknown producer has sequence 0.
func (s *State) ExpectsEarlierBatch(b batch.Batch) bool {
	p := s.Current(b.ProducerID())
	return b.ProducerEpoch() >= p.Epoch && !p.follows(b.ProducerEpoch(), b.BaseSequence())
}

// Forgotten returns the producer of a batch that seems out of order but may repeat one that
// a snapshot omits. Otherwise it returns nil.
func (s *State) Forgotten(b batch.Batch) *Entry {
	p := s.ByID[b.ProducerID()]
	if p == nil || !p.Partial || p.Epoch != b.ProducerEpoch() || p.follows(p.Epoch, b.BaseSequence()) {
		return nil
	}
	return p
}

// Add checks a batch that has a producer id and its final offsets, and notes
// what it will have changed. For an end marker b must be the whole batch;
// otherwise its header is enough.
func (s *State) Add(b batch.Batch, from Origin) error {
	p := s.Current(b.ProducerID())
	if b.IsControl() {
		marker, ok := ParseMarker(b)
		if !ok {
			// The cleaner keeps the header of a marker that holds a producer's epoch.
			if b.RecordCount() == 0 && b.ProducerEpoch() > p.Epoch {
				p.setEpoch(b.ProducerEpoch())
				p.LastTimestamp = b.MaxTimestamp()
				s.Pending = append(s.Pending, p)
			}
			return nil
		}
		if err := checkMarker(&p, b, marker, from); err != nil {
			return err
		}
		if p.TxnFirstOffset != NoTxn {
			s.ending = append(s.ending, endedTxn{
				producerID: p.ID, firstOffset: p.TxnFirstOffset, marker: b.BaseOffset(), aborted: marker.Abort,
			})
		}
		p.setEpoch(b.ProducerEpoch())
		p.CoordinatorEpoch = marker.CoordinatorEpoch
		p.LastTimestamp = b.MaxTimestamp()
		p.TxnFirstOffset = NoTxn
		s.Pending = append(s.Pending, p)
		return nil
	}
	if err := checkData(&p, b, from); err != nil {
		return err
	}
	p.setEpoch(b.ProducerEpoch())
	p.addBatch(Summarize(b))
	// A batch that compaction has emptied opens no transaction: it was decided long ago,
	// and the replica that supplies the next batches may have removed the marker.
	if b.IsTransactional() && p.TxnFirstOffset == NoTxn && b.RecordCount() > 0 {
		p.TxnFirstOffset = b.BaseOffset()
	}
	s.Pending = append(s.Pending, p)
	return nil
}

// Commit applies the pending batches. It appends the index entries of the transactions that
// they abort to aborted, and returns the result.
func (s *State) Commit(aborted []AbortedTxn, now time.Time) []AbortedTxn {
	for i := range s.Pending {
		p := &s.Pending[i]
		known := s.ByID[p.ID]
		if known == nil {
			known = &Entry{TxnFirstOffset: NoTxn}
			s.ByID[p.ID] = known
		}
		opens := p.TxnFirstOffset != NoTxn && p.TxnFirstOffset != known.TxnFirstOffset
		*known = *p
		known.SeenMs = now.UnixMilli()
		s.outdateVerification(known)
		if opens {
			s.open = append(s.open, openTxn{p.ID, p.TxnFirstOffset})
		}
	}
	for _, txn := range s.ending {
		if txn.aborted {
			aborted = append(aborted, AbortedTxn{
				ProducerID: txn.producerID, FirstOffset: txn.firstOffset, LastOffset: txn.marker,
				LastStableOffset: s.stableAfter(txn),
			})
		}
		s.open = slices.DeleteFunc(s.open, func(o openTxn) bool { return o.firstOffset == txn.firstOffset })
		s.Ended = append(s.Ended, txn)
	}
	s.Begin()
	return aborted
}

// Replay applies a batch that is in the log, and appends to aborted like Commit.
func (s *State) Replay(aborted []AbortedTxn, b batch.Batch, now time.Time) []AbortedTxn {
	if !b.HasProducerID() {
		return aborted
	}
	s.Begin()
	_ = s.Add(b, FromLog) // it rejects nothing from the log
	return s.Commit(aborted, now)
}

// CloseTxn ends a transaction without a marker, if it is still open.
func (s *State) CloseTxn(producerID, firstOffset int64) {
	if i := slices.Index(s.open, openTxn{producerID, firstOffset}); i >= 0 {
		s.open = slices.Delete(s.open, i, i+1)
		s.ByID[producerID].TxnFirstOffset = NoTxn
	}
}

// Open returns the producers with an open transaction, by its first offset.
func (s *State) Open() iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		for _, o := range s.open {
			if !yield(s.ByID[o.producerID]) {
				return
			}
		}
	}
}

// Load adds a producer from a snapshot.
func (s *State) Load(p Entry) {
	s.ByID[p.ID] = &p
	if p.TxnFirstOffset != NoTxn {
		s.open = append(s.open, openTxn{p.ID, p.TxnFirstOffset})
		slices.SortFunc(s.open, func(a, b openTxn) int { return cmp.Compare(a.firstOffset, b.firstOffset) })
	}
}

// PruneEnded drops the transactions whose markers are committed.
func (s *State) PruneEnded(highWatermark int64) {
	s.Ended = slices.DeleteFunc(s.Ended, func(t endedTxn) bool { return t.marker < highWatermark })
	if len(s.Ended) == 0 {
		s.Ended = nil
	}
}

// maxEnded bounds the ended transactions of a replay, whose high watermark may be unknown.
const maxEnded = 512

// MergeEnded joins the older ended transactions in pairs, if there are too many. The last stable offset
// then stays below a pair until both markers are committed.
func (s *State) MergeEnded() {
	if len(s.Ended) < maxEnded {
		return
	}
	const pairs = maxEnded / 4
	for i := range pairs {
		earlier, later := s.Ended[2*i], s.Ended[2*i+1]
		s.Ended[i] = endedTxn{firstOffset: min(earlier.firstOffset, later.firstOffset), marker: later.marker}
	}
	s.Ended = slices.Delete(s.Ended, pairs, 2*pairs)
}

// FirstUnstable returns the first offset of a transaction that is open, or
// whose marker a reader below the high watermark does not see yet.
func (s *State) FirstUnstable(highWatermark int64) (int64, bool) {
	s.PruneEnded(highWatermark)
	first, found := int64(0), false
	if len(s.open) > 0 {
		first, found = s.open[0].firstOffset, true
	}
	for _, txn := range s.Ended {
		if !found || txn.firstOffset < first {
			first, found = txn.firstOffset, true
		}
	}
	return first, found
}

// stableAfter returns the last stable offset once txn has ended: where the
// first other open transaction begins, or behind the marker.
func (s *State) stableAfter(txn endedTxn) int64 {
	for _, o := range s.open {
		if o.producerID != txn.producerID {
			// A follower's append can also open transactions after the marker.
			return min(o.firstOffset, txn.marker+1)
		}
	}
	return txn.marker + 1
}

// Expired reports whether a producer has no open transaction and has been idle for afterMs.
// Unlike in Kafka its timestamps do not count, because a mirror or a replay writes old ones.
func (p *Entry) Expired(nowMs, afterMs int64) bool {
	return p.TxnFirstOffset == NoTxn && nowMs-p.SeenMs >= afterMs
}

// Fences returns the error for a batch of an earlier epoch.
func (p *Entry) Fences(epoch int16) error {
	return protocol.Errorf(protocol.ErrInvalidProducerEpoch, "epoch %d of producer %d is behind %d", epoch, p.ID, p.Epoch)
}

// checkData checks a data batch against the state of its producer.
func checkData(p *Entry, b batch.Batch, from Origin) error {
	if from == FromLog {
		return nil
	}
	epoch, first := b.ProducerEpoch(), b.BaseSequence()
	if epoch < p.Epoch {
		return p.Fences(epoch)
	}
	if from == FromClient && p.Epoch != -1 {
		// An unknown producer, or one whose state has expired, may begin anywhere.
		if !p.follows(epoch, first) {
			return protocol.Errorf(protocol.ErrOutOfOrderSequenceNumber,
				"sequence %d of producer %d in epoch %d does not follow %d", first, p.ID, epoch, p.lastOf(epoch))
		}
	}
	if p.TxnFirstOffset != NoTxn && !b.IsTransactional() {
		return protocol.Errorf(protocol.ErrInvalidTxnState,
			"producer %d has a transaction open from offset %d, but this batch is not transactional",
			p.ID, p.TxnFirstOffset)
	}
	return nil
}

func checkMarker(p *Entry, b batch.Batch, marker Marker, from Origin) error {
	if from == FromLog {
		return nil
	}
	if b.ProducerEpoch() < p.Epoch {
		return p.Fences(b.ProducerEpoch())
	}
	if marker.CoordinatorEpoch < p.CoordinatorEpoch {
		return protocol.Errorf(protocol.ErrTransactionCoordinatorFenced,
			"coordinator epoch %d of producer %d is behind %d", marker.CoordinatorEpoch, p.ID, p.CoordinatorEpoch)
	}
	return nil
}

// Last identifies the batch from which a producer's state can be rebuilt: its last data
// batch, or a marker if it has written no data in its epoch.
type Last struct {
	offset int64 // −1 without data
	epoch  int16
}

// Is reports whether b, a batch of the same producer, is that batch.
func (l Last) Is(b batch.Batch) bool {
	return b.LastOffset() == l.offset || (l.offset < 0 && b.IsControl() && b.ProducerEpoch() == l.epoch)
}

// LastBatches returns the last batch of each producer.
func (s *State) LastBatches() map[int64]Last {
	all := make(map[int64]Last, len(s.ByID))
	for id, p := range s.ByID {
		last := Last{offset: -1, epoch: p.Epoch}
		if p.Count > 0 {
			last.offset = p.Batches[p.Count-1].LastOffset
		}
		all[id] = last
	}
	return all
}
