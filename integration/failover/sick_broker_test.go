//go:build integration

package failover

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

func (w *victimCluster) victimPort() int {
	return int(netip.MustParseAddrPort(w.victim.Address).Port())
}

// dropToVictim drops what brokers send to the victim's listener. Its controller listener and its own connections work.
func (w *victimCluster) dropToVictim(network *harness.Network, from ...int32) {
	for _, id := range from {
		network.DropTo(w.victimPort(), id, w.id)
	}
}

// awaitInHealth waits until health says something, and returns its output.
func (w *victimCluster) awaitInHealth(format string, args ...any) (health string) {
	w.T.Helper()
	want, began := fmt.Sprintf(format, args...), time.Now()
	if !check.Poll(w.T, w.Patience, 500*time.Millisecond, func() bool {
		health = w.health()
		return strings.Contains(health, want)
	}) {
		w.T.Fatalf("no %q in\n%s", want, health)
	}
	w.T.Logf("after %v, health says:\n%s", time.Since(began).Round(time.Second), health)
	return health
}

// health returns the output of klamm cluster health, which fails if the cluster has a problem.
func (w *victimCluster) health() string {
	output, _ := check.TryOutput(w.T, "", harness.Binary(w.T), "cluster", "health", "-b", w.Node(w.others[0]).Address)
	return output
}

func TestLeaderThatItsFollowersCannotReachIsEvicted(t *testing.T) {
	t.Parallel()
	eachVictim(t, func(t *testing.T, controller bool) {
		c, network := harness.StartHosts(t, 3, minISR)
		w := prepare(t, c, controller)
		w.CreateOn("pair", []int32{w.id, w.others[0]})
		w.dropToVictim(network, w.others...)
		w.awaitReplaced("t", time.Now(), "unreachable: no response to the pings")
		w.Produce("t", "during")
		w.Produce("pair", "during") // The victim stays in this ISR, and follows.
		w.awaitInHealth("broker %d is evicted from its partitions (unreachable", w.id)
		network.Heal()
		w.mustRecover("during")
	})
}

// Its peers never get a first response, and its ISRs admit it before they report it.
func TestBrokerThatRestartsBehindAFirewallIsEvicted(t *testing.T) {
	harness.Soak(t)
	c, network := harness.StartHosts(t, 3, minISR)
	w := prepare(t, c, false)
	w.CreateOn("pair", []int32{w.others[0], w.id})
	clustertest.Configure(w.World, kmsg.ConfigResourceTypeTopic, "pair", "min.insync.replicas=1")
	w.victim.Stop()
	w.dropToVictim(network, w.others...)
	w.victim.Restart()
	w.AwaitISR("t", 1, 2, 3)
	w.awaitReplaced("t", time.Now(), "unreachable: no response to the pings")

	w.victim.Stop()
	w.victim.Restart()
	w.AwaitISR("pair", w.others[0], w.id) // It is the second copy.
	w.AwaitISR("t", w.others...)
	network.Heal()
	w.mustRecover()
}

func TestBrokerWhosePortRefusesItsPeersIsEvicted(t *testing.T) {
	harness.Soak(t)
	c, network := harness.StartHosts(t, 3, minISR)
	w := prepare(t, c, false)
	network.Reject(w.victimPort(), w.id)
	w.awaitReplaced("t", time.Now(), "unreachable: no response to the pings")
	network.Heal()
	w.mustRecover()
}

func TestOneBadLinkIsNamedAndEvictsNobody(t *testing.T) {
	harness.Soak(t)
	c, network := harness.StartHosts(t, 3, minISR, "replica.lag.time.max.ms=10000")
	w := prepare(t, c, false)
	w.dropToVictim(network, w.others[0])
	w.awaitInHealth("broker %d is slow: the pings of broker %d to it take", w.id, w.others[0])
	w.Produce("t", "during") // This waits for replica.lag.time.max.ms.
	w.AwaitISR("t", w.id, w.others[1])
	network.Heal()
	w.mustRecover("during")
}

func TestBrokerThatLosesPacketsIsNamed(t *testing.T) {
	harness.Soak(t)
	c, network := harness.StartHosts(t, 3, minISR)
	w := prepare(t, c, false)
	network.LoseAt(w.id, 20)
	w.Await("health to name the broker", func() bool {
		health := w.awaitInHealth("broker %d is ", w.id)
		return strings.Contains(health, "check its network") || strings.Contains(health, "evicted")
	})
	network.Heal()
	w.mustRecover()
}

// With Kafka's timeouts, the leader drops its healthy followers from the ISR instead.
func TestCanStopAllowsTheStopOfALeaderThatItsFollowersCannotReach(t *testing.T) {
	t.Parallel()
	c, network := harness.StartHosts(t, 3, minISR, "broker.session.timeout.ms=9000", "replica.lag.time.max.ms=2000")
	w := withVictim(t, c, false)
	w.dropToVictim(network, w.others...)
	w.parkProduce() // Only a follower that lacks a record lags.
	w.AwaitISR("t", w.id)
	harness.MustRun(t, "can-stop", fmt.Sprint(w.id), "-b", w.victim.Address, "--wait", "1m")
	w.victim.Stop()
	w.AwaitISR("t", w.others...)
	w.Produce("t", "after")
	w.MustHave("t", []string{"after", "before"})
}
