//go:build integration

package limits

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/fakebroker"
	"github.com/klamm/klamm/integration/internal/requests"
)

var registered = flag.Int("brokers", 3, "brokers of TestManyRegistered that only register; at least 3")

const (
	realBroker = 1
	firstFake  = 1001
	// smallTopic is the only topic of the real broker.
	smallTopic = "small"
)

// Three controllers manage more partitions than this machine could host, because their brokers only
// register. One real broker joins them, and serves the commands and the console.
func TestManyRegistered(t *testing.T) {
	t.Parallel()
	if *registered < 3 {
		t.Fatalf("-brokers is %d, but the topics have three replicas", *registered)
	}
	q := startQuorum(t, 3, "auto.leader.rebalance.enable=false")
	broker := q.newBroker()
	var fakes []*fakebroker.Broker
	for i := range int32(*registered) {
		fakes = append(fakes, q.register(firstFake+i))
	}
	stays, silent, unregistered := fakes[0], fakes[1], fakes[2]

	size := q.grow()
	q.electPreferred()
	q.join(broker)
	size = size.plus(1, perTopic)
	q.killActive(topicOn("without", stays.ID))
	q.unregister(unregistered)
	q.silence(silent, topicOn("behind", stays.ID))
	size = size.plus(2, 2)
	q.useTools(broker, size, silent.ID)

	for _, f := range q.fencings() {
		if f.Broker != silent.ID && f.Broker != unregistered.ID {
			t.Fatalf("broker %d was fenced or evicted while it was alive", f.Broker)
		}
	}
	for _, n := range q.All() {
		log, checkpoint := q.size(n)
		t.Logf("node %s: log of %.1f MiB, largest checkpoint of %.1f MiB", n.Meta("node.id"), float64(log)/(1<<20), float64(checkpoint)/(1<<20))
	}

	q.Nodes = nil // the real broker keeps running
	for _, f := range fakes {
		check.NoError(q.T, f.Stop())
	}
	for _, n := range q.Controllers {
		n.Stop()
	}
	q.stepOf(nil)
	q.Restart()
	q.report("all controllers stopped and started, listeners open", q.All()...)
	q.create(topicOn("again", stays.ID))
	q.report("the first creation", q.All()...)
}

// clusterSize counts what the test has created.
type clusterSize struct{ Topics, Partitions int }

func (s clusterSize) plus(topics, partitions int) clusterSize {
	return clusterSize{s.Topics + topics, s.Partitions + partitions}
}

// topicOn creates a topic of one partition. Without an assignment, the real broker could get a replica.
func topicOn(name string, broker int32) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{TimeoutMillis: 120_000, Topics: []kmsg.CreateTopicsRequestTopic{requests.TopicOn(name, [][]int32{{broker}})}}
}

// grow creates the partitions in bulk, and then small topics one at a time.
func (q *quorum) grow() clusterSize {
	q.T.Helper()
	q.step()
	for from := 0; from < *partitions; from += perRequest {
		q.create(creation(3, from, min(from+perRequest, *partitions)))
	}
	q.report(fmt.Sprintf("%d partitions created, %d a request", *partitions, perRequest), q.All()...)

	const singles = 100
	q.step()
	for i := range singles {
		q.create(oneTopic(fmt.Sprint("one-", i), 3))
	}
	q.report(fmt.Sprint(singles, " topics created, one after the other"), q.All()...)
	return clusterSize{(*partitions + perTopic - 1) / perTopic, *partitions}.plus(singles, singles)
}

func (q *quorum) electPreferred() {
	q.T.Helper()
	q.step()
	resp, err := do(q, admin, &kmsg.ElectLeadersRequest{TimeoutMillis: 60_000}, func(r *kmsg.ElectLeadersResponse) int16 { return r.ErrorCode })
	check.NoError(q.T, err)
	if resp.ErrorCode != 0 {
		q.T.Fatalf("elect leaders: error %d", resp.ErrorCode)
	}
	q.report("preferred leaders asked for, all lead", q.All()...)
}

