package nodecmd

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/klamm/klamm/cmd/internal/metricsport"
)

func TestProbeWaitsWhileRecoveryAdvances(t *testing.T) {
	for _, c := range []struct {
		reason               string
		stallsAt, wantProbes int
	}{{metricsport.LoadingLogs, 100, 100}, {metricsport.LoadingLogs, 30, 40}, {"no quorum", 100, 1}} {
		synctest.Test(t, func(t *testing.T) {
			probes := 0
			probeFlags{recoveryWait: 10 * probePause}.repeat(t.Context(), func() probeResult {
				probes++
				return probeResult{OK: probes == 100, Status: fmt.Sprint("not ready: ", c.reason, min(probes, c.stallsAt))}
			})
			if probes != c.wantProbes {
				t.Errorf("%+v: %d probes", c, probes)
			}
		})
	}
}
