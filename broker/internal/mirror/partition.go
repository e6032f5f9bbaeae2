package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

const (
	// maxAheadBytes is how much a leader appends before it waits for its followers.
	maxAheadBytes = 8 << 20
	// followerPatience is how long that wait may last without progress. The copy then fails, because it no longer knows its lag.
	followerPatience = 15 * time.Second
	// shortLogPatience is how long the source's log must be shorter than the copy before that is final. Until then
	// the response may come from a leader that has been replaced without knowing it.
	shortLogPatience = 20 * time.Second
)

// partition is the copy of one partition, from a change of its leader epoch or its state to the next.
type partition struct {
	*mirror
	leadership
	tp    protocol.TopicPartition
	topic mirrorstate.Topic
	since time.Time

	// The router reads retryAt while the partition is waiting, when nothing writes it.
	retryAt time.Time

	mu      sync.Mutex
	running bool
	owner   *fetcher // nil while the router has the partition
	route   route
	backoff wait.Backoff
	failure failure.Streak
	progress
	// checked is set once the overlap check has passed, until the next failure.
	checked bool
	// admitted is set once the owner knows that it has got the partition.
	admitted bool
	// sourceStart is the source's log start offset, once the check has passed.
	sourceStart int64
	// markedStart is what sourceStart was at the last mark. The log start here rises to releasedStart (log_starts.go).
	markedStart, releasedStart int64
	// shortSince is when the source's log was first found to be shorter than the copy.
	shortSince time.Time
	// aheadBytes were appended since the high watermark has reached aheadOf.
	aheadBytes int
	aheadOf    int64
	// heldSince is zero unless the partition waits for its followers, whose high watermark has stayed at heldAt since then.
	heldSince time.Time
	heldAt    int64
	// leo is the log end offset after the last response.
	leo int64
}

// progress is what a copy passes on to the next one on this broker.
type progress struct {
	// sourceEnd is the source's high watermark, or -1.
	sourceEnd int64
	// caughtUpMs is a time at which the log had all of the source's records, or 0. startedMs is when this broker began.
	caughtUpMs, startedMs int64
	// last describes the last batch that this broker has appended or compared.
	last lastBatch
	gap  gap
	// readFrom is the leader that has sent the last response.
	readFrom route
	// mixesReplicas is set during a first copy that may have read from more than one of the source's replicas.
	mixesReplicas bool
}

// lastBatch is what the local log does not tell, or only by a read.
type lastBatch struct {
	nextOffset  int64
	sourceEpoch int32
	timestampMs int64
}

func (r *router) newPartition(l leadership, topic mirrorstate.Topic, before progress, runs bool) *partition {
	if before.startedMs == 0 {
		before = progress{sourceEnd: -1, startedMs: r.cfg.Now().UnixMilli()}
	}
	return &partition{
		mirror: r.mirror, leadership: l, tp: l.replica.TopicPartition(), topic: topic, since: time.Now(),
		running: runs, progress: before, backoff: wait.NewBackoff(firstRetry, lastRetry),
	}
}

// end stops the copy, and returns its progress. p may be nil.
func (p *partition) end() progress {
	if p == nil {
		return progress{}
	}
	p.mu.Lock()
	owner := p.owner
	p.leaveLocked()
	p.running = false
	result := p.progress
	p.mu.Unlock()
	if owner != nil {
		owner.enqueue(p)
	}
	return result
}

// reconsider has the fetcher look at a recent gap again, because delete.retention.ms may have changed.
func (p *partition) reconsider() {
	p.mu.Lock()
	owner, due := p.owner, p.hasRecentGap()
	p.mu.Unlock()
	if owner != nil && due {
		owner.enqueue(p)
	}
}

func (p *partition) leaveLocked() {
	p.caughtUpMs = p.caughtUpMsLocked()
	p.owner, p.checked = nil, false
}

