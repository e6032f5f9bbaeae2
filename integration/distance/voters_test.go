//go:build integration

package distance

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// awaitObserver waits until the active controller lists a node as an observer.
func (w *world) awaitObserver(id int32) {
	w.T.Helper()
	w.Await(fmt.Sprint("the observer ", id), func() bool {
		resp := harness.Ask[*kmsg.DescribeQuorumResponse](w.World, harness.QuorumRequest(protocol.MetadataTopic, 0))
		return len(resp.Topics) == 1 && slices.ContainsFunc(resp.Topics[0].Partitions[0].Observers,
			func(r kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool { return r.ReplicaID == id })
	})
}

// writeMetadata changes a topic's config every 20 ms until stop is called. Each writer has its own
// connection, so that several are in flight and the metadata log grows during every round trip.
func (w *world) writeMetadata(topic string) (stop func()) {
	const writers, period = 10, 200 * time.Millisecond
	ctx, cancel := context.WithCancel(w.T.Context())
	var running sync.WaitGroup
	var changes atomic.Int64
	for i := range writers {
		client := w.NewClient()
		running.Go(func() {
			time.Sleep(time.Duration(i) * period / writers)
			for n, tick := i, time.Tick(period); ctx.Err() == nil; n += writers {
				change := requests.Changes(kmsg.ConfigResourceTypeTopic, topic, fmt.Sprint("retention.bytes=", 1<<30+n))
				resp, err := requests.AlterConfigs(change).RequestWith(ctx, client)
				if err == nil && resp.Resources[0].ErrorCode == 0 { // a change may fail during an election
					changes.Add(1)
				}
				<-tick
			}
		})
	}
	stop = func() {
		cancel()
		running.Wait()
	}
	w.T.Cleanup(stop)
	w.Await("the first config changes", func() bool { return changes.Load() >= writers })
	return stop
}

func TestVoterReplacementCompletes(t *testing.T) {
	atEachDistance(t, func(t *testing.T, hosts harness.Hosts) {
		hosts.Brokers, hosts.Waiting = 2, 1
		c, network := hosts.Start(t)
		// The new voter is the farthest, so the others commit each change before it has that change.
		for id := int32(101); id <= 103; id++ {
			network.SetRoundTrip(id, 104, hosts.RoundTrip*3/2)
		}
		w := newWorld(t, c)
		w.create("orders", 2, 1, 2)
		w.writeSteadily("orders")
		stop := w.writeMetadata("orders")

		replaced := w.Controller()
		w.awaitObserver(104)
		w.run("quorum add 104")
		w.run("quorum remove %d", replaced)
		w.Node(replaced).Stop()
		stop()

		// Once another original voter is down, a majority needs the new one.
		others := slices.DeleteFunc([]int32{101, 102, 103}, func(id int32) bool { return id == replaced })
		w.Node(others[0]).Kill()
		w.CreateOn("later", []int32{1, 2})
		w.AwaitISR("later", 1, 2)
		w.mustHaveAllRecords()
	})
}

func TestBrokerFindsVotersThatItsConfigDoesNotName(t *testing.T) {
	t.Parallel()
	c := harness.StartDynamic(t, 1, 1, 1)
	broker, replaced, added := c.Node(1), c.Node(101), c.Node(102)
	broker.Stop()
	broker.Configure("controller.quorum.bootstrap.servers=" + replaced.Controller)
	broker.Restart()
	w := newWorld(t, c)
	mustLearnOf := func(topic string) {
		t.Helper()
		w.CreateOn(topic, []int32{1})
		w.AwaitISR(topic, 1)
	}
	w.awaitObserver(102)
	w.run("quorum add 102")
	w.run("quorum remove 101")
	mustLearnOf("after-the-replacement")
	replaced.Kill()

	added.Stop()
	added.Restart()
	mustLearnOf("after-the-controllers-restart")

	broker.Stop()
	broker.Restart()
	mustLearnOf("after-the-brokers-restart")
}
