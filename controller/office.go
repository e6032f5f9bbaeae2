package controller

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// activeState is the controller's state while it is active. It belongs to Run's goroutine.
type office struct {
	c     *Controller
	epoch protocol.ControllerEpoch

	// base is the committed image. pending is base plus the decisions of the current round.
	base, pending *metadata.Image
	sessions      *sessions
	began         time.Time // when the controller became active and granted all sessions
	lastAppend    time.Time
	chores        []*chore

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
func newOffice(ctx context.Context, c *Controller, leadership raftlog.Leadership) (*office, error) {
	o := &office{c: c, epoch: leadership.Epoch, results: make(chan outcome, 1)}
	o.ctx, o.cancel = context.WithCancel(ctx)
	settled := leadership.Offset
	if c.lastEpoch == leadership.Epoch {
		var err error
		if settled, err = o.write(&record.NoOp{}); err != nil {
			o.cancel()
			return nil, err
		}
	}
	c.lastEpoch = leadership.Epoch
	// If the image has not reached that offset, an earlier controller left a transaction open that
	// will never end.
	if c.images.Image().Offset() < settled {
		reason := "Controller failover"
		if _, err := o.write(&record.AbortTransaction{Reason: &reason}); err != nil {
			o.cancel()
			return nil, err
		}
	}
	o.base = c.images.Image()
	o.pending = o.base
	o.began = time.Now()
	o.lastAppend, o.chores = o.began, c.chores(o.began)
	o.sessions = newSessions(c.cfg.SessionTimeout, c.cfg.Env.NodeID, o.base, o.began)
	o.background.Go(func() { o.sessions.clock.Run(o.ctx) })
	return o, nil
}

// write appends one record outside of any round and waits for it.
func (o *office) write(rec record.Record) (int64, error) {
	p := proposal{level: o.c.images.Image().Level(), records: []record.Record{rec}}
	offset, err := o.c.log.Propose(o.ctx, o.epoch, p.encode(o.epoch, time.Now()))
	if err == nil && offset == raftlog.Skipped {
		err = protocol.ErrNotController
	}
	return offset, err
}

// end waits for the proposal in flight, and fails the ops of the round. The next controller's image
// shows whether the batch was committed.
func (o *office) end() {
	o.cancel()
	o.background.Wait()
	if o.inFlight != nil {
		<-o.results
	}
	if o.round != nil {
		for _, p := range o.round.batches {
			for _, op := range p.ops {
				op.finish(protocol.ErrNotController)
			}
		}
	}
}

// activation returns the first ops of a newly active controller.
func (o *office) activation() []*op {
	var ops []*op
	if _, ok := o.base.Feature(feature.MetadataVersion); !ok {
		ops = append(ops, o.ownOp("Bootstrap records", func() []record.Record {
			return decide.Bootstrap(o.c.cfg.Bootstrap, o.c.cfg.Env)
		}))
	}
	return append(ops, o.registration()...)
}

// registration returns the op that registers this controller, if needed.
func (o *office) registration() []*op {
	reg := o.c.cfg.Registration
	if reg == nil {
		return nil
	}
	return []*op{o.ownOp("ControllerRegistration", func() []record.Record {
		known, ok := o.pending.Controller(protocol.NodeID(reg.ControllerID))
		if ok && known.IncarnationID == reg.IncarnationID || !o.pending.Level().HasControllerRegistration() {
			return nil
		}
		records, err := decide.RegisterController(o.pending, reg)
		if err != nil {
			panic(fmt.Sprintf("controller: own registration is refused: %v", err))
		}
		return records
	})}
}

// ownOp returns an op that has no waiter.
func (o *office) ownOp(name string, records func() []record.Record) *op {
	return &op{
		name: name, received: time.Now(), done: make(chan error, 1),
		decide: func(*office) (decision, error) { return decision{records: records()}, nil },
	}
}

// advance decides a round if none is in progress, and proposes its next batch.
func (o *office) advance() {
	if o.inFlight != nil {
		return
	}
	if o.round == nil {
		o.decideRound()
	}
	if o.round == nil {
		return
	}
	o.inFlight = o.round.batches[0]
	now := time.Now()
	o.lastAppend = now
	data := o.inFlight.encode(o.epoch, now)
	go func() {
		offset, err := o.c.log.Propose(o.ctx, o.epoch, data)
		o.results <- outcome{offset, err}
	}()
}

// decideRound decides queued ops until the queue is empty or a batch is full. It leaves no round if
// there is nothing to write.
func (o *office) decideRound() {
	r := &round{next: o.base.Offset() + 1}
	delta := metadata.NewDelta(o.base)
	for !r.full() {
		op := o.c.next()
		if op == nil {
			break
		}
		began := time.Now()
		o.decideOp(r, delta, op)
		if took, limit := time.Since(began), o.c.cfg.SlowEventThreshold; limit > 0 && took >= limit {
			o.c.logger.Warn().Str("event", op.name).Int64("took_ms", took.Milliseconds()).Msg("slow controller event")
		}
	}
	if !r.empty() {
		o.round = r
	}
}

func (o *office) decideOp(r *round, delta *metadata.Delta, op *op) {
	now := time.Now()
	d, err := o.ask(op, now)
	var sizes []int
	var total int
	level := o.pending.Level()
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
	if op.failed = err; err != nil || len(d.records) == 0 && len(d.control) == 0 {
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
		r.unanswered()
		r.over = true
		o.c.again(op)
	}
	for _, rec := range d.records {
		if err := delta.Replay(rec); err != nil {
			// Never append a record that no node could replay.
			panic(fmt.Sprintf("controller: %s decided a record that does not fit the image at %d: %v", op.name, o.pending.Offset(), err))
		}
	}
	if len(d.control) > 0 {
		r.addControl(op, d.control, len(d.records) > 0)
	}
	o.pending = delta.Apply(r.next-1, o.epoch, now.UnixMilli())
	if d.then != nil {
		d.then(first, r.next-1)
	}
}

// runDecision runs the op's decision, unless its deadline passed before the decision began.
func (o *office) ask(op *op, now time.Time) (decision, error) {
	if op.deadline.IsZero() || now.Before(op.deadline) || op.begun.Load() {
		op.begun.Store(true)
		return op.decide(o)
	}
	if op.tooLate != nil {
		op.tooLate(o)
	}
	return decision{}, protocol.ErrRequestTimedOut
}

// settle handles the outcome of the batch in flight.
func (o *office) settle(result outcome) error {
	p := o.inFlight
	o.inFlight = nil
	switch {
	case result.err != nil:
		return fmt.Errorf("propose %d records at %d: %w", len(p.records), p.first, result.err)
	case result.offset == raftlog.Skipped:
		return fmt.Errorf("propose %d records at %d: another epoch began", len(p.records), p.first)
	case result.offset != p.first:
		panic(fmt.Sprintf("controller: a batch decided for offset %d is at %d", p.first, result.offset))
	}
	o.round.batches = o.round.batches[1:]
	done := o.round.empty()
	if done {
		o.round = nil
		before := o.base.Level()
		o.base = o.c.images.Image()
		if o.base.Offset() != o.pending.Offset() {
			panic(fmt.Sprintf("controller: the image is at %d after the batch up to %d", o.base.Offset(), o.pending.Offset()))
		}
		o.pending = o.base
		if o.base.Level() > before {
			// The new metadata.version may support controller registrations.
			o.c.submitOwn(o.registration())
		}
	}
	for _, op := range p.ops {
		op.finish(op.failed)
	}
	return nil
}

// nextDue returns the time at which due must be called next.
func (o *office) nextDue() time.Time {
	next := o.sessions.nextExpiry(o.pending)
	if idle := o.c.cfg.MaxIdle; idle > 0 && o.round == nil {
		if at := o.lastAppend.Add(idle); at.Before(next) {
			next = at
		}
	}
	for _, chore := range o.chores {
		if !chore.queued && chore.next.Before(next) {
			next = chore.next
		}
	}
	return next
}

// due returns the ops that are due: fencing brokers whose sessions expired, periodic tasks, and a
// NoOpRecord for an idle log.
func (o *office) due(now time.Time) []*op {
	var ops []*op
	for _, id := range o.sessions.expired(o.pending, now) {
		fence := o.ownOp("Fence", nil)
		var leaving decide.Leaving
		fence.decide = func(*office) (decision, error) { return o.fence(id, &leaving), nil }
		ops = append(ops, fence)
	}
	for _, chore := range o.chores {
		if !chore.queued && !now.Before(chore.next) {
			chore.queued = true
			ops = append(ops, o.ownOp(chore.name, func() []record.Record { return o.do(chore) }))
		}
	}
	if idle := o.c.cfg.MaxIdle; idle > 0 && o.round == nil && now.Sub(o.lastAppend) >= idle && len(ops) == 0 {
		ops = append(ops, o.ownOp("NoOp", func() []record.Record { return []record.Record{&record.NoOp{}} }))
	}
	return ops
}

// fence fences a broker unless a heartbeat has arrived meanwhile. During a slow commit, its
// heartbeats wait in the queue, possibly behind this op.
func (o *office) fence(id protocol.NodeID, leaving *decide.Leaving) decision {
	b, ok := o.pending.Broker(id)
	if !ok || !o.sessions.confirmExpiry(id, o.c.heardInQueue(life{id, b.Epoch}), time.Now()) {
		return decision{}
	}
	records, more := decide.Fence(o.pending, id, decide.SessionExpired, o.c.cfg.Env, leaving)
	o.sessions.of[id].expiring = more
	o.c.fenced(&o.c.fencedBy.timeout, id, records, more).Msg("fenced: session timed out")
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
	o.decide = func(o *office) (decision, error) {
		b, ok := o.pending.Broker(s.broker)
		if !ok || b.Epoch != s.epoch || b.InControlledShutdown || !o.sessions.confirmEnd(s, c.heardInQueue(s.life)) {
			return decision{}, nil
		}
		records, more := decide.Fence(o.pending, s.broker, decide.ProcessGone, c.cfg.Env, &leaving)
		c.fenced(&c.fencedBy.evidence, s.broker, records, more).Dur("after", time.Since(s.since)).Msg("fenced: its process is gone")
		return decision{records: records, more: more}, nil
	}
	c.submit(o)
}
