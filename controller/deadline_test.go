package controller

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// The deadline applies to the decision. A change that was decided in time succeeds even if it is
// committed late.
func TestLateCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, testConfig())
		defer w.stop()
		w.join(1, 'a')
		w.log.Hold()
		inFlight := w.c.CreateTopics(creation(1, "a"), "", time.Now().Add(time.Second))
		time.AfterFunc(5*time.Second, w.log.Release)
		done, err := inFlight.Wait(t.Context())
		if err != nil || done.Response.Topics[0].ErrorCode != 0 {
			t.Errorf("%+v, %v", done, err)
		}
	})
}

// A broker with a million partitions leaves them in more rounds than fit into a request's timeout.
func TestChangeOfManyRoundsIsAwaitedWhileItAdvances(t *testing.T) {
	for stallsAt, want := range map[int]error{0: nil, 15: protocol.ErrRequestTimedOut} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, testConfig())
			defer w.stop()
			rounds := 0
			p := newPending(nil, "Slow", "", time.Now().Add(10*time.Second), func(*activeState, *struct{}) (decision, error) {
				time.Sleep(4 * time.Second)
				rounds++
				if rounds == stallsAt {
					w.log.Hold()
				}
				return decision{records: []record.Record{&record.NoOp{}}, more: rounds < 30}, nil
			})
			w.c.submit(p.op)
			if _, err := p.Wait(t.Context()); !errors.Is(err, want) {
				t.Errorf("with a stall in round %d: got %v, want %v", stallsAt, err, want)
			}
		})
	}
}
