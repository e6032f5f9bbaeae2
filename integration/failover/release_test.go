//go:build integration

package failover

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// hourMs is a timeout that no test outlasts.
const hourMs = 3_600_000

// sendToVictim sends a request on a new connection.
func (w *victimCluster) sendToVictim(req kmsg.Request, version int16) *rawconn.Conn {
	w.T.Helper()
	conn, err := rawconn.Dial(w.T, w.victim.Address, 30*time.Second)
	check.NoError(w.T, err)
	req.SetVersion(version)
	check.NoError(w.T, conn.Send(req))
	return conn
}

func (w *victimCluster) parkFetch() *rawconn.Conn {
	req := requests.Fetch("t", protocol.ZeroUUID, requests.From(0, 1))
	req.MaxWaitMillis, req.MinBytes = hourMs, 1<<16
	return w.sendToVictim(req, 10) // later versions may read from a follower
}

func (w *victimCluster) parkProduce() *rawconn.Conn {
	req := requests.Produce("t", protocol.ZeroUUID, 0, requests.Batch(batch.Options{}, batch.Record{Value: []byte("parked")}))
	req.Acks, req.TimeoutMillis = -1, hourMs
	return w.sendToVictim(req, 11)
}

// parkJoin joins a group, whose first rebalance the cluster delays.
func (w *victimCluster) parkJoin(group string) *rawconn.Conn {
	return w.sendToVictim(&kmsg.JoinGroupRequest{
		Group: group, SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: hourMs,
		ProtocolType: "test", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "test"}},
	}, 3)
}

// groupAtVictim returns a group that the victim coordinates.
func (w *victimCluster) groupAtVictim() string {
	for i := 0; ; i++ {
		group := fmt.Sprint("g", i)
		w.Commit(group, "t", 0)
		if harness.Ask[*kmsg.FindCoordinatorResponse](w.World, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}}).Coordinators[0].NodeID == w.id {
			return group
		}
	}
}

// mustRelease checks that each request ends in a way that sends its client to another broker.
func (w *victimCluster) mustRelease(conns ...*rawconn.Conn) {
	w.T.Helper()
	for i, conn := range conns {
		resp, err := conn.Receive()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			w.T.Fatalf("request %d still waits: %v", i, err)
		}
		if err != nil {
			continue // the broker has closed the connection
		}
		var code int16
		switch r := resp.(type) {
		case *kmsg.ProduceResponse:
			code = r.Topics[0].Partitions[0].ErrorCode
		case *kmsg.FetchResponse:
			code = r.Topics[0].Partitions[0].ErrorCode
		case *kmsg.JoinGroupResponse:
			code = r.ErrorCode
		}
		switch code := protocol.Error(code); code {
		case protocol.ErrNotLeaderForPartition, protocol.ErrFencedLeaderEpoch, protocol.ErrNotCoordinator:
		default:
			w.T.Errorf("%T has the code %v", resp, code)
		}
	}
}

