package share

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/share/inflight"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// run works until the share partition has nothing to do, or is unloaded and has written its changes.
func (p *partition) run(ctx context.Context) {
	for p.work(ctx); !p.tryStop(); {
		p.work(ctx)
	}
}

// tryStop ends run unless more work has arrived. It unloads the share partition if its group has
// no session.
func (p *partition) tryStop() bool {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	p.mu.Lock()
	select {
	case <-p.wake:
		if !p.failed {
			p.mu.Unlock()
			return false
		}
	default:
	}
	p.running = false
	p.chargeLocked()
	p.mu.Unlock()
	if len(p.group.sessions) == 0 {
		p.s.unloadLocked(p, errUnloaded)
	}
	return true
}

// work does the share partition's I/O with its coordinator, one request at a time.
func (p *partition) work(ctx context.Context) {
	var sender sync.WaitGroup
	defer sender.Wait()
	sending, stopSending := context.WithCancel(ctx)
	defer stopSending()
	startSender := sync.OnceFunc(func() { sender.Go(func() { p.runDeadLetters(sending) }) })
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		var err error
		switch work := p.nextWork(); {
		case work.load:
			err = p.load(ctx)
		case work.write != nil:
			err = p.flush(ctx, work.write, work.changes)
			if len(work.changes.DeadLetters) > 0 {
				startSender()
			}
		case work.done:
			return
		default:
			timer.Reset(work.pause)
			select {
			case <-p.wake:
			case <-timer.C:
			case <-ctx.Done():
				err = errUnloaded
			}
		}
		if err != nil {
			p.fail(err)
			return
		}
	}
}

// work is what run does next.
type work struct {
	load    bool
	write   *write
	changes inflight.Changes
	done    bool
	pause   time.Duration
}

// nextWork also releases the records whose locks have expired.
func (p *partition) nextWork() work {
	now, rules := p.s.clock.Now(), p.s.settingsOf(p.group).Rules
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.expiry.IsZero() && !p.expiry.After(now) && p.closed == nil {
		var expired int64
		expired, p.expiry = p.window.Expire(now, rules)
		p.s.counters.lockTimeouts.Add(expired)
		p.changedLocked()
	}
	// Waiting for an expiry that has no locks left saves a busy share partition from restarts.
	if !p.expiry.IsZero() && (p.group.unused.Load() || p.s.memory.Crowded()) && !p.window.Locked() {
		p.expiry = time.Time{}
	}
	defer p.chargeLocked()
	switch {
	case p.loading && p.closed == nil:
		return work{load: true}
	case p.window != nil && p.window.Dirty():
		p.writing, p.next = p.nextWriteLocked(), nil
		return work{write: p.writing, changes: p.window.TakeChanges()}
	case p.expiry.IsZero():
		return work{done: p.closed != nil || len(p.letters) == 0, pause: time.Hour}
	}
	return work{done: p.closed != nil, pause: p.expiry.Sub(now)}
}

