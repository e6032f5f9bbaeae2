//go:build integration

package install

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
)

var longSession = []string{"broker.session.timeout.ms=6000", "broker.heartbeat.interval.ms=300"}

// outlastSession kills the last broker, waits until its session has expired, and checks
// that the controller has fenced no other broker.
func (w *mappedCluster) outlastSession() {
	w.T.Helper()
	last := len(w.Nodes)
	w.Nodes[last-1].Kill()
	fenced := func(id int) bool {
		line := regexp.MustCompile(fmt.Sprintf(`broker(":|=)%d\b`, id))
		for _, n := range w.Nodes {
			for text := range strings.Lines(n.Log()) {
				if strings.Contains(text, "session timed out") && line.MatchString(text) {
					return true
				}
			}
		}
		return false
	}
	w.Await("the killed broker to be fenced", func() bool { return fenced(last) })
	// Let the idle log advance, so that sessions that end a heartbeat later are seen too.
	end := w.quorum().Topics[0].Partitions[0].HighWatermark
	w.Await("more records", func() bool { return w.quorum().Topics[0].Partitions[0].HighWatermark > end+2 })
	for id := 1; id < last; id++ {
		if fenced(id) {
			w.T.Errorf("healthy broker %d was fenced", id)
		}
	}
}

func TestMisroutedHeartbeatsFenceNobody(t *testing.T) {
	w := start(t, harness.Containers{Voters: 3, Brokers: 1, Static: true, Settings: longSession})
	active := w.active()
	port := w.ports.Controller[active]
	port.RouteTo(w.ports.Controller[w.Others(active)[0]])
	port.Reset()
	w.Await("connections to the wrong controller", func() bool { return port.Connections() >= 8 })
	port.RouteTo(port)
	w.outlastSession()
}

func TestSilentlyDroppedHeartbeatsFenceNobody(t *testing.T) {
	w := start(t, harness.Containers{Voters: 1, Brokers: 2, Static: true, Settings: longSession})
	w.ports.Controller[1].Stall()
	w.outlastSession()
}

func TestBrokerCatchesUpOverSlowLink(t *testing.T) {
	w := format(t, harness.Containers{Voters: 1, Brokers: 1, Static: true})
	w.Node(1).Restart()
	w.setQuotas(900, 1000) // one batch, which takes longer than the request timeout
	w.ports.Controller[1].Limit(256 << 10)
	w.Node(2).Launch()
	w.Logged(w.Node(2), "unfenced by the controller")
}

func TestCordonedBrokerGetsNoReplicas(t *testing.T) {
	w := format(t, harness.Containers{Voters: 1, Brokers: 1, Static: true})
	w.Node(2).Configure("cordoned.log.dirs=*")
	w.Restart()
	resp := harness.Ask[*kmsg.CreateTopicsResponse](w.World, &kmsg.CreateTopicsRequest{
		TimeoutMillis: 30_000,
		Topics:        []kmsg.CreateTopicsRequestTopic{{Topic: "two", NumPartitions: 1, ReplicationFactor: 2}, {Topic: "one-replica", NumPartitions: 1, ReplicationFactor: 1}},
	})
	if got := protocol.Error(resp.Topics[0].ErrorCode); got != protocol.ErrInvalidReplicationFactor {
		t.Errorf("a topic with two replicas: %v", got)
	}
	w.AwaitISR("one-replica", 1)
	w.Logged(w.Node(1), `["one-replica"]`) // the log names what was created
}
