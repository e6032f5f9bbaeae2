package admin

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

func TestLimitOfAWaitIncludesItsChecks(t *testing.T) {
	for _, c := range []struct {
		limit, check time.Duration
		want         string
	}{
		{0, time.Minute, "check 1, <nil>, after 1m0s"},
		{2 * time.Second, time.Minute, "check 0, the first check has not finished within the wait of 2s, after 2s"},
		{time.Minute, 25 * time.Second, "check 2, <nil>, after 1m0s"},
		{time.Hour, time.Second, fmt.Sprint("check 3, <nil>, after ", 3*time.Second+2*progressInterval)},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, checks := time.Now(), 0
			last, err := awaitWithin(t.Context(), new(Client), c.limit, func(ctx context.Context) (int, error) {
				checks++
				wait.Sleep(ctx, c.check)
				return checks, nil // Like health, the check reports an interruption as a result.
			}, func(check int, _ error) bool { return check == 3 })
			if got := fmt.Sprintf("check %d, %v, after %v", last, err, time.Since(began)); got != c.want {
				t.Errorf("limit %v, checks of %v: got %q, want %q", c.limit, c.check, got, c.want)
			}
		})
	}
}