// load reads the stored state, which also fences former leaders. If the share partition is
// already loaded, it checks that the state has not been reset.
func (p *partition) load(ctx context.Context) error {
	begin := time.Now()
	stored := p.s.do(ctx, sharestate.Request{
		Operation: sharestate.Read, Key: p.key, State: sharestate.State{LeaderEpoch: p.leaderEpoch},
		Elections: p.s.cfg.Replicas().UncleanElections(p.log),
	})[0]
	if stored.err != nil {
		return p.stateError(ctx, "failed to read the state of a share partition", stored.err)
	}
	p.mu.Lock()
	window := p.window
	p.mu.Unlock()
	if window != nil && (stored.StateEpoch != p.stateEpoch || stored.StartOffset == sharestate.Unset) {
		return errUnloaded
	}
	if window == nil {
		settings := p.s.settingsOf(p.group)
		p.stateEpoch = stored.StateEpoch
		if stored.StartOffset == sharestate.Unset {
			var err error
			if stored.StartOffset, err = p.position(ctx, settings); err != nil {
				return err
			}
		}
		window = inflight.Load(stored.State, settings.Rules)
		p.s.counters.loads.add(time.Since(begin))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.window, p.loading = window, false
	p.wakeWaitersLocked()
	return nil
}

// position chooses the first start offset by share.auto.offset.reset, and writes it. Kafka
// does not write it, so that its next leader skips the records that were not acknowledged.
func (p *partition) position(ctx context.Context, s *settings) (offset int64, err error) {
	find := func(timestamp int64) (int64, error) {
		found, err := p.log.FindOffset(ctx, replica.ListOffsetRequest{Timestamp: timestamp, Client: true, CurrentLeaderEpoch: p.leaderEpoch})
		return found.Offset, err
	}
	retry(ctx, func(context.Context) bool {
		if s.startEarliest {
			offset, err = find(replica.EarliestTimestamp)
		} else if offset, err = find(replica.LatestTimestamp); err == nil && s.startAge > 0 {
			var recent int64
			if recent, err = find(max(0, time.Now().UnixMilli()-s.startAge.Milliseconds())); recent >= 0 {
				offset = recent
			}
		}
		code := protocol.CodeOf(err) // remote storage can time out
		return code != protocol.ErrOffsetNotAvailable && code != protocol.ErrRequestTimedOut
	})
	if err != nil {
		return 0, leaderError(err)
	}
	return offset, p.store(ctx, inflight.Changes{StartOffset: offset})
}

func (p *partition) store(ctx context.Context, c inflight.Changes) error {
	err := p.s.do(ctx, sharestate.Request{Operation: sharestate.Write, Key: p.key, State: sharestate.State{
		StateEpoch: p.stateEpoch, LeaderEpoch: p.leaderEpoch, StartOffset: c.StartOffset, Complete: c.Complete, Batches: c.Batches,
	}})[0].err
	if err != nil {
		return p.stateError(ctx, "failed to write the state of a share partition; its unconfirmed records will be delivered again", err)
	}
	return nil
}

// flush writes changes. After an error, fail completes the write.
func (p *partition) flush(ctx context.Context, w *write, c inflight.Changes) error {
	if err := p.store(ctx, c); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	close(w.done)
	p.writing = nil
	if len(c.DeadLetters) > 0 {
		p.letters = append(p.letters, c.DeadLetters...)
		wait.Signal(p.lettersDue)
	}
	return nil
}

// stateError logs an error of the share coordinator, and returns what clients get for it.
func (p *partition) stateError(ctx context.Context, message string, err error) error {
	switch code := protocol.CodeOf(err); {
	case ctx.Err() != nil:
		return errUnloaded
	case code == protocol.ErrFencedStateEpoch:
		return errUnloaded // the offsets were reset
	case code == protocol.ErrFencedLeaderEpoch:
		return protocol.ErrNotLeaderForPartition
	case code == protocol.ErrUnknownTopicOrPartition:
		return err
	case code == protocol.ErrCoordinatorNotAvailable:
		p.warn(err).Msg(message)
		return err
	case !sharestate.IsNotInitialized(err):
		p.warn(err).Msg(message)
	}
	return protocol.Errorf(protocol.ErrUnknownServerError, "The share coordinator refused the request: %v", err)
}

func (p *partition) warn(err error) *zerolog.Event {
	tp := p.log.TopicPartition()
	return p.s.log.Warn().Err(err).Str("group", p.key.Group).Str("topic", tp.Topic).Int32("partition", tp.Partition)
}

// leaderError returns the error for a share consumer, which knows no leader epochs.
func leaderError(err error) error {
	if code := protocol.CodeOf(err); code == protocol.ErrFencedLeaderEpoch || code == protocol.ErrUnknownLeaderEpoch {
		return protocol.ErrNotLeaderForPartition
	}
	return err
}

// fail unloads the share partition and fails its pending acknowledgements.
func (p *partition) fail(err error) {
	p.s.mu.Lock()
	p.s.unloadLocked(p, err)
	p.s.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range []*write{p.writing, p.next} {
		if w != nil {
			w.err = err
			close(w.done)
		}
	}
	p.writing, p.next, p.failed = nil, nil, true
}