// caughtUpMsLocked includes the responses that have left the partition out, because it had nothing new.
func (p *partition) caughtUpMsLocked() int64 {
	if p.checked && p.heldSince.IsZero() && p.leo >= p.sourceEnd {
		return max(p.caughtUpMs, p.owner.respondedMs.Load())
	}
	return p.caughtUpMs
}

func (p *partition) begin(f *fetcher, to route) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running {
		p.owner, p.route, p.admitted = f, to, false
	}
}

// fail takes the partition from its fetcher. The caller gives it to the router.
func (p *partition) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failLocked(err)
}

// failIn is like fail, but does nothing and returns false unless the fetcher has the partition.
func (p *partition) failIn(f *fetcher, err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.owner != f {
		return false
	}
	p.failLocked(err)
	return true
}

func (p *partition) failLocked(err error) {
	p.leaveLocked()
	p.failure.Set(err)
	p.retryAt = time.Now().Add(p.backoff.Next())
}

func (p *partition) isRunning() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.running
}

func (p *partition) currentOwner() *fetcher {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.owner
}

// isNewIn reports whether a fetcher has got the partition since it last asked, and lets it use the partition.
func (p *partition) isNewIn(f *fetcher) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	isNew := p.owner == f && !p.admitted
	p.admitted = p.admitted || isNew
	return isNew
}

func (p *partition) routed() route {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.route
}

func (p *partition) lastError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failure.Err
}

// position says what a fetcher does with a partition.
type position struct {
	route
	offset int64
	// left is set if the partition is no longer the fetcher's, and held while it waits for its followers.
	left, held bool
	// polls is set if the position or the log must change without a response.
	polls bool
	err   error
}

// nextFetch also lets the log start follow the source's, which has to wait for the high watermark.
func (p *partition) nextFetch(f *fetcher) position {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := position{route: p.route, left: p.owner != f || !p.admitted}
	if next.left {
		return next
	}
	st, ok := p.state()
	if !ok {
		next.held, next.err = true, protocol.ErrNotLeaderForPartition
		return next
	}
	next.offset = st.Log.LEO()
	if err := p.checkGap(st); err != nil {
		next.held, next.err = true, err
		return next
	}
	next.held, next.err = p.holdLocked(st)
	if !p.checked {
		// A short source is asked for the log end offset, because the one before is in range if it lacks only one record.
		if p.shortSince.IsZero() {
			next.offset = max(next.offset-1, st.Log.LogStartOffset())
		}
		next.polls = next.held
		return next
	}
	start := min(p.sourceStart, p.releasedStart)
	if st.Log.LogStartOffset() < min(start, st.HighWatermark) {
		_ = p.replica.Expire(p.epoch, start) // the next poll repeats it, or finds that the leadership has ended
	}
	next.polls = next.held || st.Log.LogStartOffset() < min(start, next.offset)
	return next
}

// holdLocked reports whether the partition must wait for its followers. The fetches leave it out meanwhile.
func (p *partition) holdLocked(st replica.TierState) (held bool, _ error) {
	if st.HighWatermark >= p.aheadOf {
		p.aheadOf, p.aheadBytes = st.Log.LEO(), 0
	}
	switch {
	case p.aheadBytes < maxAheadBytes:
		p.heldSince = time.Time{}
		return false, nil
	case p.heldSince.IsZero() || p.heldAt != st.HighWatermark:
		p.caughtUpMs = p.caughtUpMsLocked()
		p.heldSince, p.heldAt = time.Now(), st.HighWatermark
	case time.Since(p.heldSince) >= followerPatience:
		return true, fmt.Errorf("the copy waits until offset %d is replicated here; its in-sync replicas are fewer than min.insync.replicas, or have stalled", p.heldAt)
	}
	return true, nil
}

