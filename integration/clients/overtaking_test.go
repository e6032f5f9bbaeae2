//go:build integration

package clients

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/rawconn"
)

// A leader refuses a batch because the ISR is too small, and the ISR grows before the producer's next
// batch arrives. If the leader stores that batch, librdkafka reports the refused one as delivered too.
// If it responds with OUT_OF_ORDER_SEQUENCE_NUMBER, librdkafka resends all unacknowledged batches in a
// new epoch, including stored ones.
func TestBatchThatOvertakesARefusedOneLosesAndDuplicatesNothing(t *testing.T) {
	t.Parallel()
	for name, known := range map[string]bool{"known producer": true, "new producer": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, link := startBehindHoldingLink(t)
			w.CreateOn("replicated", []int32{1, 2})
			w.CreateOn("single", []int32{1})
			w.Produce("replicated", "foreign")
			want := []string{"foreign"}

			command := scriptCommand(t, harness.Python, "librdkafka_pipelined.py", link.address)
			producer := harness.StartProcess(t, "librdkafka", command, func(string) {})
			send := func(topic, value string) heldResponse {
				_, err := fmt.Fprintln(producer.In, topic, value)
				check.NoError(t, err)
				return link.next(w)
			}
			send("single", "first").deliver(t)
			if known {
				send("replicated", "first").deliver(t)
				want = append(want, "first")
			}

			w.Node(2).Stop()
			w.AwaitISR("replicated", 1)
			refused := send("replicated", "refused")
			w.Node(2).Restart()
			w.AwaitISR("replicated", 1, 2)
			expectValues(w, "replicated", want)
			overtaking := send("replicated", "overtaking")
			unacknowledged := send("single", "unacknowledged")

			link.stopHolding()
			refused.deliver(t)
			overtaking.deliver(t)
			check.NoError(t, unacknowledged.client.Close())
			producer.End(patience)

			expectValues(w, "replicated", append(want, "refused", "overtaking"))
			expectValues(w, "single", []string{"first", "unacknowledged"})
		})
	}
}

func expectValues(w *harness.World, topic string, want []string) {
	w.T.Helper()
	var got []string
	for _, r := range clustertest.Read(w, topic, 0, int(w.Count(topic))) {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		w.T.Errorf("%s holds %q, want %q", topic, got, want)
	}
}

// startBehindHoldingLink starts two brokers. The first has a second listener behind the link.
func startBehindHoldingLink(t *testing.T) (*harness.World, *holdingLink) {
	c := harness.StartLed(t, 2, "min.insync.replicas=2", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,FAR:PLAINTEXT")
	leader, bound := c.Node(1), "localhost:"+harness.FreePort(t)
	link := startHoldingLink(t, bound)
	leader.Stop()
	leader.Configure(
		fmt.Sprintf("listeners=PLAINTEXT://%s,FAR://%s,CONTROLLER://%s", leader.Address, bound, leader.Controller),
		fmt.Sprintf("advertised.listeners=PLAINTEXT://%s,FAR://%s", leader.Address, link.address),
	)
	leader.Restart()
	return harness.NewWorld(t, c), link
}

// holdingLink forwards connections to a broker, but lets the test decide when a Produce response arrives.
type holdingLink struct {
	address string
	held    chan heldResponse
	stopped chan struct{} // closed when Produce responses are no longer held
}

// heldResponse is a Produce response that has not reached its client.
type heldResponse struct {
	client net.Conn
	frame  []byte
}

func (r heldResponse) deliver(t *testing.T) {
	t.Helper()
	_, err := r.client.Write(rawconn.Frame(r.frame))
	check.NoError(t, err)
}

func startHoldingLink(t *testing.T, broker string) *holdingLink {
	link := &holdingLink{
		address: "127.0.0.1:" + harness.FreePort(t),
		held:    make(chan heldResponse),
		stopped: make(chan struct{}),
	}
	rawconn.Relay{OnResponse: func(client net.Conn, request, response []byte) []byte {
		if rawconn.KeyOf(request) == kmsg.Produce {
			select {
			case link.held <- heldResponse{client, response}:
				return nil
			case <-link.stopped:
			case <-t.Context().Done():
			}
		}
		return response
	}}.Start(t, link.address, broker)
	return link
}

// next waits for the broker's next Produce response.
func (l *holdingLink) next(w *harness.World) (response heldResponse) {
	w.T.Helper()
	select {
	case response = <-l.held:
	case <-w.Within().Done():
		w.T.Fatal("the broker sent no Produce response")
	}
	return response
}

func (l *holdingLink) stopHolding() { close(l.stopped) }
