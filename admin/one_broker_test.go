package admin_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/protocol"
)

// The test uses franz-go itself, because package ask recognizes its errors by their texts.
func TestErrorsOfFranzGoAreReworded(t *testing.T) {
	n := startNode(t, nil)
	_, err := ask.Within(time.Minute, n.client.Broker(99)).Request(t.Context(), kmsg.NewPtrMetadataRequest())
	if err == nil || !strings.Contains(err.Error(), "no longer lists it") {
		t.Errorf("the error for an unknown broker is %v", err)
	}
	_, err = ask.Within(time.Minute, n.client.DiscoveredBrokers()[0]).Request(t.Context(), kmsg.NewPtrLeaderAndISRRequest())
	if !errors.Is(err, protocol.ErrUnsupportedVersion) {
		t.Errorf("the error for a request that the broker does not serve is %v, want UNSUPPORTED_VERSION", err)
	}
}
