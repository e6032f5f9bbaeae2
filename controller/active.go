package controller

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// activeState is the controller's state while it is active. It belongs to Run's goroutine.
type activeState struct {
	c     *Controller
	epoch protocol.ControllerEpoch

	// base is the committed image. pending is base plus the decisions of the current round.
	base, pending *metadata.Image
	sessions      *sessions
	began         time.Time // when the controller became active and granted all sessions
	lastAppend    time.Time
	noOpDue       time.Time // if nothing else is appended until then
	tasks         []*periodicTask

	round    *round
	inFlight *proposal // the first batch of round, or nil
	results  chan outcome
	ctx      context.Context // cancelled when the controller resigns, which ends its proposals
	cancel   context.CancelFunc

	background sync.WaitGroup
}

// outcome is the result of proposing the batch in flight.
type outcome struct {
	offset int64
	err    error
}

// newActiveState waits until the committed state is known. A new leader has replayed its own first
// entry, so no entry of an earlier epoch can follow. A controller that becomes active again in the
// same epoch may still have a batch in flight, so it first commits a NoOpRecord behind it.
func newActiveState(ctx context.Context, c *Controller, leadership raftlog.Leadership) (*activeState, error) {
	a := &activeState{c: c, epoch: leadership.Epoch, results: make(chan outcome, 1)}
	a.ctx, a.cancel = context.WithCancel(ctx)
	settled := leadership.Offset
	if c.lastEpoch == leadership.Epoch {
		var err error
		if settled, err = a.write(&record.NoOp{}); err != nil {
			a.cancel()
			return nil, err
		}
	}
	c.lastEpoch = leadership.Epoch
	// If the image has not reached that offset, an earlier controller left a transaction open that
	// will never end.
	if c.images.Image().Offset() < settled {
		reason := "Controller failover"
		if _, err := a.write(&record.AbortTransaction{Reason: &reason}); err != nil {
			a.cancel()
			return nil, err
		}
	}
	a.base = c.images.Image()
	a.pending = a.base
	a.began = time.Now()
	a.noteAppend(a.began)
	a.tasks = c.periodicTasks(a.began)
	a.sessions = newSessions(c.cfg.SessionTimeout, c.cfg.Env.NodeID, a.base, a.began)
	a.background.Go(func() { a.sessions.clock.Run(a.ctx) })
	return a, nil
}

// noteAppend schedules the next NoOpRecord for the last tick within MaxIdle, at which other periodic tasks
// wake the process too.
func (a *activeState) noteAppend(now time.Time) {
	a.lastAppend = now
	half := max(a.c.cfg.MaxIdle/2, 1)
	a.noOpDue = now.Add(half + wait.UntilTick(half))
}

// write appends one record outside of any round and waits for it.
func (a *activeState) write(rec record.Record) (int64, error) {
	p := proposal{level: a.c.images.Image().Level(), records: []record.Record{rec}}
	offset, err := a.c.log.Propose(a.ctx, a.epoch, p.encode(a.epoch, time.Now()))
	if err == nil && offset == raftlog.Skipped {
		err = protocol.ErrNotController
	}
	return offset, err
}

// end waits for the proposal in flight, and fails the ops of the round. The next controller's image
// shows whether the batch was committed.
func (a *activeState) end() {
	a.cancel()
	a.background.Wait()
	if a.inFlight != nil {
		<-a.results
	}
	if a.round != nil {
		for _, p := range a.round.batches {
			for _, op := range p.ops {
				op.finish(protocol.ErrNotController)
			}
		}
	}
}

// activation returns the first ops of a newly active controller.
func (a *activeState) activation() []*op {
	var ops []*op
	if _, ok := a.base.Feature(feature.MetadataVersion); !ok {
		ops = append(ops, a.ownOp("Bootstrap records", func() []record.Record {
			return decide.Bootstrap(a.c.cfg.Bootstrap, a.c.cfg.Env)
		}))
	}
	ops = append(ops, a.completeRecovery()...)
	return append(ops, a.registration()...)
}

// registration returns the op that registers this controller, if needed.
func (a *activeState) registration() []*op {
	reg := a.c.cfg.Registration
	if reg == nil {
		return nil
	}
	return []*op{a.ownOp("ControllerRegistration", func() []record.Record {
		due := decide.DueRegistration(a.pending, reg)
		if due == nil {
			return nil
		}
		records, err := decide.RegisterController(a.pending, due)
		if err != nil {
			panic(fmt.Sprintf("controller: own registration is refused: %v", err))
		}
		return records
	})}
}

