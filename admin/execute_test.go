package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol"
)

func TestUncordonedBrokerIsEmptiedOnlyIfTheBalancerIsKnownToLeaveItEmpty(t *testing.T) {
	for _, c := range []struct {
		name    string
		status  *BalancerStatus
		err     error
		refusal string
	}{
		{name: "no balancer", err: fmt.Errorf("broker 1: %w", errNoBalancer)},
		{name: "off", status: &BalancerStatus{Mode: "off"}},
		{name: "paused", status: &BalancerStatus{Mode: "full", PausedUntilMs: 1}},
		{name: "full", status: &BalancerStatus{Mode: "full"}, refusal: "klamm cluster balancer pause"},
		{name: "no status", err: protocol.ErrNotCoordinator, refusal: "klamm cluster balancer status"},
	} {
		err := checkNotRefilled(c.status, c.err)
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: got %v, want a refusal with %q", c.name, err, c.refusal)
		}
	}
}
