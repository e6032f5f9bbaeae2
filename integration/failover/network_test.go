//go:build integration

package failover

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// While no node reaches another, nothing is acknowledged and no controller is elected. The pending
// requests succeed once the network has healed.
func TestMajorityLost(t *testing.T) {
	w := startLoaded(t)
	w.goesOn()
	before := w.elections()
	w.net.Isolate(1)
	w.net.Cut(2, 3)
	// Records that were replicated before the cut may still be acknowledged.
	wait.Sleep(t.Context(), 500*time.Millisecond)
	records, topics := w.load.count()
	wait.Sleep(t.Context(), 2*session)
	if r, n := w.load.count(); r != records || n != topics {
		t.Errorf("%d records and %d topics were acknowledged without a majority", r-records, n-topics)
	}
	w.net.Heal()
	w.goesOn()
	w.whole(before, 1)
}

// The active controller, which also leads a partition, is isolated. It acknowledges nothing that
// needs other nodes, and they continue without it. When it returns, it discards what only it had
// accepted (B068 of package regressions).
func TestMinorityIsolated(t *testing.T) {
	w := startLoaded(t)
	old := w.Controller()
	rest := w.Others(old)
	w.place("t", old, rest[0], rest[1])
	w.Produce("t", "before")
	before := w.elections()

	alone := w.only(old, kgo.RequiredAcks(kgo.AllISRAcks()))
	careless := w.only(old, kgo.RequiredAcks(kgo.LeaderAck()))
	w.net.Isolate(old)
	err := careless.ProduceSync(w.Within(), &kgo.Record{Topic: "t", Value: []byte("lost")}).FirstErr()
	t.Logf("acks=1 at the isolated leader: %v", err)
	ctx, cancel := context.WithTimeout(t.Context(), session)
	defer cancel()
	if err := alone.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("alone")}).FirstErr(); err == nil {
		t.Error("the isolated leader acknowledged a record for all in sync")
	}
	if resp, err := alone.Broker(int(old)).Request(w.Within(), creation("alone")); err == nil && codeOf(resp.(*kmsg.CreateTopicsResponse)) == protocol.None {
		t.Error("the isolated controller created a topic")
	}
	w.AwaitISR("t", rest...)
	w.Produce("t", "after")
	w.goesOn()
	w.mostElections(before, 1)

	w.net.Heal()
	w.AwaitISR("t", 1, 2, 3)
	got := w.Consume("t", 2)
	if got[0] != "after" || got[1] != "before" {
		t.Errorf("t has %q", got)
	}
	w.load.topics = append(w.load.topics, "t")
	w.whole(before, 1)
}

// The active controller can send, but not receive.
func TestDeafController(t *testing.T) {
	oneWay(t, func(net *harness.Network, controller, other int32) { net.Drop(other, controller) })
}

// The active controller can receive, but not send.
func TestMuteController(t *testing.T) {
	oneWay(t, func(net *harness.Network, controller, other int32) { net.Drop(controller, other) })
}

// oneWay cuts one direction between the active controller and each other node. Exactly one election
// must follow.
func oneWay(t *testing.T, drop func(net *harness.Network, controller, other int32)) {
	t.Helper()
	w := startLoaded(t)
	controller := w.Controller()
	before := w.elections()
	for _, other := range w.Others(controller) {
		drop(w.net, controller, other)
	}
	w.AwaitISR(loaded, w.Others(controller)...)
	w.goesOn()
	wait.Sleep(t.Context(), session)
	w.whole(before, 1)
}

// The link between the active controller and one node is cut. That node leaves the ISRs, and the
// controller stays active.
func TestLinkOfController(t *testing.T) {
	w := startLoaded(t)
	controller := w.Controller()
	missing := w.Others(controller)[0]
	before := w.elections()
	w.net.Cut(controller, missing)
	w.AwaitISR(loaded, w.Others(missing)...)
	w.goesOn()
	wait.Sleep(t.Context(), session)
	w.whole(before, 0)
}

// The link between two nodes that both reach the controller is cut. The replicas that fetch over it
// leave the ISRs.
func TestLinkOfFollowers(t *testing.T) {
	w := startLoaded(t)
	controller := w.Controller()
	rest := w.Others(controller)
	w.place("t", rest[0], rest[1], controller)
	before := w.elections()
	w.net.Cut(rest[0], rest[1])
	w.Produce("t", "over the other link")
	w.load.topics = append(w.load.topics, "t")
	w.goesOn()
	w.whole(before, 0)
}

// Only a broker's heartbeats to the active controller are lost. The broker is fenced and leads
// nothing until they arrive again.
func TestHeartbeatsLost(t *testing.T) {
	w := startLoaded(t)
	controller := w.Controller()
	silent := w.Others(controller)[0]
	before := w.elections()
	w.net.DropTo(harness.ControllerPort, silent, controller)
	w.AwaitISR(loaded, w.Others(silent)...)
	w.goesOn()
	w.mostElections(before, 0)
	w.net.Heal()
	w.AwaitISR(loaded, 1, 2, 3)
	w.whole(before, 0)
}

// The active controller is paused, and another is elected. When the old one resumes, it must not
// act on the requests that have queued up (B060 of package regressions).
func TestControllerStopped(t *testing.T) {
	w := startLoaded(t)
	old := w.Controller()
	rest := w.Others(old)
	w.place("t", old, rest[0], rest[1])
	before := w.elections()
	w.Node(old).Signal(syscall.SIGSTOP)
	alone := w.only(old, kgo.RequiredAcks(kgo.AllISRAcks()))
	// The kernel accepts the requests.
	created := make(chan protocol.Error, 1)
	go func() {
		code := protocol.ErrUnknownServerError
		if resp, err := alone.Broker(int(old)).Request(w.Within(), creation("late")); err == nil {
			code = codeOf(resp.(*kmsg.CreateTopicsResponse))
		}
		created <- code
	}()
	w.AwaitISR("t", rest...)
	w.goesOn()
	w.Node(old).Signal(syscall.SIGCONT)
	w.AwaitISR("t", 1, 2, 3)
	if code := <-created; code == protocol.None {
		w.load.topics = append(w.load.topics, "late") // the new controller has created it, so it must exist
	}
	w.load.topics = append(w.load.topics, "t")
	w.whole(before, 1)
}

// A firewall rejects connections to the active controller's port. A node that still hears from the
// controller must not consider it dead.
func TestControllerPortRejected(t *testing.T) {
	w := startLoaded(t)
	controller := w.Controller()
	before := w.elections()
	w.net.Reject(harness.ControllerPort, controller)
	wait.Sleep(t.Context(), 2*session)
	w.mostElections(before, 0)
	w.net.Heal()
	w.goesOn()
	w.whole(before, 0)
}

// A firewall rejects all traffic to the active controller's host, so that it looks dead. Exactly
// one election must follow.
func TestControllerHostRejected(t *testing.T) {
	w := startLoaded(t)
	controller := w.Controller()
	before := w.elections()
	w.net.Reject(0, controller)
	w.AwaitISR(loaded, w.Others(controller)...)
	w.goesOn()
	wait.Sleep(t.Context(), 2*session)
	w.whole(before, 1)
}

// All nodes are killed at once, under load.
func TestAllKilledAtOnce(t *testing.T) {
	w := startLoaded(t)
	before := w.elections()
	for range 2 {
		w.goesOn()
		for _, n := range w.Nodes {
			n.Signal(syscall.SIGKILL)
		}
		clustertest.Kill(w.Nodes...)
		w.Restart()
	}
	w.goesOn()
	w.whole(before, 4)
}
