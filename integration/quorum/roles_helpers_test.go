//go:build integration

package quorum

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol"
)

func startSplit(t *testing.T, controllers, brokers []harness.Kind, settings ...string) *harness.World {
	t.Helper()
	settings = append([]string{
		"auto.create.topics.enable=false",
		// Groups must outlive any one broker.
		fmt.Sprintf("offsets.topic.replication.factor=%d", min(len(brokers), 3)),
		"group.initial.rebalance.delay.ms=0",
	}, settings...)
	return harness.NewWorld(t, harness.StartSplit(t, controllers, brokers, settings...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
}

// produceToEach writes n records to each partition with acks=all.
func produceToEach(w *harness.World, topic string, partitions, n int) {
	w.T.Helper()
	var records []*kgo.Record
	for i := range n {
		for p := range partitions {
			records = append(records, &kgo.Record{Topic: topic, Partition: int32(p), Value: fmt.Appendf(nil, "%d-%d", p, i)})
		}
	}
	check.NoError(w.T, w.Client.ProduceSync(w.Within(), records...).FirstErr())
}

// consumeInGroup reads n records in a new group.
func consumeInGroup(w *harness.World, topic, group string, n int) {
	w.T.Helper()
	client := w.NewClient(kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx := w.Within()
	for got := 0; got < n; {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			w.T.Fatalf("read %d of %d records of %s: %v", got, n, topic, fetches.Err())
		}
		got += fetches.NumRecords()
	}
	check.NoError(w.T, client.CommitUncommittedOffsets(ctx))
}

// observerEnds returns the active controller, and the log end offsets of its observers.
func observerEnds(w *harness.World) (leader int32, ends map[int32]int64) {
	w.T.Helper()
	p := describeQuorum(w).Topics[0].Partitions[0]
	ends = make(map[int32]int64)
	for _, o := range p.Observers {
		ends[o.ReplicaID] = o.LogEndOffset
	}
	return p.LeaderID, ends
}

// countRegistered returns the number of voters with known listeners.
func countRegistered(w *harness.World) (n int) {
	w.T.Helper()
	for _, node := range describeQuorum(w).Nodes {
		if len(node.Listeners) > 0 {
			n++
		}
	}
	return n
}

func describeQuorum(w *harness.World) *kmsg.DescribeQuorumResponse {
	w.T.Helper()
	return harness.Ask[*kmsg.DescribeQuorumResponse](w, harness.QuorumRequest(protocol.MetadataTopic, 0))
}
