//go:build integration

package transactions

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// The producer commits while the request that fences it is on its way. The coordinator
// then forgets the outcome, and the command must not claim an abort.
func TestAbortReportsACommitThatCameFirst(t *testing.T) {
	t.Parallel()
	proxy := "localhost:" + harness.FreePort(t)
	n := harness.New(t, append([]string{"advertised.listeners=PLAINTEXT://" + proxy}, settings...)...)
	fences := holdFences(t, proxy, n.Address)
	n.Restart()
	w := newTxnShell(t, &harness.Cluster{Nodes: []*harness.Node{n}})
	w.CreateOn("orders", []int32{1})

	for _, version := range txntest.Protocols {
		p := txntest.Start(w.World, "app", version) // it does not use the proxy
		p.Send("orders", 0, version.String())
		var out strings.Builder
		cmd := exec.CommandContext(w.Within(), harness.Binary(t), append([]string{"txn", "abort", "--yes", "app"}, w.flags...)...)
		cmd.Stdout, cmd.Stderr = &out, &out
		ended := make(chan error, 1)
		go func() { ended <- cmd.Run() }()
		select {
		case release := <-fences:
			w.Produce("orders", "other")
			p.Commit()
			p.AwaitState("CompleteCommit")
			close(release)
		case err := <-ended:
			t.Fatalf("the command ended with %v before it fenced the producer: %s", err, &out)
		}
		if err := <-ended; err == nil || !strings.Contains(out.String(), "committed the transaction before the abort") {
			t.Errorf("the command ended with %v: %s", err, &out)
		}
	}
	txntest.MustHaveCommitted(w.World, "orders", "v1", "other", "v2", "other")
}

// holdFences relays an address to a broker. It holds each InitProducerId for the ID "app" until the
// test has received a channel for that request, and closed it.
func holdFences(t *testing.T, address, broker string) <-chan chan struct{} {
	fences := make(chan chan struct{})
	rawconn.Relay{OnRequest: func(_ net.Conn, request []byte) []byte {
		if rawconn.KeyOf(request) == kmsg.InitProducerID && strings.Contains(string(request), "\x04app") {
			release := make(chan struct{})
			select {
			case fences <- release:
			case <-t.Context().Done():
			}
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
		return request
	}}.Start(t, address, broker)
	return fences
}