// newBroker formats the real broker. It neither starts it nor adds it to the nodes.
func (q *quorum) newBroker() *harness.Node {
	q.T.Helper()
	var voters []string
	for _, n := range q.Controllers {
		voters = append(voters, n.Meta("node.id")+"@"+n.Controller)
	}
	n := harness.Configured(q.T, harness.Klamm)
	n.Controller = ""
	n.Configure("process.roles=broker", fmt.Sprint("node.id=", realBroker), "listeners=PLAINTEXT://"+n.Address,
		"controller.quorum.voters="+strings.Join(voters, ","))
	n.Format()
	return n
}

// join starts the real broker and gives it a topic. From then on, its memory is the last of each report.
func (q *quorum) join(broker *harness.Node) {
	q.T.Helper()
	q.step()
	broker.Restart()
	q.Nodes = append(q.Nodes, broker)
	q.report("a real broker joined, listener open; its RSS is the last", q.All()...)

	req := topicOn(smallTopic, realBroker)
	req.Topics[0] = requests.TopicOn(smallTopic, slices.Repeat([][]int32{{realBroker}}, perTopic))
	q.create(req)
	isLed := func() bool {
		described := q.describe(broker, smallTopic)
		return len(described) == perTopic && !slices.ContainsFunc(described, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != realBroker })
	}
	q.Await("the real broker's topic", isLed)

	time.Sleep(2 * time.Second)
	q.step()
	time.Sleep(5 * time.Second)
	q.report("idle", q.All()...)

	took := make([]time.Duration, 200)
	for i := range took {
		began := time.Now()
		if !isLed() {
			q.T.Fatal("the real broker no longer leads its topic")
		}
		took[i] = time.Since(began)
	}
	slices.Sort(took)
	q.T.Logf("Metadata of one topic: median %v, 90 %% %v", took[len(took)/2], took[len(took)*9/10])
}

// describe asks the real broker for the partitions of one topic.
func (q *quorum) describe(broker *harness.Node, topic string) []kmsg.MetadataResponseTopicPartition {
	q.T.Helper()
	conn, err := q.conn(admin, broker.Address)
	check.NoError(q.T, err)
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(q.Within(), conn)
	check.NoError(q.T, err)
	return resp.Topics[0].Partitions
}

// killActive kills the active controller, creates a topic without it, and starts it again.
func (q *quorum) killActive(next *kmsg.CreateTopicsRequest) {
	q.T.Helper()
	victim := q.activeNode()
	rest := slices.DeleteFunc(q.All(), func(n *harness.Node) bool { return n == victim })
	victim.Kill()
	q.stepOf(rest)
	q.create(next)
	q.report("active controller killed, the next creation", rest...)
	q.stepOf(rest)
	victim.Restart()
	q.report("it started again, listener open", q.All()...)
}

// unregister removes a broker, which moves its partitions in one request.
func (q *quorum) unregister(f *fakebroker.Broker) {
	q.T.Helper()
	check.NoError(q.T, f.Stop())
	q.step()
	resp, err := do(q, admin, &kmsg.UnregisterBrokerRequest{BrokerID: f.ID}, func(r *kmsg.UnregisterBrokerResponse) int16 { return r.ErrorCode })
	if err != nil || resp.ErrorCode != 0 {
		q.T.Fatalf("unregister: %+v, %v", resp, err)
	}
	q.report(fmt.Sprintf("one of %d brokers unregistered", *registered), q.All()...)
}

// silence stops a broker's heartbeats, so that it loses its partitions a few at a time. The response
// to the next creation follows the fencing.
func (q *quorum) silence(f *fakebroker.Broker, next *kmsg.CreateTopicsRequest) {
	q.T.Helper()
	check.NoError(q.T, f.Stop())
	q.Await("the start of the fencing", func() bool {
		return slices.ContainsFunc(q.fencings(), func(logged fencing) bool { return logged.Broker == f.ID })
	})
	q.step()
	q.Await("the end of the fencing", func() bool { return slices.Contains(q.fencings(), fencing{Broker: f.ID}) })
	q.create(next)
	q.report("a silent broker fenced, from the first of it on", q.All()...)
}
