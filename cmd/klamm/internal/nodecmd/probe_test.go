package nodecmd

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/cmd/internal/metricsport"
)

func TestProbeWaitsWhileRecoveryAdvances(t *testing.T) {
	for _, c := range []struct {
		reason               string
		stallsAt, wantProbes int
	}{{metricsport.LoadingLogs, 100, 100}, {metricsport.LoadingLogs, 30, 40}, {"no quorum", 100, 1}} {
		synctest.Test(t, func(t *testing.T) {
			probes := 0
			probeFlags{recoveryWait: 10 * probePause}.repeat(t.Context(), func(context.Context) probeResult {
				probes++
				return probeResult{OK: probes == 100, Status: fmt.Sprint("not ready: ", c.reason, min(probes, c.stallsAt))}
			})
			if probes != c.wantProbes {
				t.Errorf("%+v: %d probes", c, probes)
			}
		})
	}
}

func TestWaitEndsAProbeInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, status := time.Now(), "not ready: no quorum"
		result := probeFlags{wait: time.Second}.repeat(t.Context(), func(ctx context.Context) probeResult {
			if time.Since(began) > 0 {
				<-ctx.Done()
				return probeResult{Status: ctx.Err().Error()}
			}
			return probeResult{Status: status}
		})
		if result.Status != status || time.Since(began) != time.Second {
			t.Errorf("got %q after %v, want %q after 1s", result.Status, time.Since(began), status)
		}
	})
}
