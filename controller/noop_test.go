package controller

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

func TestNoOpsAreDueAtSharedTicksWithinMaxIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxIdle = 500 * time.Millisecond
		a := &activeState{c: &Controller{cfg: Config{MaxIdle: maxIdle}}}
		for _, late := range []time.Duration{time.Millisecond, 130 * time.Millisecond, 260 * time.Millisecond} {
			time.Sleep(late) // the append falls between two ticks of the fake clock
			a.noteAppend(time.Now())
			idle := time.Until(a.noOpDue)
			if idle <= maxIdle/2 || idle > maxIdle {
				t.Errorf("the record is due after %v, want over half of %v and no more than that", idle, maxIdle)
			}
			time.Sleep(idle) // on the fake clock
			if next := wait.UntilTick(maxIdle / 2); next != maxIdle/2 {
				t.Errorf("the record is due %v before a tick", next)
			}
		}
	})
}