// ownOp returns an op that has no waiter.
func (a *activeState) ownOp(name string, records func() []record.Record) *op {
	return &op{
		name: name, received: time.Now(), done: make(chan error, 1),
		decide: func(*activeState) (decision, error) { return decision{records: records()}, nil },
	}
}

// advance decides a round if none is in progress, and proposes its next batch.
func (a *activeState) advance() {
	if a.inFlight != nil {
		return
	}
	if a.round == nil {
		a.decideRound()
	}
	if a.round == nil {
		return
	}
	a.inFlight = a.round.batches[0]
	now := time.Now()
	a.noteAppend(now)
	data := a.inFlight.encode(a.epoch, now)
	go func() {
		offset, err := a.c.log.Propose(a.ctx, a.epoch, data)
		a.results <- outcome{offset, err}
	}()
}

// decideRound decides queued ops until the queue is empty or a batch is full. It leaves no round if
// there is nothing to write.
func (a *activeState) decideRound() {
	r := &round{next: a.base.Offset() + 1}
	delta := metadata.NewDelta(a.base)
	for !r.full() {
		op := a.c.next()
		if op == nil {
			break
		}
		began := time.Now()
		a.decideOp(r, delta, op)
		if took, limit := time.Since(began), a.c.cfg.SlowEventThreshold; limit > 0 && took >= limit {
			a.c.logger.Warn().Str("event", op.name).Int64("took_ms", took.Milliseconds()).Msg("slow controller event")
		}
	}
	if !r.empty() {
		a.round = r
	}
}

func (a *activeState) decideOp(r *round, delta *metadata.Delta, op *op) {
	now := time.Now()
	d, err := a.runDecision(op, now)
	op.confirm = d.confirm
	var sizes []int
	var total int
	level := a.pending.Level()
	if err == nil {
		op.explain(d)
		for i, rec := range d.records {
			d.records[i] = record.Fit(rec, level)
		}
		sizes, total, err = r.measure(op, level, d.records)
	}
	if err == nil {
		err = measureControl(d.control)
	}
	op.failed = err
	if err != nil || (len(d.records) == 0 && len(d.control) == 0) {
		if r.empty() {
			op.finish(err)
		} else {
			r.follow(op)
		}
		return
	}
	first := r.next
	if len(d.records) > 0 {
		r.add(op, level, d.records, sizes, total)
	}
	if d.more {
		r.detachLast()
		r.continues = true
		a.c.requeue(op)
	}
	for _, rec := range d.records {
		if err := delta.Replay(rec); err != nil {
			// Never append a record that no node could replay.
			panic(fmt.Sprintf("controller: %s decided a record that does not fit the image at %d: %v", op.name, a.pending.Offset(), err))
		}
	}
	if len(d.control) > 0 {
		r.addControl(op, d.control, len(d.records) > 0)
	}
	a.pending = delta.Apply(r.next-1, a.epoch, now.UnixMilli())
	if d.then != nil {
		d.then(first, r.next-1)
	}
}

// runDecision runs the op's decision, unless its deadline passed before the decision began.
func (a *activeState) runDecision(op *op, now time.Time) (decision, error) {
	if op.deadline.IsZero() || now.Before(op.deadline) || op.decisions.Load() > 0 {
		op.decisions.Add(1)
		return op.decide(a)
	}
	if op.tooLate != nil {
		op.tooLate(a)
	}
	return decision{}, protocol.ErrRequestTimedOut
}

// settle handles the outcome of the batch in flight.
func (a *activeState) settle(result outcome) error {
	p := a.inFlight
	a.inFlight = nil
	switch {
	case result.err != nil:
		return fmt.Errorf("propose %d records at %d: %w", len(p.records), p.first, result.err)
	case result.offset == raftlog.Skipped:
		return fmt.Errorf("propose %d records at %d: another epoch began", len(p.records), p.first)
	case result.offset != p.first:
		panic(fmt.Sprintf("controller: a batch decided for offset %d is at %d", p.first, result.offset))
	}
	a.sessions.noteCommit(a.lastAppend)
	a.round.batches = a.round.batches[1:]
	done := a.round.empty()
	if done {
		a.round = nil
		before := a.base
		a.base = a.c.images.Image()
		if a.base.Offset() != a.pending.Offset() {
			panic(fmt.Sprintf("controller: the image is at %d after the batch up to %d", a.base.Offset(), a.pending.Offset()))
		}
		a.pending = a.base
		if a.base.Level() > before.Level() || ownfeature.BecameAvailable(before, a.base) {
			// The new metadata.version may support controller registrations, and a feature that
			// has become available is added to them.
			a.c.submitOwn(a.registration())
		}
	}
	for _, op := range p.ops {
		op.finish(op.failed)
	}
	return nil
}

