package restore

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFailedBrokerIsNotCalledMisconfigured(t *testing.T) {
	for want, missing := range map[string][]string{"reports no bucket": nil, "no report (connection refused)": {"connection refused"}} {
		v := view{brokers: []kmsg.MetadataResponseBroker{{NodeID: 1}}, missing: missing}
		if err := v.checkBrokers(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
