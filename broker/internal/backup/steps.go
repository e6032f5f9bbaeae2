package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
)

const (
	// Transaction coordinators are paused for at most baseHold and holdTrips round trips to the farthest
	// broker, and never beyond maxHold. Three steps follow the pause, which itself waits for a commit.
	baseHold, maxHold = 250 * time.Millisecond, 2 * time.Second
	holdTrips         = 6
	// stepWait is how long a step waits before it responds.
	stepWait = 2 * time.Second
	// roundTimeout is how long after stepPrepare a broker accepts stepWrite.
	roundTimeout = time.Minute
)

// round is a broker's part in one attempt to take a point.
type round struct {
	request  // of stepPrepare
	backup   point.Backup
	previous *point.Point
	began    time.Time
	// replaced is closed by the next round, and written when output is set.
	replaced, written chan struct{}
	output            response

	// Guarded by Service.mu. The cleaner waits until the round's files are open.
	writing, opened bool

	mu        sync.Mutex
	last      step
	cuts      []*cut
	hold      txn.Hold
	holdErr   error
	heldSince time.Time
	holdLimit time.Duration
	resume    func()
}

// cut is the extent of a partition in a round.
type cut struct {
	key
	replica.TierState // at stepPrepare
	partition         *replica.Partition
	start, end        int64
	stable            int64 // the last stable offset at stepPrepare
	stableAtEnd       int64 // the last stable offset of a tiered partition, just before end was read
	manifest          *remote.Manifest
	// recopied is a finished copy of a compacted log, or nil.
	recopied *point.Partition
	err      error
}

var (
	errRoundEnded = errors.New("the round has ended")
	errLogChanged = errors.New("the log has been truncated or moved")
)

// checkUnchanged fails unless all that was read from the log so far belongs to the cut's history.
func (c *cut) checkUnchanged() error {
	if now := c.partition.TierState(); now.Log != c.Log || now.Truncations != c.Truncations {
		return errLogChanged
	}
	return nil
}

func (s *Service) handle(ctx context.Context, req request) (response, error) {
	switch req.Step {
	case stepPrepare:
		began := time.Now()
		err := s.prepare(ctx, req)
		return response{NowMs: s.cfg.Now().UnixMilli(), TookMs: time.Since(began).Milliseconds()}, err
	case stepCommit:
		_, _, err := s.load(ctx, req.Point)
		return response{}, err
	}
	s.mu.Lock()
	r := s.round
	s.mu.Unlock()
	if r == nil || r.Coordinator != req.Coordinator || r.TimeMs != req.TimeMs {
		return response{}, errRoundEnded
	}
	ctx, cancel := context.WithTimeout(ctx, stepWait)
	defer cancel()
	out, err := s.advance(ctx, r, req)
	switch {
	case err != nil || req.Step != stepWrite:
		return out, err
	case wait.Receive(ctx, r.written):
		return r.output, nil
	}
	return response{Running: true}, nil
}

// advance runs a round's next step.
func (s *Service) advance(ctx context.Context, r *round, req request) (out response, err error) {
	next := req.Step
	if !r.mu.TryLock() {
		return out, fmt.Errorf("the step %.20q has overtaken another", next)
	}
	defer r.mu.Unlock()
	switch [2]step{r.last, next} {
	case [2]step{stepPrepare, stepHold}:
		s.holdTransactions(ctx, r, req.RoundTripMs)
	case [2]step{stepHold, stepOffsets}:
		r.readHighWatermarks(true)
	case [2]step{stepOffsets, stepRecords}:
		r.readHighWatermarks(false)
	case [2]step{stepRecords, stepRelease}:
		out = s.release(r)
	case [2]step{stepRelease, stepWrite}, [2]step{stepWrite, stepWrite}:
		err = s.startWriting(r)
	default:
		return out, fmt.Errorf("the step %.20q cannot follow %q", next, r.last)
	}
	r.last = next
	return out, err
}

// load returns a point, which shows that this broker uses the coordinator's bucket.
func (s *Service) load(ctx context.Context, id point.ID) (point.Backup, *point.Point, error) {
	b, p, err := s.open()
	if err != nil || p.ID == id {
		return b, p, err
	}
	if p = new(point.Point); id != p.ID {
		p, err = b.Read(ctx, id)
	}
	if err == nil {
		s.learn(b, p)
	}
	return b, p, err
}

