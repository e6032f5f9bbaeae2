package memlog

import (
	"context"
	"fmt"
	"sync"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// frontend is the part that Log and Member share: the published leadership, and the turn to
// propose.
type frontend struct {
	turn chan struct{} // size 1: a semaphore for the one proposal in flight
	dead chan struct{} // closed when err is set

	mu      sync.Mutex
	running bool
	err     error
	cur     raftlog.Leadership
	changed wait.Broadcast
}

func newFrontend() frontend {
	return frontend{
		turn: make(chan struct{}, 1), dead: make(chan struct{}),
		cur: raftlog.Leadership{Leader: protocol.NoNode, Offset: raftlog.Skipped},
	}
}

// proposal is an entry that is not yet committed.
type proposal struct {
	entry raftlog.Entry
	done  chan result // size 1: the proposer may have stopped waiting
}

type result struct {
	offset int64
	err    error
}

// claim waits for the turn to propose data. settle or refuse ends the turn.
func (s *frontend) claim(ctx context.Context, data []byte) error {
	if len(data) > raftlog.MaxEntryBytes {
		return protocol.ErrRecordListTooLarge
	}
	select {
	case s.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", protocol.ErrNotController, ctx.Err())
	case <-s.dead:
		return protocol.ErrNotController
	}
}

// refuse ends the turn of a caller that may not propose in epoch.
func (s *frontend) refuse(epoch protocol.ControllerEpoch) error {
	<-s.turn
	return fmt.Errorf("propose in epoch %d: %w", epoch, protocol.ErrNotController)
}

// leadsLocked reports whether this node leads in epoch.
func (s *frontend) leadsLocked(epoch protocol.ControllerEpoch) bool {
	return s.running && s.cur.Leading && s.cur.Epoch == epoch
}

// await waits for a proposal's outcome.
func (p *proposal) await(ctx context.Context) (int64, error) {
	select {
	case a := <-p.done:
		return a.offset, a.err
	case <-ctx.Done():
		// The turn ends only when the outcome is known.
		return raftlog.Skipped, fmt.Errorf("%w: %w", raftlog.ErrUnknownOutcome, ctx.Err())
	}
}

// respond sends the outcome to the proposer, unless it has already been sent ErrUnknownOutcome.
func (p *proposal) respond(a result) {
	select {
	case p.done <- a:
	default:
	}
}

// settle sends the outcome to the proposer, and ends its turn.
func (s *frontend) settle(p *proposal, a result) {
	p.respond(a)
	<-s.turn
}

// failLocked fails the log. It returns false if the log had already failed.
func (s *frontend) failLocked(err error) bool {
	if s.err != nil {
		return false
	}
	s.err = err
	close(s.dead)
	return true
}

// Leadership returns the latest state and a channel closed at the next change.
func (s *frontend) Leadership() (raftlog.Leadership, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cur, s.changed.Changed()
}

func (s *frontend) publish(to raftlog.Leadership) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.publishLocked(to)
}

func (s *frontend) publishLocked(to raftlog.Leadership) {
	if to == s.cur {
		return
	}
	s.cur = to
	s.changed.Notify()
}
