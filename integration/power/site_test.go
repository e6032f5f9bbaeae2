//go:build integration

package power

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/loopdisk"
)

// The coordinators' topics.
const (
	offsetsTopic      = "__consumer_offsets"
	transactionsTopic = "__transaction_state"
	shareStateTopic   = "__share_group_state"
)

// flushMode is the topic config that syncs every write.
const flushMode = "flush.messages=1"

// clusterSizes are the cases of a test that runs with and without replication.
var clusterSizes = map[string]int{"one node": 1, "three nodes": 3}

// site is a cluster of combined nodes whose machines share a power supply.
type site struct {
	*harness.World
	machines []*machine // machine i runs node i+1
}

// startSite starts a cluster in which every node has a replica of every partition.
func startSite(t *testing.T, fs loopdisk.FileSystem, nodes int, settings ...string) *site {
	t.Helper()
	minISR := min(nodes, 2)
	cluster := harness.ConfiguredCluster(t, harness.Klamm, nodes, grouptest.Settings(
		// The scrubber's direct reads would write the segments back.
		"klamm.scrub.bytes.per.second=0",
		"replica.high.watermark.checkpoint.interval.ms=200",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
		"offsets.topic.num.partitions=3",
		"transaction.state.log.num.partitions=3",
		"share.coordinator.state.topic.num.partitions=3",
		fmt.Sprint("default.replication.factor=", nodes),
		fmt.Sprint("offsets.topic.replication.factor=", nodes),
		fmt.Sprint("transaction.state.log.replication.factor=", nodes),
		fmt.Sprint("share.coordinator.state.topic.replication.factor=", nodes),
		fmt.Sprint("min.insync.replicas=", minISR),
		fmt.Sprint("transaction.state.log.min.isr=", minISR),
		fmt.Sprint("share.coordinator.state.topic.min.isr=", minISR),
	)...)
	s := &site{}
	for _, n := range cluster.Nodes {
		s.machines = append(s.machines, newMachine(t, fs, n))
		n.Configure(settings...)
		n.Format()
	}
	cluster.Restart()
	s.World = harness.NewWorld(t, cluster,
		kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
		kgo.RequestRetries(math.MaxInt32),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	)
	s.Patience, s.Pause = time.Minute, 20*time.Millisecond
	return s
}

// rest makes all earlier writes of all nodes durable.
func (s *site) rest() {
	s.T.Helper()
	for _, m := range s.machines {
		check.NoError(s.T, m.disk.Rest())
	}
}

// writeBack makes all replicas of some topics durable.
func (s *site) writeBack(topics ...string) {
	s.T.Helper()
	for _, m := range s.machines {
		m.writeBack(topics...)
	}
}

// outage cuts the power of all machines, starts them again, and waits until all replicas are in sync.
func (s *site) outage() {
	s.T.Helper()
	cut(s.machines...)
	s.Restart()
	s.awaitReplicas()
}

// awaitReplicas waits until each broker reports a leader and a full ISR for every partition.
func (s *site) awaitReplicas() {
	s.T.Helper()
	for i := range s.Nodes {
		s.eventually(func() error {
			resp, err := kmsg.NewPtrMetadataRequest().RequestWith(s.Within(), s.Client.Broker(i+1))
			if err != nil {
				return err
			}
			for _, topic := range resp.Topics {
				for _, p := range topic.Partitions {
					if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
						return fmt.Errorf("%s-%d has the leader %d and the ISR %v", *topic.Topic, p.Partition, p.Leader, p.ISR)
					}
				}
			}
			return nil
		})
	}
}

// awaitCheckpoint waits until every disk records a high watermark for a topic's first partition.
func (s *site) awaitCheckpoint(topic string, highWatermark int) {
	s.T.Helper()
	for _, m := range s.machines {
		path := m.Data("replication-offset-checkpoint")
		s.Await("a checkpoint of the high watermark of "+topic, func() bool {
			text, _ := os.ReadFile(path) // missing before the first checkpoint
			return strings.Contains(string(text), fmt.Sprintf("\n%s 0 %d\n", topic, highWatermark))
		})
		check.NoError(s.T, m.disk.WriteBack(path))
	}
}

// eventually polls until a condition returns nil. After Patience, it stops the test with the last error.
func (s *site) eventually(condition func() error) {
	s.T.Helper()
	var err error
	holds := func() bool {
		err = condition()
		return err == nil
	}
	if !check.Poll(s.T, s.Patience, s.Pause, holds) {
		s.T.Fatalf("after %v: %v", s.Patience, err)
	}
}
