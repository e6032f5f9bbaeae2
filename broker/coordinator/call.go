package coordinator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
)

// Call is an event on its way, and the claim to its answer. One goroutine waits
// for it, if any: an answer that nobody fetches is dropped.
type Call struct {
	// decided has size 1: there is one decision, and the loop never waits.
	decided  chan decision
	patience time.Duration // for the commit, from the decision on
	proof    *proof.Event  // without the event; a pointer keeps Call comparable
	appends  int64         // of the shard, when the call arrived
	waiters  *waiterPool
}

// decision is an answer, and what has to be committed before it may be given.
type decision struct {
	answer any
	err    error
	from   Partition // nil where nothing is to be waited for
	after  replica.Appended
	// readOnly is set if after was appended before the call arrived.
	readOnly bool
}

// waiterPool reuses waiters, whose channels and timers would take 2% of the CPU time of an offset commit.
type waiterPool struct{ idle sync.Pool }

func (p *waiterPool) get() *replica.Waiter {
	if w, ok := p.idle.Get().(*replica.Waiter); ok {
		return w
	}
	return replica.NewWaiter(1)
}

func (p *waiterPool) put(w *replica.Waiter) { p.idle.Put(w) }

// refused is a call that was decided before it began.
func refused(err error) *Call {
	c := &Call{decided: make(chan decision, 1)}
	c.decided <- decision{err: err}
	return c
}

// Wait returns the answer once everything that it was decided on is committed.
// It may be called once. Errors are those of the machine, ctx's, or one of
// COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR and COORDINATOR_NOT_AVAILABLE.
func (c *Call) Wait(ctx context.Context) (any, error) {
	var d decision
	select {
	case d = <-c.decided:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if d.from == nil {
		return d.answer, d.err
	}
	w := c.waiters.get()
	defer c.waiters.put(w)
	if err := d.committed(ctx, w, time.Now().Add(c.patience)); err != nil {
		return nil, err
	}
	return d.answer, d.err
}

// committed waits at the partition, on the caller's goroutine.
func (d *decision) committed(ctx context.Context, w *replica.Waiter, deadline time.Time) error {
	err := awaitCommit(ctx, w, d.from, d.after, deadline)
	if d.readOnly && isCommittedBelowMinISR(err) {
		return nil
	}
	return clientError(err)
}

// isCommittedBelowMinISR reports whether an error of Partition.Committed only says that the ISR has
// shrunk since the commit. That does not concern a reader.
func isCommittedBelowMinISR(err error) bool {
	return errors.Is(err, protocol.ErrNotEnoughReplicasAfterAppend)
}

// AwaitCommit waits until an append is committed. It returns the partition's error, ctx's, or
// protocol.ErrRequestTimedOut at the deadline.
func AwaitCommit(ctx context.Context, p Partition, a replica.Appended, deadline time.Time) error {
	return awaitCommit(ctx, replica.NewWaiter(1), p, a, deadline)
}

func awaitCommit(ctx context.Context, w *replica.Waiter, p Partition, a replica.Appended, deadline time.Time) error {
	if a.FlushDue {
		if err := p.Flush(a); err != nil {
			return err
		}
	}
	for {
		if done, err := p.Committed(a); done || err != nil {
			return err
		}
		p.ParkForCommit(w, a)
		woken := w.Wait(ctx, deadline)
		if err := ctx.Err(); err != nil {
			return err
		}
		if !woken {
			return protocol.ErrRequestTimedOut
		}
	}
}

// clientError says an error of the log as clients of a coordinator expect it
// (CoordinatorOperationExceptionHelper.java): look for the coordinator again,
// try again, or give up.
func clientError(err error) error {
	switch protocol.CodeOf(err) {
	case protocol.ErrUnknownTopicOrPartition, protocol.ErrNotEnoughReplicas, protocol.ErrNotEnoughReplicasAfterAppend,
		protocol.ErrRequestTimedOut:
		return fmt.Errorf("%w: %w", protocol.ErrCoordinatorNotAvailable, err)
	case protocol.ErrNotLeaderForPartition, protocol.ErrKafkaStorageError:
		return fmt.Errorf("%w: %w", protocol.ErrNotCoordinator, err)
	case protocol.ErrMessageTooLarge, protocol.ErrRecordListTooLarge:
		return fmt.Errorf("%w: %w", protocol.ErrUnknownServerError, err)
	}
	return err
}
