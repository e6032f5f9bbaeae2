//go:build integration

package upgrade

import (
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol"
)

// Partitions have replicas on brokers of both kinds. Each node in turn leads, is killed and is
// stopped, while replicas move between the kinds.
func TestMixedUnderKlammControllers(t *testing.T) {
	mixed(t, kinds(3, harness.Klamm), []harness.Kind{harness.Klamm, harness.Kafka, harness.Klamm})
}

func TestMixedUnderKafkaControllers(t *testing.T) {
	harness.Soak(t)
	mixed(t, kinds(*kafkaControllers, harness.Kafka), []harness.Kind{harness.Kafka, harness.Klamm, harness.Kafka})
}

func mixed(t *testing.T, controllers, brokers []harness.Kind) {
	w := startMixed(t, controllers, brokers)
	w.CreateOn("t", []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
	w.CreateOn("tail", []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
	w.CreateOn("moved", []int32{1, 2}, []int32{2, 3}, []int32{3, 1})
	w.AwaitISR("t", 1, 2, 3)
	w.Await("the brokers to be observers", func() bool {
		quorum := harness.Ask[*kmsg.DescribeQuorumResponse](w, harness.QuorumRequest(protocol.MetadataTopic, 0))
		return len(quorum.Topics[0].Partitions[0].Observers) == len(w.Nodes)
	})
	l, moved := startLoad(w, "t"), startLoad(w, "moved")
	g := startMember(w, "t", "readers")

	for _, id := range everyBroker(w) {
		electPreferred(w, "t")
		electPreferred(w, "tail")
		l.goOn()
		killWithTail(w, id, "tail")
		w.AwaitISR("t", w.Others(id)...)
		l.goOn()
		w.Node(id).Restart()
		w.AwaitISR("t", 1, 2, 3)
		w.AwaitISR("tail", 1, 2, 3)
	}
	if kept := w.Count("tail"); kept >= int64(len(w.Nodes))*(tail+2) {
		t.Errorf("all %d records are there, and nothing had to be given up", kept)
	}

	active := activeController(w)
	active.Kill()
	l.goOn()
	if len(w.Controllers) == 1 {
		active.Restart()
	}
	w.CreateOn("after", []int32{1, 2, 3})
	w.AwaitISR("after", 1, 2, 3)
	if len(w.Controllers) > 1 {
		active.Restart()
	}

	for range 2 {
		moveAndAwait(w, "moved", []int32{3, 1}, []int32{1, 2}, []int32{2, 3})
		moved.goOn()
		moveAndAwait(w, "moved", []int32{2, 3}, []int32{3, 1}, []int32{1, 2})
		moved.goOn()
	}
	moved.end()

	for _, n := range slices.Concat(w.Nodes, w.Controllers) {
		n.Stop()
		if n.Address != "" || len(w.Controllers) > 1 {
			l.goOn()
		}
		n.Restart()
		w.AwaitISR("t", 1, 2, 3)
	}
	l.end()
	g.end()
	verifyReplicas(w, "t", "tail", "after")
	w.SameLogs("t", "tail", "after")
}

// tail is the number of records that only the leader has.
const tail = 20

// killWithTail kills the leader of partition id-1 while it has records that no other replica has,
// and that it must truncate when it returns. A paused follower may still receive the first of them
// in a pending response.
func killWithTail(w *harness.World, id int32, topic string) {
	w.T.Helper()
	client := w.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	write := func(n int) {
		w.T.Helper()
		var records []*kgo.Record
		for i := range n {
			records = append(records, &kgo.Record{Topic: topic, Partition: id - 1, Value: fmt.Appendf(nil, "%d of %d by %d", i, n, id)})
		}
		check.NoError(w.T, client.ProduceSync(w.Within(), records...).FirstErr())
	}
	write(1) // the client has found the leader, and the rest takes no time
	for _, other := range w.Others(id) {
		w.Node(other).Signal(syscall.SIGSTOP)
	}
	write(1)
	write(tail)
	w.Node(id).Kill()
	for _, other := range w.Others(id) {
		w.Node(other).Signal(syscall.SIGCONT)
	}
}
