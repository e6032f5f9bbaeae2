//go:build integration

package replication

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/rawconn"
)

// withholdMetadata returns the address of a proxy before a controller. From a broker's registration
// on, it drops the responses of all other connections, so that the broker cannot catch up, until release.
func withholdMetadata(t *testing.T, controller string) (address string, release func()) {
	var registering atomic.Pointer[net.Conn]
	var released atomic.Bool
	address = "localhost:" + harness.FreePort(t)
	rawconn.Relay{
		OnRequest: func(client net.Conn, request []byte) []byte {
			if rawconn.KeyOf(request) == kmsg.BrokerRegistration {
				registering.Store(&client)
			}
			return request
		},
		OnResponse: func(client net.Conn, _, response []byte) []byte {
			if only := registering.Load(); only == nil || *only == client || released.Load() {
				return response
			}
			return nil
		},
	}.Start(t, address, controller)
	return address, func() { released.Store(true) }
}

// A broker that is stopped just after its registration has not touched its logs, so it stays eligible.
func TestStopJustAfterTheRegistrationKeepsEligibility(t *testing.T) {
	t.Parallel()
	harness.NotInProduction(t, "a proxy before the controller")
	c := harness.StartSplit(t, []harness.Kind{harness.Klamm}, []harness.Kind{harness.Klamm, harness.Klamm}, "min.insync.replicas=2")
	w := harness.NewWorld(t, c)
	w.CreateOn("t", []int32{1, 2})
	w.Produce("t", "kept")
	follower := w.Node(2)
	follower.Stop()
	w.Node(1).Stop()

	// The controller tells brokers its address, so it must name the proxy too.
	controller := c.Controllers[0]
	proxy, release := withholdMetadata(t, controller.Controller)
	controller.Stop()
	controller.Configure("controller.quorum.voters=101@" + proxy)
	follower.Configure("controller.quorum.voters=101@" + proxy)
	controller.Restart()
	const registered = `"registered"`
	before := strings.Count(follower.Log(), registered)
	follower.Launch()
	w.Await("the registration", func() bool { return strings.Count(follower.Log(), registered) > before })
	follower.Stop()

	release()
	follower.Restart()
	// The batch that unfences an eligible replica also elects it.
	w.Client = w.NewClient()
	if p := w.Partitions("t")[0]; p.Leader != 2 {
		t.Errorf("the leader is %d, want 2", p.Leader)
	}
}
