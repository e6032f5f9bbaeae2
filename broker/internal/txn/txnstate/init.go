package txnstate

import (
	"math"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

func (e Init) id() string { return e.TransactionalID }

func (e Init) apply(t *turn, to coordinator.Token) {
	if !t.ready(to, e) {
		return
	}
	if err := t.init(e); err != nil {
		t.refuse(to, err)
		return
	}
	t.reply(to, t.x.producer)
}

func (t *turn) init(e Init) error {
	if !t.exists {
		return t.create(e)
	}
	if t.x.retired {
		return t.replaceProducer(e)
	}
	x, resumes := t.x, e.Expected != NoProducer
	rotated := e.Expected.ID == x.previousID && e.Expected.Epoch >= lastClientEpoch
	if resumes && e.Expected.ID != x.producer.ID && !rotated {
		return protocol.ErrProducerFenced
	}
	if x.state == Ongoing {
		// The client retries when the abort is complete, and then gets an epoch of its own.
		if err := t.fence(); err != nil {
			return err
		}
		return protocol.ErrConcurrentTransactions
	}
	x.attempt = e.Attempt
	switch {
	case !resumes && x.unissued:
		x.lastEpoch = -1
	case !resumes || e.Expected.Epoch == x.producer.Epoch:
		x.lastEpoch = e.Expected.Epoch
		if !x.exhausted() {
			x.producer.Epoch++
		} else if id, ok := t.cfg.NextProducerID(); ok {
			x.producer = Producer{ID: id}
		} else {
			return ErrNoProducerID
		}
	case e.Expected.Epoch == x.lastEpoch && x.producer.Epoch < math.MaxInt16:
		x.attempt = 0 // a retry gets the epoch that the first request may have got
		if rotated {
			t.x.producer.ID = x.previousID // the record keeps the previous ID for further retries
		}
	default:
		return protocol.ErrProducerFenced
	}
	x.state, x.timeoutMs, x.startMs, x.ownEpoch = Empty, e.TimeoutMs, -1, false
	t.write(x)
	return nil
}

func (t *turn) create(e Init) error {
	x := transaction{nextID: -1, startMs: -1, timeoutMs: e.TimeoutMs, lastEpoch: -1, attempt: e.Attempt}
	if !t.mayGrow(t.id, &x) {
		return protocol.ErrCoordinatorNotAvailable
	}
	id, ok := t.cfg.NextProducerID()
	if !ok {
		return ErrNoProducerID
	}
	x.producer = Producer{ID: id}
	t.x.producer = x.producer // as in Kafka, the first record is its own predecessor
	t.write(x)
	return nil
}
