package raftlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/protocol"
)

// enqueueStep bounds one attempt to enqueue an entry in hashicorp/raft, whose Apply takes no
// context. The library's main loop accepts no entries while it writes to disk.
const enqueueStep = 50 * time.Millisecond

// Propose appends one entry and waits until it is applied here; see Log.
func (e *Engine) Propose(ctx context.Context, epoch protocol.ControllerEpoch, data []byte) (int64, error) {
	if len(data) > MaxEntryBytes {
		return Skipped, protocol.Errorf(protocol.ErrRecordListTooLarge, "an entry of %d bytes, at most %d are possible",
			len(data), MaxEntryBytes)
	}
	s := e.session.Load()
	if s == nil || !e.leadership.leadsIn(epoch) {
		return Skipped, fmt.Errorf("propose in epoch %d: %w", epoch, protocol.ErrNotController)
	}
	begin := time.Now()
	// The caller may reuse its buffer before an entry of unknown outcome has been applied.
	res, err := s.append(ctx, bytes.Clone(data))
	if err == nil && res.term != uint64(epoch) && res.offset == Skipped {
		err = fmt.Errorf("appended in epoch %d: %w", res.term, protocol.ErrNotController)
	}
	if err != nil {
		return Skipped, fmt.Errorf("propose in epoch %d: %w", epoch, err)
	}
	e.counts.commitNanos.Add(int64(time.Since(begin)))
	e.counts.commits.Add(1)
	return res.offset, nil
}

// append acquires the semaphore Engine.turn, passes one entry to hashicorp/raft, and waits for the
// outcome. The semaphore is released only when the outcome is known, even if the caller stops
// waiting earlier. So only one entry is ever in flight.
func (s *session) append(ctx context.Context, data []byte) (result, error) {
	select {
	case s.e.turn <- struct{}{}:
	case <-s.e.fail.dead:
		return result{}, protocol.ErrNotController
	case <-ctx.Done():
		return result{}, fmt.Errorf("%w: another entry is in flight: %w", protocol.ErrNotController, ctx.Err())
	}
	for {
		if err := errors.Join(ctx.Err(), s.e.fail.get()); err != nil {
			<-s.e.turn
			return result{}, fmt.Errorf("%w: %w", protocol.ErrNotController, err)
		}
		future := s.raft.Apply(data, enqueueStep)
		fate := make(chan error, 1)
		go func() {
			fate <- s.call(context.WithoutCancel(ctx), func() raft.Future { return future })
		}()
		select {
		case err := <-fate:
			if errors.Is(err, raft.ErrEnqueueTimeout) {
				continue
			}
			<-s.e.turn
			return outcome(future, err)
		case <-ctx.Done():
			go func() {
				<-fate
				<-s.e.turn
			}()
			return result{}, fmt.Errorf("%w: %w", ErrUnknownOutcome, ctx.Err())
		}
	}
}

// outcome translates the library's result for an entry. Only an entry that the library did not
// accept is certainly absent from the log. After a lost leadership, a shutdown or a disk error it
// may be present, and another leader may commit it.
func outcome(future raft.ApplyFuture, err error) (result, error) {
	switch {
	case err == nil:
		return future.Response().(result), nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return result{}, fmt.Errorf("%w: %w", protocol.ErrNotController, err)
	default:
		return result{}, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
}
