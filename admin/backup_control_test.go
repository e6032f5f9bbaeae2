package admin

import "testing"

func TestPointThatWasUnderWayDoesNotEndTheWait(t *testing.T) {
	var watch pointWatch
	for _, step := range []struct {
		newestMs, atomicMs int64
		covers             bool
	}{{100, 100, false}, {100, 100, false}, {200, 200, false}, {300, 200, false}, {400, 400, true}} {
		if got := watch.covers(step.newestMs, step.atomicMs, 50); got != step.covers {
			t.Errorf("%+v: got %v", step, got)
		}
	}
}
