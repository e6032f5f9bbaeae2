//go:build integration

package failover

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
)

func newWorld(t *testing.T, c *harness.Cluster) *harness.World {
	return harness.NewWorld(t, c, kgo.MetadataMinAge(100*time.Millisecond))
}

// Opening a FIFO blocks as opening a file on a stuck volume does.
func TestHangingLogDirectoryDoesNotStopTheController(t *testing.T) {
	t.Parallel()
	w := newWorld(t, harness.StartCluster(t, 3))
	id := w.Controller()
	victim, other := w.Node(id), w.Others(id)[0]
	nodelog.Fault(t)
	fifo := victim.Data("hang-0", "partition.metadata")
	check.NoError(t, os.Mkdir(victim.Data("hang-0"), 0o755))
	check.NoError(t, syscall.Mkfifo(fifo, 0o644))
	defer victim.Kill()
	for _, topic := range []kmsg.CreateTopicsRequestTopic{requests.TopicOn("hang", [][]int32{{id}}), requests.TopicOn("after", [][]int32{{other}})} {
		resp := harness.AskAt[*kmsg.CreateTopicsResponse](w, other,
			&kmsg.CreateTopicsRequest{TimeoutMillis: 20_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
		if code := resp.Topics[0].ErrorCode; code != 0 {
			t.Fatalf("creating %s returned error %d", topic.Topic, code)
		}
	}
	w.Logged(victim, "a write to a log directory hangs")
}

// freeze stops the nodes for as long as the longest timeout of the tests.
func freeze(nodes ...*harness.Node) {
	for _, n := range nodes {
		n.Signal(syscall.SIGSTOP)
	}
	time.Sleep(5 * time.Second)
}

// The broker resumes later, so that no heartbeat can overtake the controller's timer.
func TestPausedControllerFencesNobody(t *testing.T) {
	t.Parallel()
	k := []harness.Kind{harness.Klamm}
	w := newWorld(t, harness.StartSplit(t, k, k, "broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=200"))
	controller, broker := w.Controllers[0], w.Node(1)
	freeze(controller, broker)
	controller.Signal(syscall.SIGCONT)
	time.Sleep(200 * time.Millisecond)
	broker.Signal(syscall.SIGCONT)
	w.CreateOn("t", []int32{1})
	if log := controller.Log(); strings.Contains(log, "session timed out") {
		t.Errorf("the controller blamed the broker for its own pause:\n%s", log)
	}
	broker.Signal(syscall.SIGSTOP)
	defer broker.Signal(syscall.SIGCONT)
	w.Logged(controller, "session timed out")
}

func TestPausedCoordinatorKeepsItsMembers(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, grouptest.Settings("offsets.topic.num.partitions=1", "group.consumer.session.timeout.ms=4000")...)
	w := n.World()
	w.CreateOn("t", []int32{1})
	member := grouptest.Join(w, grouptest.Consumer, "g", "a", "t")
	grouptest.Settle(1, member)
	freeze(n)
	n.Signal(syscall.SIGCONT)
	w.Produce("t", "the broker is running")
	if err := member.TryHeartbeat(); err != nil {
		t.Errorf("the session expired during the coordinator's pause: %v", err)
	}
}

// The follower resumes later, so that no fetch can overtake the leader's timer.
func TestPausedLeaderKeepsItsISR(t *testing.T) {
	t.Parallel()
	k := harness.Klamm
	w := newWorld(t, harness.StartSplit(t, []harness.Kind{k}, []harness.Kind{k, k}, "broker.session.timeout.ms=60000", "replica.lag.time.max.ms=5000"))
	leader, follower := w.Node(1), w.Node(2)
	w.CreateOn("t", []int32{1, 2})
	w.Produce("t", "replicated")
	follower.Signal(syscall.SIGSTOP)
	client := w.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.SeedBrokers(leader.Address))
	check.NoError(t, client.ProduceSync(w.Within(), &kgo.Record{Topic: "t"}).FirstErr())
	freeze(leader)
	leader.Signal(syscall.SIGCONT)
	time.Sleep(2600 * time.Millisecond) // the leader checks every 2.5 s
	follower.Signal(syscall.SIGCONT)
	w.Produce("t", "replicated again")
	if log := leader.Log(); strings.Contains(log, `"smaller":1`) {
		t.Errorf("the leader blamed the follower for its own pause:\n%s", log)
	}
}

func TestPausedBrokerKeepsShareLocks(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, grouptest.Settings("offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
		"group.share.min.record.lock.duration.ms=1000", "group.share.record.lock.duration.ms=4000")...)
	w := n.World()
	w.CreateOn("t", []int32{1})
	w.Produce("t", "record")
	grouptest.Configure(w, "queue", "share.auto.offset.reset", "earliest")
	sharer := grouptest.Join(w, grouptest.Share, "queue", "a", "t")
	grouptest.Settle(1, sharer)
	w.Await("the record", func() bool { return len(sharer.Acquire("t")) == 1 })
	freeze(n)
	n.Signal(syscall.SIGCONT)
	w.Produce("t", "the broker is running")
	if err := sharer.TryAcknowledge("t", 0, grouptest.Accept); err != nil {
		t.Errorf("the lock expired during the broker's pause: %v", err)
	}
}
