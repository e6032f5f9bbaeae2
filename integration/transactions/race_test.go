//go:build integration

package transactions

import (
	"encoding/binary"
	"io"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// The producer commits while the request that fences it is on its way. The coordinator
// then forgets the outcome, and the command must not claim an abort.
func TestAbortReportsACommitThatCameFirst(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "localhost:0")
	check.NoError(t, err)
	fences := make(chan chan struct{})
	var proxy sync.WaitGroup
	t.Cleanup(proxy.Wait) // after the node has ended
	n := harness.New(t, append([]string{"advertised.listeners=PLAINTEXT://" + listener.Addr().String()}, settings...)...)
	t.Cleanup(func() { listener.Close() })
	proxy.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			proxy.Go(func() { forward(t, conn, n.Address, fences) })
		}
	})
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

// forward connects a client to a broker. It holds each InitProducerId for the ID "app"
// until the channel that it sends to fences is closed.
func forward(t *testing.T, client net.Conn, address string, fences chan<- chan struct{}) {
	defer client.Close()
	broker, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	var responses sync.WaitGroup
	defer responses.Wait()
	defer broker.Close()
	responses.Go(func() {
		_, _ = io.Copy(client, broker) // until either side closes
		client.Close()
	})
	for {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(client, frame); err != nil {
			return
		}
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
		if _, err := io.ReadFull(client, frame[4:]); err != nil {
			return
		}
		if kmsg.Key(binary.BigEndian.Uint16(frame[4:])) == kmsg.InitProducerID && strings.Contains(string(frame), "\x04app") {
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
		if _, err := broker.Write(frame); err != nil {
			return
		}
	}
}
