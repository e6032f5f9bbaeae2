//go:build integration

package replication

import (
	"context"
	"encoding/binary"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// relayChunks copies from one connection to another what pass accepts, and then closes both.
func relayChunks(to, from net.Conn, pass func([]byte) bool) {
	defer to.Close()
	defer from.Close()
	for buf := make([]byte, 64<<10); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		if pass(buf[:n]) {
			_, _ = to.Write(buf[:n]) // after an error, the other direction ends this one
		}
	}
}

// withholdMetadata returns the address of a proxy before a controller. From a broker's registration
// on, it drops the responses of all other connections, so that the broker cannot catch up, until release.
func withholdMetadata(t *testing.T, controller string) (address string, release func()) {
	listener, err := net.Listen("tcp", "localhost:0")
	check.NoError(t, err)
	var carriers sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); carriers.Wait() })
	var registering atomic.Pointer[net.Conn]
	var released atomic.Bool
	carry := func(client net.Conn) {
		upstream, err := net.Dial("tcp", controller)
		if err != nil {
			_ = client.Close()
			return
		}
		context.AfterFunc(t.Context(), func() { _ = upstream.Close() })
		carriers.Go(func() {
			relayChunks(upstream, client, func(request []byte) bool {
				if len(request) >= 6 && kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.BrokerRegistration {
					registering.Store(&client)
				}
				return true
			})
		})
		relayChunks(client, upstream, func([]byte) bool {
			only := registering.Load()
			return only == nil || only == &client || released.Load()
		})
	}
	carriers.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			carriers.Go(func() { carry(client) })
		}
	})
	return listener.Addr().String(), func() { released.Store(true) }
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