// nextDue returns the time at which due must be called next.
func (a *activeState) nextDue() time.Time {
	next := a.sessions.nextExpiry(a.pending)
	if a.c.cfg.MaxIdle > 0 && a.round == nil && a.noOpDue.Before(next) {
		next = a.noOpDue
	}
	for _, task := range a.tasks {
		if !task.queued && task.next.Before(next) {
			next = task.next
		}
	}
	return next
}

// due returns the ops that are due: fencing brokers whose sessions expired, periodic tasks, and a
// NoOpRecord for an idle log.
func (a *activeState) due(now time.Time) []*op {
	var ops []*op
	for _, id := range a.sessions.expired(a.pending, now) {
		fence := a.ownOp("Fence", nil)
		var leaving decide.Leaving
		fence.decide = func(*activeState) (decision, error) { return a.fence(id, &leaving), nil }
		ops = append(ops, fence)
	}
	for _, task := range a.tasks {
		if !task.queued && !now.Before(task.next) {
			task.queued = true
			ops = append(ops, a.ownOp(task.name, func() []record.Record { return a.runTask(task) }))
		}
	}
	if a.c.cfg.MaxIdle > 0 && a.round == nil && !now.Before(a.noOpDue) && len(ops) == 0 {
		ops = append(ops, a.ownOp("NoOp", func() []record.Record { return []record.Record{&record.NoOp{}} }))
	}
	return ops
}

// fence fences a broker unless a heartbeat has arrived meanwhile. During a slow commit, its
// heartbeats wait in the queue, possibly behind this op.
func (a *activeState) fence(id protocol.NodeID, leaving *decide.Leaving) decision {
	b, ok := a.pending.Broker(id)
	if !ok || !a.sessions.confirmExpiry(id, a.c.queuedHeartbeat(incarnation{id, b.Epoch}), time.Now()) {
		return decision{}
	}
	records, more := decide.Fence(a.pending, id, decide.SessionExpired, a.c.cfg.Env, leaving)
	a.sessions.of[id].expiring = more
	a.c.fenced(&a.c.fencedBy.timeout, id, records, more).Msg("fenced: session timed out")
	return decision{records: records, more: more}
}

// fenced counts the last decision of a fencing, and starts a log event for each decision. Without
// records it returns nil, which logs nothing.
func (c *Controller) fenced(count *atomic.Int64, id protocol.NodeID, records []record.Record, more bool) *zerolog.Event {
	if len(records) == 0 {
		return nil
	}
	if !more {
		count.Add(1)
	}
	changed := 0
	for _, rec := range records {
		if _, ok := rec.(*record.PartitionChange); ok {
			changed++
		}
	}
	return c.logger.Info().Int32("broker", int32(id)).Int("partitions", changed).Bool("more", more)
}

// fenceGone fences a broker whose process has been found gone.
func (c *Controller) fenceGone(s suspicion) {
	var leaving decide.Leaving
	o := &op{name: "Fence", received: time.Now(), done: make(chan error, 1)}
	o.decide = func(a *activeState) (decision, error) {
		b, ok := a.pending.Broker(s.broker)
		if !ok || b.Epoch != s.epoch || b.InControlledShutdown || !a.sessions.confirmCrash(s, c.queuedHeartbeat(s.incarnation)) {
			return decision{}, nil
		}
		if c.backlogs[s.broker].NeedsLeader() {
			// A firewall can imitate an exit. The broker's silence moves its other partitions a moment later.
			return decision{}, nil
		}
		records, more := decide.Fence(a.pending, s.broker, decide.ProcessGone, c.cfg.Env, &leaving)
		c.fenced(&c.fencedBy.evidence, s.broker, records, more).Dur("after", time.Since(s.since)).Msg("fenced: its process is gone")
		return decision{records: records, more: more}, nil
	}
	c.submit(o)
}
