//go:build integration

package failover

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
)

const minISR = "min.insync.replicas=2"

// victimCluster is a cluster with a topic t that a victim leads.
type victimCluster struct {
	*harness.World
	victim *harness.Node
	id     int32
	others []int32
}

func startHosts(t *testing.T) *harness.Cluster {
	c, _ := harness.StartHosts(t, 3, minISR)
	return c
}

// prepare picks the node of the active controller as the victim, or another one.
func prepare(t *testing.T, c *harness.Cluster, controller bool) *victimCluster {
	w := withVictim(t, c, controller)
	w.awaitPings(true)
	return w
}

func withVictim(t *testing.T, c *harness.Cluster, controller bool) *victimCluster {
	w := newVictimCluster(t, c)
	id := w.Controller()
	if !controller {
		id = id%3 + 1
	}
	w.leadByVictim("t", id, w.Others(id)[:2]...)
	return w
}

func newVictimCluster(t *testing.T, c *harness.Cluster) *victimCluster {
	w := &victimCluster{World: harness.NewWorld(t, c, kgo.MetadataMinAge(100*time.Millisecond))}
	w.Patience = time.Minute
	return w
}

// leadByVictim makes a broker the victim, and the leader of a new topic with one record.
func (w *victimCluster) leadByVictim(topic string, id int32, followers ...int32) {
	w.T.Helper()
	w.id, w.victim, w.others = id, w.Node(id), followers
	replicas := append([]int32{id}, followers...)
	w.CreateOn(topic, replicas)
	w.AwaitISR(topic, replicas...)
	w.Produce(topic, "before")
}

// awaitPings waits until the other brokers know whether the victim agrees to early fencing.
func (w *victimCluster) awaitPings(agrees bool) {
	w.T.Helper()
	logged := fmt.Sprintf(`"peer":%d,"early_fencing":%t`, w.id, agrees)
	for _, id := range w.others {
		w.Await("the first ping", func() bool { return strings.Contains(w.Node(id).Log(), logged) })
	}
}

func (w *victimCluster) partition(topic string) kmsg.MetadataResponseTopicPartition {
	return harness.AskAt[*kmsg.MetadataResponse](w.World, w.others[0], harness.MetadataRequest(topic)).Topics[0].Partitions[0]
}

// awaitReplaced waits until the victim has left a topic's ISR, and checks the recorded cause.
func (w *victimCluster) awaitReplaced(topic string, since time.Time, cause string) {
	w.T.Helper()
	w.Await("another leader", func() bool {
		p := w.partition(topic)
		return p.Leader != w.id && !slices.Contains(p.ISR, w.id)
	})
	took := time.Since(since)
	explained := harness.MustRun(w.T, "metadata", "explain", w.Node(w.others[0]).Data(), topic+"/0")
	if want := fmt.Sprintf("broker %d: %s", w.id, cause); !strings.Contains(explained, want) {
		w.T.Fatalf("no %q in\n%s", want, explained)
	}
	w.T.Logf("%s was moved after %v:\n%s", topic, took.Round(time.Millisecond), explained)
}

// mustRecover checks that the victim is back in the ISR, and that no record is lost.
func (w *victimCluster) mustRecover(more ...string) {
	w.T.Helper()
	w.AwaitISR("t", 1, 2, 3)
	w.Produce("t", "after")
	w.MustHave("t", append([]string{"after", "before"}, more...))
	w.SameLogs("t")
}

// eachVictim runs a test with and without the active controller on the victim.
func eachVictim(t *testing.T, test func(t *testing.T, controller bool)) {
	t.Run("broker", func(t *testing.T) {
		harness.Soak(t)
		test(t, false)
	})
	t.Run("active controller", func(t *testing.T) {
		harness.NotInProduction(t, "combined nodes")
		test(t, true)
	})
}

func TestDetectionFrozenHostIsReplaced(t *testing.T) {
	t.Parallel()
	eachVictim(t, func(t *testing.T, controller bool) {
		w := prepare(t, startHosts(t), controller)
		w.victim.Signal(syscall.SIGSTOP)
		w.awaitReplaced("t", time.Now(), "silent: no heartbeat")
		w.victim.Signal(syscall.SIGCONT)
		w.mustRecover()
	})
}