// prepare reads the log start offsets before the committed offsets, because applications delete
// the records that they have consumed.
func (s *Service) prepare(ctx context.Context, req request) (err error) {
	if coordinator := s.cfg.Tier.Sweeper(); coordinator != req.Coordinator {
		return fmt.Errorf("it expects broker %d to take the recovery points", coordinator)
	}
	s.awaitBucketCheck(ctx)
	r := &round{request: req, last: stepPrepare, replaced: make(chan struct{}), written: make(chan struct{})}
	if r.backup, r.previous, err = s.load(ctx, req.Point); err != nil {
		return err
	}
	for p := range s.cfg.Replicas.Partitions() {
		if st := p.TierState(); st.Leads && st.Log != nil {
			c := &cut{key: key{p.TopicID().String(), p.TopicPartition().Partition}, TierState: st, partition: p, start: st.Log.LogStartOffset()}
			c.stable = st.Log.LastStableOffset(st.HighWatermark)
			c.manifest, c.err = s.cfg.Tier.Manifest(p, st)
			r.cuts = append(r.cuts, c)
		}
	}
	slices.SortFunc(r.cuts, func(a, b *cut) int { return a.key.compare(b.key) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.round != nil {
		close(s.round.replaced)
	}
	s.round, r.began = r, time.Now()
	s.invitedUntil = r.began.Add(3*saturate.Millis(req.IntervalMs) + 2*roundTimeout)
	s.attachRecopiesLocked(r)
	return nil
}

// awaitBucketCheck gives a broker that has just started, or meets a new bucket, time to check it. The broker would
// otherwise be missing from the point.
func (s *Service) awaitBucketCheck(ctx context.Context) {
	if _, active := s.cfg.Broker.Image().RemoteStore(); !active {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stepWait)
	defer cancel()
	_ = s.cfg.Tier.AwaitBucket(ctx) // load reports the error
}

func (k key) compare(o key) int {
	return cmp.Or(cmp.Compare(k.TopicID, o.TopicID), cmp.Compare(k.Index, o.Index))
}

func (s *Service) holdTransactions(ctx context.Context, r *round, roundTripMs uint32) {
	r.holdLimit = min(baseHold+holdTrips*saturate.Millis(roundTripMs), maxHold)
	until := make(chan struct{})
	r.heldSince, r.resume = time.Now(), sync.OnceFunc(func() { close(until) })
	time.AfterFunc(r.holdLimit, r.resume)
	if s.cfg.Transactions != nil {
		r.hold, r.holdErr = s.cfg.Transactions.Hold(ctx, until)
	}
}

// readHighWatermarks reads those of the partitions with committed offsets, or those of all others.
// It reads them as a consumer does, and so fails while one may be below an earlier leader's.
func (r *round) readHighWatermarks(ofGroups bool) {
	for _, c := range r.cuts {
		topic := c.partition.TopicPartition().Topic
		if c.err == nil && ofGroups == (topic == protocol.OffsetsTopic || topic == protocol.ShareGroupStateTopic) {
			if c.Config.Log.Tiered {
				c.stableAtEnd = c.Log.LastStableOffset(c.partition.TierState().HighWatermark)
			}
			found, err := c.partition.ListOffset(replica.ListOffsetRequest{Timestamp: replica.LatestTimestamp, Client: true, CurrentLeaderEpoch: c.LeaderEpoch})
			c.end, c.err = found.Offset, err
		}
	}
}

func (s *Service) release(r *round) (out response) {
	for _, c := range r.cuts {
		if tp := c.partition.TopicPartition(); r.holdErr == nil && tp.Topic == protocol.TransactionStateTopic && !r.hold.Covers(c.Index, c.LeaderEpoch) {
			r.holdErr = fmt.Errorf("the transactions of %s have changed, because its leader has, or the round took longer than %s", tp, r.holdLimit)
		}
	}
	r.resume()
	s.mu.Lock()
	s.status.LastHold = min(time.Since(r.heldSince), r.holdLimit)
	s.mu.Unlock()
	for _, c := range r.cuts {
		out.Led = append(out.Led, led{c.key, c.LeaderEpoch, errorText(c.err)})
	}
	out.HoldError = errorText(r.holdErr)
	if r.holdErr == nil {
		out.Committing = r.hold.Committing
	}
	return out
}

func (s *Service) startWriting(r *round) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !r.writing && time.Since(r.began) > roundTimeout {
		return errRoundEnded
	}
	r.writing = true
	wait.Signal(s.writeDue)
	return nil
}
