package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestClockFollowsARunningProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c.Run(ctx)
		time.Sleep(time.Hour)
		if got := c.Now(); !got.Equal(time.Now()) {
			t.Errorf("the clock is %v behind", time.Since(got))
		}
	})
}

// After a pause, a timeout may be checked before Run has had its tick.
func TestClockStandsStillInAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		c.setSeen(time.Now())
		before := c.Now()
		time.Sleep(12 * time.Second)
		if passed := c.Now().Sub(before); passed != clockTick {
			t.Errorf("%v passed on the clock, want %v", passed, clockTick)
		}
		if got, want := c.Paused(), 12*time.Second-clockTick; got != want {
			t.Errorf("paused for %v, want %v", got, want)
		}
	})
}
