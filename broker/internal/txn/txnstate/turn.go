package txnstate

import (
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

// retryInterval is the pause before the coordinator repeats a change of its own that it could
// not append.
const retryInterval = 250 * time.Millisecond

// turn is the handling of one event for one transactional ID. It works on a copy of the state,
// which replaces the original once the records are appended.
type turn struct {
	*Machine
	now    time.Time
	id     string
	x      transaction
	exists bool

	out coordinator.Outcome
	// done holds the replies, timers and markers that depend on the append.
	done coordinator.Outcome
	// retry is handled again later if the append fails.
	retry transition
}

func (m *Machine) begin(now time.Time, id string) *turn {
	t := &turn{Machine: m, now: now, id: id, out: coordinator.Outcome{Mandatory: true}}
	if x := m.transactions[id]; x != nil {
		t.x, t.exists = *x, true
	}
	return t
}

// write moves the ID to the state next.
func (t *turn) write(next transaction) {
	next.previousID, next.updateMs = t.x.producer.ID, t.now.UnixMilli()
	next.unissued = false
	if next.state != Empty {
		next.attempt = 0
	}
	t.x, t.exists = next, true
	t.out.Records = append(t.out.Records, next.record(t.id, t.cfg.Level()))
}

func (t *turn) finish() coordinator.Outcome {
	if len(t.out.Records) == 0 {
		return t.out.And(t.done)
	}
	t.out.Applied, t.out.Then = true, t.appended
	return t.out
}

func (t *turn) appended(err error) coordinator.Outcome {
	if err == nil {
		t.put(t.id, t.x)
		delete(t.completing, t.id)
		return t.done
	}
	var failed coordinator.Outcome
	for _, r := range t.done.Replies {
		failed.Replies = append(failed.Replies, coordinator.Reply{To: r.To, Err: err})
	}
	if t.retry != nil {
		failed.Timers = append(failed.Timers, coordinator.Timer{Key: transactionKey(t.id), After: retryInterval, Event: t.retry})
	}
	return failed
}

func (t *turn) reply(to coordinator.Token, answer any) {
	t.done.Replies = append(t.done.Replies, coordinator.Reply{To: to, Answer: answer})
}

func (t *turn) refuse(to coordinator.Token, err error) {
	t.done.Replies = append(t.done.Replies, coordinator.Reply{To: to, Err: err})
}

// ready reports whether a client's request can be decided now. Otherwise it has refused the
// request, or queued it until the ID's transaction is complete.
func (t *turn) ready(to coordinator.Token, event transition) bool {
	_, creates := event.(Init)
	switch {
	case t.undecodable[t.id]:
		t.refuse(to, errUndecodable)
	case (!t.exists || t.x.retired) && !creates:
		t.refuse(to, protocol.ErrInvalidProducerIDMapping)
	case t.x.state.prepared():
		if t.waiting[t.id] = append(t.waiting[t.id], request{to, event}); len(t.waiting[t.id]) == 1 {
			t.out.Timers = append(t.out.Timers, coordinator.Timer{Key: waitKey(t.id), After: t.cfg.CompletionWait, Event: waitExpired{t.id}})
		}
	default:
		return true
	}
	return false
}

// takeWaiting removes and returns the requests that wait for the transaction to complete.
func (t *turn) takeWaiting() []request {
	requests := t.waiting[t.id]
	if len(requests) > 0 {
		delete(t.waiting, t.id)
		t.out.Timers = append(t.out.Timers, coordinator.Timer{Key: waitKey(t.id)})
	}
	return requests
}

func (e waitExpired) id() string { return e.transactionalID }

func (waitExpired) apply(t *turn, _ coordinator.Token) {
	for _, r := range t.takeWaiting() {
		t.refuse(r.to, protocol.ErrConcurrentTransactions)
	}
}

// transactionKey names the timer of a transaction's timeout, or of a retry.
func transactionKey(id string) string { return "transaction " + id }
func waitKey(id string) string        { return "wait " + id }
