package txnstate

import (
	"math"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

func (e End) id() string { return e.TransactionalID }

func (e End) apply(t *turn, to coordinator.Token) {
	if !t.ready(to, e) {
		return
	}
	if e.Commit && t.x.state == Ongoing && e.Producer == t.x.producer {
		if err := t.checkCommit(); err != nil {
			t.refuse(to, err)
			return
		}
	}
	end := t.end
	if e.EpochBump {
		end = t.endWithEpochBump
	}
	switch err := end(e); {
	case err != nil:
		t.refuse(to, err)
	case t.x.nextID >= 0:
		t.reply(to, Producer{ID: t.x.nextID})
	default:
		t.reply(to, t.x.producer)
	}
}

// end ends a transaction that shares its epoch with others.
func (t *turn) end(e End) error {
	if err := t.x.check(e.Producer); err != nil {
		return err
	}
	if t.x.state != Ongoing {
		return t.x.repeats(e.Commit)
	}
	x := t.x
	x.version, x.lastEpoch, x.ownEpoch, x.abortedByClient = 0, -1, false, true
	t.prepare(x, e.Commit)
	return nil
}

// repeats returns an error unless the last transaction has ended in that way.
func (x *transaction) repeats(commit bool) error {
	if (commit && x.state == CompleteCommit) || (!commit && x.state == CompleteAbort) {
		return nil
	}
	return protocol.ErrInvalidTxnState
}

// endWithEpochBump ends a transaction and its epoch (KIP-890). A request with the previous
// epoch is a retry.
func (t *turn) endWithEpochBump(e End) error {
	x := t.x
	bumped := e.Producer.ID == x.producer.ID && int(e.Producer.Epoch)+1 == int(x.producer.Epoch)
	rotated := e.Producer == Producer{x.previousID, lastClientEpoch} && x.producer.Epoch == 0
	switch retry := bumped || rotated; {
	case !retry:
	case x.state == Empty, x.state == Ongoing, e.Commit && x.state == CompleteAbort && !x.abortedByClient:
		return protocol.ErrProducerFenced
	default:
		return x.repeats(e.Commit)
	}
	if err := x.check(e.Producer); err != nil {
		return err
	}
	switch {
	case x.state == Ongoing:
		x.ownEpoch = x.ownEpoch || e.Commit
	case e.Commit:
		return protocol.ErrInvalidTxnState
	default:
		// The client cannot know whether a partition was added, so it may abort nothing.
		x.startMs, x.ownEpoch = t.now.UnixMilli(), false
	}
	x.abortedByClient = true
	return t.prepareWithEpochBump(x, e.Commit)
}

func (t *turn) prepareWithEpochBump(x transaction, commit bool) error {
	if x.exhausted() {
		var ok bool
		if x.nextID, ok = t.cfg.NextProducerID(); !ok {
			return ErrNoProducerID
		}
	}
	x.version, x.lastEpoch = EpochBumpVersion, x.producer.Epoch
	x.bumpEpoch()
	t.prepare(x, commit)
	return nil
}

func (x *transaction) bumpEpoch() {
	if x.producer.Epoch < math.MaxInt16 {
		x.producer.Epoch++
	}
}

// fence aborts the ongoing transaction in a new epoch, which its producer does not have.
func (t *turn) fence() error {
	x := t.x
	x.abortedByClient = false
	if t.cfg.Level() >= EpochBumpVersion {
		return t.prepareWithEpochBump(x, false)
	}
	x.version, x.lastEpoch, x.ownEpoch = 0, -1, false
	x.bumpEpoch()
	t.prepare(x, false)
	return nil
}

// prepare writes the decision. The markers follow once it is committed.
func (t *turn) prepare(x transaction, commit bool) {
	x.state = PrepareAbort
	if commit {
		x.state = PrepareCommit
	}
	t.write(x)
	t.done.Timers = append(t.done.Timers, coordinator.Timer{Key: transactionKey(t.id)})
	t.done.AfterCommit = t.writeMarkers(x.markers(t.id))
}

func (x *transaction) markers(id string) Markers {
	return Markers{TransactionalID: id, Producer: x.producer, Commit: x.state == PrepareCommit, Version: x.version, Partitions: x.partitions}
}

func (e timedOut) id() string { return e.transactionalID }

func (e timedOut) apply(t *turn, _ coordinator.Token) {
	if t.x.state != Ongoing {
		return
	}
	t.retry = e
	if err := t.fence(); err != nil {
		t.out.Timers = append(t.out.Timers, coordinator.Timer{Key: transactionKey(t.id), After: retryInterval, Event: e})
		return
	}
	message := "aborting a transaction that has timed out"
	if t.x.retired {
		message = "aborting a transaction from before an unclean election of its coordinator"
	}
	t.log.Info().Str("transactional_id", t.id).Int64("producer_id", t.x.producer.ID).Int32("timeout_ms", t.x.timeoutMs).Msg(message)
}

func (e MarkersWritten) id() string { return e.TransactionalID }

// apply completes the transaction. The records of the requests that waited for that join its
// batch, so the next transaction begins in the same round of replication.
func (e MarkersWritten) apply(t *turn, _ coordinator.Token) {
	x := t.x
	if !x.state.prepared() {
		return
	}
	x.state = CompleteAbort
	if t.x.state == PrepareCommit {
		x.state = CompleteCommit
	}
	if x.nextID >= 0 {
		x.producer = Producer{ID: x.nextID}
	}
	x.nextID, x.partitions = -1, nil
	t.retry, t.completing[t.id] = e, struct{}{}
	t.write(x)
	for _, r := range t.takeWaiting() {
		r.event.apply(t, r.to)
	}
}
