//go:build integration

package replication

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/base/wait"
)

// slowResponses returns the address of a proxy that delays what a server sends.
func slowResponses(t *testing.T, server string, delay time.Duration) string {
	listener, err := net.Listen("tcp", "localhost:0")
	check.NoError(t, err)
	var carriers sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); carriers.Wait() })
	carry := func(client net.Conn) {
		defer client.Close()
		upstream, err := net.Dial("tcp", server)
		if err != nil {
			return
		}
		carriers.Go(func() { _, _ = io.Copy(upstream, client); _ = upstream.Close() })
		for buf := make([]byte, 1<<20); ; {
			n, err := upstream.Read(buf)
			if err != nil || !wait.Sleep(t.Context(), delay) {
				return
			}
			_, _ = client.Write(buf[:n]) // after an error, the copy closes upstream
		}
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
	return listener.Addr().String()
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

	controller := c.Controllers[0].Controller
	follower.Configure("controller.quorum.voters=101@" + slowResponses(t, controller, 200*time.Millisecond))
	const registered = `"registered"`
	before := strings.Count(follower.Log(), registered)
	follower.Launch()
	if !check.Poll(t, w.Patience, time.Millisecond, func() bool { return strings.Count(follower.Log(), registered) > before }) {
		t.Fatalf("the broker does not register:\n%s", follower.Log())
	}
	follower.Stop()

	follower.Configure("controller.quorum.voters=101@" + controller)
	follower.Restart()
	w.Client = w.NewClient()
	w.Await("the eligible replica to lead", func() bool { return w.Partitions("t")[0].Leader == 2 })
}