func TestReplacedBrokerReleasesItsClients(t *testing.T) {
	harness.Soak(t)
	// A fault returns a Produce request that it has blocked, if any, and a function that ends it.
	for name, fault := range map[string]func(*victimCluster, *harness.Network) ([]*rawconn.Conn, func()){
		"resumed": func(w *victimCluster, _ *harness.Network) ([]*rawconn.Conn, func()) {
			w.victim.Signal(syscall.SIGSTOP)
			defer w.victim.Signal(syscall.SIGCONT)
			w.awaitReplaced("t", time.Now(), "silent")
			return []*rawconn.Conn{w.parkProduce()}, func() {}
		},
		"hanging disk": func(w *victimCluster, _ *harness.Network) ([]*rawconn.Conn, func()) {
			release := w.HangWrites(w.victim, w.victim.Segments("t", 0)...)
			return []*rawconn.Conn{w.parkProduce()}, release
		},
		"cut off": func(w *victimCluster, network *harness.Network) ([]*rawconn.Conn, func()) {
			network.Isolate(w.id)
			return []*rawconn.Conn{w.parkProduce()}, network.Heal
		},
		"fenced": func(w *victimCluster, network *harness.Network) ([]*rawconn.Conn, func()) {
			for _, id := range w.others {
				network.DropTo(harness.ControllerPort, w.id, id)
				network.DropTo(harness.ControllerPort, id, w.id)
			}
			return nil, network.Heal
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachVictim(t, func(t *testing.T, controller bool) {
				c, network := harness.StartHosts(t, 3, minISR, "offsets.topic.num.partitions=3", "offsets.topic.replication.factor=3",
					fmt.Sprint("group.initial.rebalance.delay.ms=", hourMs))
				w := prepare(t, c, controller)
				w.awaitPingsByVictim()
				group := w.groupAtVictim()
				fetch, join := w.parkFetch(), w.parkJoin(group)
				began := time.Now()
				blocked, end := fault(w, network)
				w.mustRelease(append(blocked, fetch, join)...)
				t.Logf("released %v after the fault began", time.Since(began).Round(time.Millisecond))
				w.mustRelease(w.parkProduce(), w.parkFetch(), w.parkJoin(group))
				w.Await("the victim to stop naming itself as the leader", func() bool {
					resp, err := w.sendToVictim(harness.MetadataRequest("t"), 12).Receive()
					return err != nil || resp.(*kmsg.MetadataResponse).Topics[0].Partitions[0].Leader != w.id
				})
				w.awaitReplaced("t", began, "")
				end()
				w.awaitServing()
				w.mustRecover()
			})
		})
	}
}

func TestBrokerThatRefusesClientsIsNotReady(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	c := harness.StartCluster(t, 3, minISR)
	listeners := make(map[*harness.Node]string)
	for _, n := range c.Nodes {
		listeners[n] = "127.0.0.1:" + harness.FreePort(t)
		n.Stop()
		n.Configure("klamm.metrics.listener=" + listeners[n])
		n.Restart()
	}
	w := prepare(t, c, false)
	await := func(want int, text string) {
		w.Await("/readyz to say "+text, func() bool {
			status, body := clustertest.Get("http://" + listeners[w.victim] + "/readyz")
			return status == want && strings.Contains(body, text)
		})
	}
	await(200, "ready")
	release := w.HangWrites(w.victim, w.victim.Segments("t", 0)...)
	w.parkProduce()
	await(503, "clients are refused, because the broker leads no partition and its disk hangs")
	release()
	await(200, "ready")
}

func (w *victimCluster) awaitPingsByVictim() {
	for _, id := range w.others {
		w.Logged(w.victim, fmt.Sprintf(`"peer":%d,"early_fencing":true`, id))
	}
}

func (w *victimCluster) awaitServing() {
	w.Await("the victim to serve clients", func() bool {
		_, err := w.sendToVictim(harness.MetadataRequest("t"), 12).Receive()
		return err == nil
	})
}

// Neither the loss of the controllers nor a restart of the other brokers ends a connection.
func TestBrokerWithoutControllersKeepsItsClients(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	c, _ := harness.Hosts{Brokers: 3, Controllers: 1, Settings: []string{minISR}}.Start(t)
	w := prepare(t, c, false)
	w.awaitPingsByVictim()
	longPoll := func(waitMs int32) {
		req := requests.Fetch("t", protocol.ZeroUUID, requests.From(0, 0))
		req.MaxWaitMillis, req.MinBytes = waitMs, 1<<16
		_, err := w.sendToVictim(req, 12).Receive()
		check.NoError(t, err)
	}
	c.Controllers[0].Signal(syscall.SIGSTOP)
	longPoll(12_000) // longer than a session
	w.Produce("t", "without controllers")
	clustertest.Kill(w.Node(w.others[0]), w.Node(w.others[1]))
	longPoll(5_000)
	for _, id := range w.others {
		w.Node(id).Launch() // it waits for a controller
	}
	longPoll(8_000)
	clustertest.Kill(c.All()...)
}
