//go:build integration

package failover

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// backlogRecords is the number of records in a backlog. At the throttled rate, they take over ten minutes to copy.
const backlogRecords = 300

// withBacklog makes the victim the only in-sync replica of the topic "backlog". It acknowledges records with acks=1,
// which its throttled followers copy very slowly. The function returns the values of those records.
func (w *victimCluster) withBacklog() (values []string) {
	w.T.Helper()
	w.CreateOn("backlog", append([]int32{w.id}, w.others...))
	w.AwaitISR("backlog", 1, 2, 3)
	clustertest.Configure(w.World, kmsg.ConfigResourceTypeBroker, "", "leader.replication.throttled.rate=1000")
	w.SetTopicConfigs("backlog", "leader.replication.throttled.replicas=*")
	for _, id := range w.others {
		w.Node(id).Stop()
	}
	w.AwaitISR("backlog", w.id)

	producer := clustertest.NewClient(w.T, w.victim.Address,
		kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	values = clustertest.Numbered("r", backlogRecords)
	for _, value := range values {
		record := &kgo.Record{Topic: "backlog", Key: make([]byte, 10_000), Value: []byte(value)}
		check.NoError(w.T, producer.ProduceSync(w.Within(), record).FirstErr())
	}
	for _, id := range w.others {
		w.Node(id).Restart()
	}
	w.AwaitISR("t", 1, 2, 3)
	return values
}

// startWithOwnController starts three brokers, of which broker 1 is the victim, and a dedicated controller.
func startWithOwnController(t *testing.T) (*victimCluster, *harness.Network) {
	c, network := harness.Hosts{Brokers: 3, Controllers: 1, Settings: []string{minISR}}.Start(t)
	w := newVictimCluster(t, c)
	w.leadByVictim("t", 1, 2, 3)
	return w, network
}

func (w *victimCluster) liftThrottle() {
	w.T.Helper()
	w.SetTopicConfigs("backlog", "leader.replication.throttled.replicas=")
	w.AwaitISR("backlog", 1, 2, 3)
}

func TestUnreachableLeaderKeepsItsBacklog(t *testing.T) {
	t.Parallel()
	w, network := startWithOwnController(t)
	values := w.withBacklog()
	w.dropToVictim(network, w.others...)
	w.awaitInHealth("broker %d keeps leading backlog-0, because brokers", w.id)
	network.Heal()
	w.awaitInHealth("the cause has ended, and the eviction ends in")
	w.liftThrottle()
	w.MustHave("backlog", values)
}

func TestLeaderWithAHangingDiskKeepsItsBacklog(t *testing.T) {
	harness.Soak(t)
	w, _ := startWithOwnController(t)
	values := w.withBacklog()
	release := w.HangWrites(w.victim, w.victim.Segments("t", 0)...)
	w.Client.Produce(w.Within(), &kgo.Record{Topic: "t", Value: []byte("during")}, nil)
	w.Await("a hang of more than a session timeout", func() bool {
		return strings.Count(w.victim.Log(), "a write to a log directory hangs") >= 3
	})
	release()
	w.liftThrottle()
	w.MustHave("backlog", values)
}

func TestStopThatLosesABacklogIsRefusedAndListed(t *testing.T) {
	t.Parallel()
	w, _ := startWithOwnController(t)
	w.withBacklog()
	servers := clustertest.Servers(w.World)
	clustertest.Expect(t, "", []string{"cluster", "can-stop", strconv.Itoa(int(w.id)), "-b", servers}, 1, "losing records (up to ")

	w.victim.Stop()
	w.victim.Restart()
	w.liftThrottle()
	w.awaitInHealth("while it was the only in-sync replica")
	if losses := harness.MustRun(t, "partition", "losses", "-b", servers); !strings.Contains(losses, w.victim.Data()) {
		t.Errorf("no copy of the records is listed:\n%s", losses)
	}
}

func TestHeldBrokerTakesOverAsTheSecondCopy(t *testing.T) {
	harness.Soak(t)
	w := prepare(t, harness.StartCluster(t, 3), false)
	w.CreateOn("pair", []int32{w.others[0], w.id})
	w.Produce("pair", "before")
	// A pause is a relapse only if the controller has had a heartbeat of the unfenced broker since the previous pause.
	w.Await("a relapse to start a hold", func() bool {
		w.victim.Signal(syscall.SIGSTOP)
		w.Await("the victim to leave the ISR", func() bool { return len(w.partition("pair").ISR) == 1 })
		w.victim.Signal(syscall.SIGCONT)
		w.AwaitISR("pair", w.others[0], w.id)
		return strings.Contains(w.health(), fmt.Sprintf("broker %d is evicted from its partitions (silent", w.id))
	})
	w.Node(w.others[0]).Kill()
	w.AwaitISR("pair", w.id)
	w.MustHave("pair", []string{"before"})
}

func TestOperatorSeesAnEvictionAndEndsIt(t *testing.T) {
	harness.Soak(t)
	c, network := harness.StartHosts(t, 3, minISR)
	w := prepare(t, c, false)
	servers := clustertest.Servers(w.World)
	w.dropToVictim(network, w.others...)
	w.awaitInHealth("repair the cause, and the eviction ends 15s later; if it is a mistake, klamm config set brokers klamm.evictions.suspended=true")
	w.Await("partition elect to name the eviction", func() bool {
		stdout, stderr, _ := harness.Run(t, "partition", "elect", "t", "-b", servers)
		return strings.Contains(stdout+stderr, "is evicted; klamm cluster health says why")
	})
	harness.MustRun(t, "config", "set", "brokers", "klamm.evictions.suspended=true", "-b", servers)
	w.AwaitISR("t", 1, 2, 3) // The victim can fetch, although its peers still cannot reach it.
	w.awaitInHealth("evictions are suspended")
	network.Heal()
	w.mustRecover()
}

// The new active controller has had no heartbeat from the victim, and learns of its followers from its peers.
func TestFrozenControllerIsNotReplacedByAFollowerThatIsBehind(t *testing.T) {
	harness.Soak(t)
	c, network := harness.StartHosts(t, 3, minISR)
	w := prepare(t, c, true)
	w.CreateOn("pair", []int32{w.id, w.others[0]})
	w.SetTopicConfigs("pair", "min.insync.replicas=1")
	w.Produce("pair", "before")
	w.dropToVictim(network, w.others[0])
	producer := clustertest.NewClient(t, w.victim.Address, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	var values []string
	write := func() {
		value := "r" + strconv.Itoa(len(values))
		check.NoError(t, producer.ProduceSync(w.Within(), &kgo.Record{Topic: "pair", Value: []byte(value)}).FirstErr())
		values = append(values, value)
	}
	w.Await("can-stop to refuse", func() bool {
		write()
		stdout, _, _ := harness.Run(t, "cluster", "can-stop", strconv.Itoa(int(w.id)), "-b", w.victim.Address)
		return strings.Contains(stdout, "losing records")
	})
	w.awaitInHealth("the pings of broker %d to it take", w.others[0]) // The victim's peers know of the backlog by now.

	w.victim.Signal(syscall.SIGSTOP)
	w.Await("another leader of t", func() bool { return slices.Contains(w.others, w.partition("t").Leader) })
	w.victim.Signal(syscall.SIGCONT)
	network.Heal()
	w.AwaitISR("pair", w.id, w.others[0])
	w.MustHave("pair", values)
}