// receive applies the source's response to a fetch at an offset.
func (p *partition) receive(f *fetcher, offset int64, got *kmsg.FetchResponseTopicPartition) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	st, ok := p.state()
	switch {
	case p.owner != f || !p.admitted:
		return nil // the response is to an earlier attempt
	case !ok:
		return protocol.ErrNotLeaderForPartition
	}
	leo := st.Log.LEO()
	p.caughtUpMs = p.caughtUpMsLocked()
	if got.HighWatermark < leo {
		// A new leader's high watermark can be lower for a moment.
		return p.sourceIsShort(got.HighWatermark, leo, false)
	}
	p.sourceEnd, p.shortSince = got.HighWatermark, time.Time{}
	if !p.checked && offset == leo && leo > st.Log.LogStartOffset() {
		return nil // the source is no longer short, and the next fetch is for the overlap check
	}
	p.trackSourceReplica(st)
	batches, corrupt := split(got.RecordBatches, offset)
	if !p.checked && offset < leo {
		if len(batches) == 0 {
			return corrupt // if nil, other partitions have filled the response, or the source is loading the records
		}
		if err := p.checkOverlap(st, batches[0].Batch); err != nil {
			return err
		}
	}
	p.checked, p.leo, p.sourceStart = true, leo, got.LogStartOffset
	if err := cmp.Or(p.append(st, batches), corrupt); err != nil {
		return err
	}
	p.failure.Set(nil)
	p.backoff.Reset()
	return nil
}

// outOfRange handles OFFSET_OUT_OF_RANGE, with the source's log start offset and high watermark.
func (p *partition) outOfRange(f *fetcher, start, end int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	st, ok := p.state()
	switch {
	case p.owner != f || !p.admitted:
		return nil
	case !ok:
		return protocol.ErrNotLeaderForPartition
	}
	leo := st.Log.LEO()
	switch {
	case end < leo:
		return p.sourceIsShort(end, leo, true)
	case start < leo:
		return refusedBySource(protocol.ErrOffsetOutOfRange)
	case start > leo:
		if err := p.skipTo(st, start); err != nil {
			return err
		}
	}
	// No record is left on the source that could be compared.
	p.checked, p.leo, p.sourceStart, p.sourceEnd = true, start, start, end
	return nil
}

// sourceIsShort returns the error for a source that lacks records of the copy. Only OFFSET_OUT_OF_RANGE proves that they are gone.
func (p *partition) sourceIsShort(end, leo int64, proven bool) error {
	if p.shortSince.IsZero() {
		p.shortSince = time.Now()
	}
	text := fmt.Sprintf("the source ends at offset %d, but the copy at %d", end, leo)
	if proven && time.Since(p.shortSince) >= shortLogPatience {
		return p.stop(text + ", so the source has lost records")
	}
	return errors.New(text + "; it may have a new leader, or have lost records")
}

// skipTo empties the log, whose records the source has deleted together with the next ones.
func (p *partition) skipTo(st replica.TierState, start int64) error {
	leo := st.Log.LEO()
	if leo > st.Log.LogStartOffset() || mirrorstate.TopicOf(p.image.Load(), p.tp.Topic).CaughtUp {
		text := fmt.Sprintf("the source has deleted the records from offset %d on before they were copied", leo)
		if p.noted(mirrorstate.Skipped) != text {
			return &noteError{mirrorstate.Skipped, text}
		}
	}
	defer p.replica.StartServing(p.epoch)
	return p.replica.LeadAfter(p.epoch, replica.Continuation{RemotePrefix: storage.RemotePrefix{LogStartOffset: start, End: start}, Match: leo, LEO: leo})
}

// noteError keeps a partition from going on until the metadata has a note.
type noteError struct {
	note mirrorstate.Note
	text string
}

func (e *noteError) Error() string { return e.text }

func (p *partition) noted(note mirrorstate.Note) string {
	return note.Of(p.image.Load(), p.tp.Topic, p.tp.Partition)
}

// stop returns the error that ends the copy permanently. The records stay, because they may be the last copy.
func (p *partition) stop(reason string) error { return &noteError{mirrorstate.Stopped, reason} }
