package cli

import (
	"testing"
	"time"
)

func TestLoginShortensAWaitButLeavesTimeForOneCheck(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct{ limit, login, want time.Duration }{
		{0, time.Minute, 0},
		{2000 * ms, 40 * ms, 2000 * ms},
		{10_000 * ms, 4200 * ms, 6000 * ms},
		{2000 * ms, 2001 * ms, 1000 * ms},
		{100 * ms, 99 * ms, 100 * ms},
	} {
		if got := remainingWait(test.limit, test.login); got != test.want {
			t.Errorf("a login of %v leaves %v of %v, want %v", test.login, got, test.limit, test.want)
		}
	}
}
