package txnstate

import (
	"slices"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/protocol"
)

func (e Add) id() string { return e.TransactionalID }

func (e Add) apply(t *turn, to coordinator.Token) {
	if t.ready(to, e) {
		t.refuse(to, t.add(e))
	}
}

func (t *turn) add(e Add) error {
	x := t.x
	if err := x.check(e.Producer); err != nil {
		return err
	}
	begins := x.state != Ongoing
	x.partitions = SortedSet(slices.Concat(x.partitions, e.Partitions))
	if !begins && len(x.partitions) == len(t.x.partitions) {
		return nil
	}
	x.state, x.version, x.ownEpoch = Ongoing, 0, e.EpochBump
	if !t.mayGrow(t.id, &x) {
		return protocol.ErrCoordinatorNotAvailable
	}
	if e.EpochBump {
		x.version = EpochBumpVersion
	}
	if begins {
		x.startMs, x.beganAt = t.now.UnixMilli(), t.cfg.Image().Offset()
		t.done.Timers = append(t.done.Timers, x.timeoutTimer(t.id, t.now))
	}
	t.out.Mandatory = false // max.message.bytes limits the partitions of a transaction
	t.write(x)
	return nil
}

// timeoutTimer never waits longer than the timeout, whatever the clock of the broker that
// began the transaction said.
func (x *transaction) timeoutTimer(id string, now time.Time) coordinator.Timer {
	elapsed := max(0, now.Sub(time.UnixMilli(x.startMs)))
	left := saturate.Millis(x.timeoutMs) - elapsed
	if x.retired {
		left = 0
	}
	return coordinator.Timer{Key: transactionKey(id), After: max(0, left), Event: timedOut{id}}
}

func (e Verify) id() string { return e.TransactionalID }

func (e Verify) apply(t *turn, to coordinator.Token) {
	if !t.ready(to, e) {
		return
	}
	if err := t.x.check(e.Producer); err != nil {
		t.refuse(to, err)
		return
	}
	included := make([]bool, len(e.Partitions))
	for i, tp := range e.Partitions {
		included[i] = t.x.includes(tp)
	}
	t.reply(to, included)
}