func TestDetectionFrozenHostIsLoggedOnce(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "combined nodes")
	w := prepare(t, startHosts(t), false)
	leader := w.Node(w.Controller())
	from := len(leader.Log())
	logged := func(text string) {
		t.Helper()
		w.Await(text, func() bool { return strings.Contains(leader.Log()[from:], text) })
	}
	w.victim.Signal(syscall.SIGSTOP)
	logged("evicted a broker")
	logged("lost contact with a Raft peer")
	w.victim.Signal(syscall.SIGCONT)
	logged("a Raft peer is back")
	if log := leader.Log()[from:]; strings.Count(log, `"level":"warn"`) != 1 || strings.Contains(log, `"level":"error"`) {
		t.Errorf("want one warning about the node, got:\n%s", log)
	}
}

func TestDetectionIsolatedHostIsReplaced(t *testing.T) {
	harness.Soak(t)
	eachVictim(t, func(t *testing.T, controller bool) {
		c, network := harness.StartHosts(t, 3, minISR)
		w := prepare(t, c, controller)
		began := time.Now()
		network.Isolate(w.id)
		w.awaitReplaced("t", began, "silent: no heartbeat")
		network.Heal()
		w.mustRecover()
	})
}

func TestDetectionDeadHostBehindAProxyIsReplaced(t *testing.T) {
	harness.Soak(t)
	eachVictim(t, func(t *testing.T, controller bool) {
		c, _ := harness.Containers{Voters: 3, Settings: []string{minISR}}.Format(t)
		c.Restart()
		w := prepare(t, c, controller)
		w.victim.Kill()
		w.awaitReplaced("t", time.Now(), "silent: no heartbeat")
		w.victim.Restart()
		w.mustRecover()
	})
}

func TestDetectionFrozenBrokerOfASplitClusterIsReplaced(t *testing.T) {
	harness.Soak(t)
	c, _ := harness.Hosts{Brokers: 3, Controllers: 3, Settings: []string{minISR}}.Start(t)
	w := prepare(t, c, false)
	controller := w.Node(w.Controller())
	w.victim.Signal(syscall.SIGSTOP)
	controller.Signal(syscall.SIGSTOP) // as if they shared a host
	w.awaitReplaced("t", time.Now(), "silent: no heartbeat")
	w.victim.Signal(syscall.SIGCONT)
	controller.Signal(syscall.SIGCONT)
	w.mustRecover()
}

func TestDetectionPartitionThatNeedsTheBrokerWaitsForItsSession(t *testing.T) {
	harness.Soak(t)
	w := prepare(t, startHosts(t), false)
	w.CreateOn("pair", []int32{w.id, w.others[0]})
	w.victim.Signal(syscall.SIGSTOP)
	began := time.Now()
	w.awaitReplaced("t", began, "silent: no heartbeat")
	w.awaitReplaced("pair", began, "session expired")
	w.victim.Signal(syscall.SIGCONT)
	w.mustRecover()
}

func TestDetectionSessionTimeoutThatABrokerSetsIsRespected(t *testing.T) {
	harness.Soak(t)
	c := startHosts(t)
	id := harness.NewWorld(t, c).Controller()%3 + 1
	c.Node(id).Stop()
	c.Node(id).Configure("broker.session.timeout.ms=9000")
	c.Node(id).Restart()
	w := withVictim(t, c, false)
	w.awaitPings(false)
	w.victim.Signal(syscall.SIGSTOP)
	w.awaitReplaced("t", time.Now(), "session expired")
	w.victim.Signal(syscall.SIGCONT)
	w.mustRecover()
}

func TestDetectionLeaderWithAHangingDiskHandsOver(t *testing.T) {
	t.Parallel()
	eachVictim(t, func(t *testing.T, controller bool) {
		w := prepare(t, startHosts(t), controller)
		release := w.HangWrites(w.victim, w.victim.Segments("t", 0)...)
		began := time.Now()
		w.Client.Produce(w.Within(), &kgo.Record{Topic: "t", Value: []byte("during")}, nil)
		w.awaitReplaced("t", began, "a write to its disk has hung")
		w.Await("the broker to be fenced", func() bool {
			return len(harness.AskAt[*kmsg.MetadataResponse](w.World, w.others[0], harness.MetadataRequest("t")).Brokers) == 2
		})
		release()
		w.mustRecover("during")
	})
}
