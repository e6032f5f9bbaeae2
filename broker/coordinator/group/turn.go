package group

import (
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

// turn is the handling of one event, up to the next append.
type turn struct {
	*Machine
	now time.Time
	out coordinator.Outcome
	// appended run once the records have been replayed. The turn must end with step or then.
	appended []func(*turn)
}

// Errors after which a client retries.
var (
	errMemoryLimit = protocol.Errorf(protocol.ErrCoordinatorNotAvailable, "The broker has reached its memory limit for groups.")
	errOvertaken   = protocol.Errorf(protocol.ErrCoordinatorLoadInProgress, "The member changed while the assignment was computed.")
)

func (t *turn) reply(to coordinator.Token, answer any) {
	t.out.Replies = append(t.out.Replies, coordinator.Reply{To: to, Answer: answer})
}

// report replies without waiting for the commit, so that monitoring works while the partition
// is not writable.
func (t *turn) report(to coordinator.Token, answer any) {
	t.out.Replies = append(t.out.Replies, coordinator.Reply{To: to, Answer: answer, Immediate: true})
}

func (t *turn) refuse(to coordinator.Token, err error) {
	t.out.Replies = append(t.out.Replies, coordinator.Reply{To: to, Err: err})
}

func (t *turn) timer(key string, after time.Duration, event any) {
	t.out.Timers = append(t.out.Timers, coordinator.Timer{Key: key, After: after, Event: event})
}

func (t *turn) cancel(key string) { t.timer(key, 0, nil) }

// write appends a group as it is now, with the given assignments. The machine
// has the state already.
func (t *turn) write(g *group, assignment func(*member) []byte) {
	t.out.Applied = true
	t.out.Records = append(t.out.Records, groupRecord(g, assignment))
}

// add appends records that take effect by replay.
func (t *turn) add(records ...coordinator.Record) { t.out.Records = append(t.out.Records, records...) }

func (t *turn) afterAppend(do func(*turn)) { t.appended = append(t.appended, do) }

// fail refuses a call and discards the records that were added for it. Modern groups change
// only by replay, so nothing else needs to be undone.
func (t *turn) fail(to coordinator.Token, err error) {
	t.out.Records, t.appended = nil, nil
	t.refuse(to, err)
}

// then continues in a new turn once the append has succeeded or failed.
func (t *turn) then(do func(t *turn, err error)) {
	t.out.Then = func(err error) coordinator.Outcome {
		next := &turn{Machine: t.Machine, now: t.now}
		if err == nil {
			next.run(t.appended)
		}
		do(next, err)
		next.maybeRetired()
		return next.out
	}
}

// step continues once the records so far have been replayed. If the append fails, the call gets
// the error instead.
func (t *turn) step(to coordinator.Token, next func(*turn)) {
	if len(t.out.Records) == 0 {
		t.run(t.appended)
		t.appended = nil
		next(t)
		return
	}
	t.then(func(t *turn, err error) {
		if err != nil {
			t.refuse(to, err)
			return
		}
		next(t)
	})
}

func (t *turn) run(actions []func(*turn)) {
	for _, do := range actions {
		do(t)
	}
}
