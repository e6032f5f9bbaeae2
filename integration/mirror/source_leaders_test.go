//go:build integration

package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
)

func TestMoveFromADistantKafkaWhoseLeadersChange(t *testing.T) {
	harness.Soak(t)
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{
		Kind: harness.Kafka, Brokers: 3, RoundTrip: 30 * time.Millisecond,
		Settings: []string{"min.insync.replicas=2", "log.cleaner.dedupe.buffer.size=8000000"},
	})
	m := mirrortest.Start(s, 3)
	source, target := s.World, m.Target
	clustertest.CreateOnAll(source, "events", 3)
	load := startLoad(source, "events", false)
	stopConsumer := startCommittingConsumer(source, "billing", "events")
	offsetsOn := func(w *harness.World) map[int32]int64 { return clustertest.CommittedOffsets(w, "billing", "events", 3) }
	mustFollow := func() {
		t.Helper()
		load.awaitMore()
		ends := source.Ends("events")
		m.AwaitCopy("events")
		m.Await("the group's copied offsets to pass those records", func() bool {
			got := offsetsOn(target)
			return got[0] >= ends[0] && got[1] >= ends[1] && got[2] >= ends[2]
		})
	}
	load.awaitMore()
	m.Create("events", "billing")
	mustFollow()
	// Kafka's new leader refuses ListOffsets until its high watermark has caught up, which can outlast two passes.
	nodelog.Expect(t, "the source responds with OFFSET_NOT_AVAILABLE")
	orders := [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}
	for i := range orders {
		electLeaders(source, "events", slices.Concat(orders[i:], orders[:i])...)
		mustFollow()
	}
	source.Nodes[0].Kill()
	mustFollow()
	s.Revive(source.Nodes[0])
	electLeaders(source, "events", orders...)
	mustFollow()
	load.stop()
	stopConsumer()

	m.MustBeEqual("events")
	check.Equal(t, "the number of notes", len(m.Topic("events").Notes), 0)
	m.Run(0, verify)
	m.Promote()
	check.Equal(t, "the group's offsets", fmt.Sprint(offsetsOn(target)), fmt.Sprint(offsetsOn(source)))
	mirrortest.Write(target, "events", 0, "promoted")
}

// startCommittingConsumer runs a member of a group until stop is called.
func startCommittingConsumer(w *harness.World, group, topic string) (stop func()) {
	client := w.NewClient(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.AutoCommitInterval(200*time.Millisecond))
	var polling sync.WaitGroup
	polling.Go(func() {
		for !client.PollFetches(context.Background()).IsClientClosed() {
		}
	})
	stop = sync.OnceFunc(func() {
		client.Close()
		polling.Wait()
	})
	w.T.Cleanup(stop)
	return stop
}

// electLeaders reorders the replicas of each partition, and waits until the first ones lead.
func electLeaders(w *harness.World, topic string, replicas ...[]int32) {
	w.T.Helper()
	const preferred = 0
	w.AwaitISR(topic, slices.Sorted(slices.Values(replicas[0]))...)
	w.Move(topic, replicas...)
	w.Await("the new leaders of "+topic, func() bool {
		harness.Ask[*kmsg.ElectLeadersResponse](w, requests.ElectLeaders(preferred, topic, requests.Partitions(int32(len(replicas)))...))
		return !slices.ContainsFunc(w.Partitions(topic), func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Leader != replicas[p.Partition][0]
		})
	})
}

// Node 1 is a broker and the only controller. Broker 2 never compacts, and the last subtest cuts it off from the controller.
func TestKafkaBrokersThatDisagree(t *testing.T) {
	harness.Soak(t)
	bound, forwarded := "localhost:"+harness.FreePort(t), "localhost:"+harness.FreePort(t)
	cut := rawconn.Relay{}.Start(t, forwarded, bound)
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{
		Kind: harness.Kafka, Brokers: 2,
		Settings: []string{
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,FORWARDED:PLAINTEXT",
			"log.cleaner.dedupe.buffer.size=8000000",
		},
		Prepare: func(c *harness.Cluster) {
			first, second := c.Nodes[0], c.Nodes[1]
			listeners := "listeners=PLAINTEXT://" + first.Address + ",CONTROLLER://" + first.Controller + ",FORWARDED://"
			first.Configure(listeners+bound, "advertised."+listeners+forwarded, "controller.listener.names=CONTROLLER,FORWARDED",
				"controller.quorum.voters=1@"+first.Controller, "log.cleaner.backoff.ms=100")
			second.Controller = ""
			second.Configure("process.roles=broker", "listeners=PLAINTEXT://"+second.Address, "controller.listener.names=FORWARDED",
				"controller.quorum.voters=1@"+forwarded, "log.cleaner.backoff.ms=3600000")
		},
	})
	t.Run("a tombstone that the new leader lacks blocks the promotion", func(t *testing.T) { newLeaderLacksATombstone(s.For(t)) })
	t.Run("the copy leaves a deposed leader", func(t *testing.T) { copyLeavesADeposedLeader(s.For(t), cut) })
}

func newLeaderLacksATombstone(s *mirrortest.Source) {
	const topic = "prices"
	t, source := s.T, s.World
	source.CreateOn(topic, []int32{2, 1})
	source.SetTopicConfigs(topic, "cleanup.policy=compact", "delete.retention.ms=0", "segment.ms=100", "min.cleanable.dirty.ratio=0")
	client := source.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	writeYesterday := func(key string, value []byte) {
		record := &kgo.Record{Topic: topic, Key: []byte(key), Value: value, Timestamp: time.Now().Add(-24 * time.Hour)}
		check.NoError(t, client.ProduceSync(source.Within(), record).FirstErr())
	}
	writeYesterday("tea", []byte("1"))
	writeYesterday("jam", []byte("1"))
	for i := range 30 { // the throttled copy takes many seconds for these
		writeYesterday(fmt.Sprint("key-", i), make([]byte, 1000))
	}
	writeYesterday("jam", nil)
	source.Await("broker 1 to remove the tombstone", func() bool {
		mirrortest.Write(source, topic, 0, "filler=x")
		pairs := strings.Join(source.Pairs(1, topic), " ")
		return strings.Contains(pairs, "filler") && !strings.Contains(pairs, "jam")
	})
	source.SetTopicConfigs(topic, "delete.retention.ms=3600000")

	m := mirrortest.Start(s, 1, "klamm.mirror.max.bytes.per.second=1500")
	m.Create(topic, topic)
	m.Await("the deleted value", func() bool { return len(m.Target.Partitions(topic)) > 0 && m.Target.Ends(topic)[0] >= 2 })
	electLeaders(source, topic, []int32{1, 2})
	m.AwaitCopy(topic)
	m.Run(1, promote, "unverified")
	m.AwaitNote(topic, mirrorstate.Unverified)
	m.Run(1, verify, topic)
}

// One mirror has the deposed leader as its only bootstrap server, and the other has the successor.
func copyLeavesADeposedLeader(s *mirrortest.Source, cut func()) {
	const topic = "orders"
	t, source := s.T, s.World
	source.CreateOn(topic, []int32{2, 1})
	mirrortest.Write(source, topic, 0, "before")
	var mirrors []*mirrortest.Mirror
	for _, n := range source.Nodes {
		s.Properties = []string{"bootstrap.servers=" + n.Address}
		m := mirrortest.Start(s, 1)
		m.Create(topic, topic)
		m.AwaitCopy(topic)
		mirrors = append(mirrors, m)
	}
	cut()
	successor := mirrortest.NewWorld(t, &harness.Cluster{Nodes: source.Nodes[:1]})
	leaderAt := func(broker *kgo.Broker) int32 {
		resp, err := harness.MetadataRequest(topic).RequestWith(source.Within(), broker)
		check.NoError(t, err)
		return resp.Topics[0].Partitions[0].Leader
	}
	seeds := source.Client.SeedBrokers()
	source.Await("broker 1 to take over", func() bool { return leaderAt(seeds[0]) == 1 })
	mirrortest.Write(successor, topic, 0, "after")
	clustertest.Configure(successor, kmsg.ConfigResourceTypeTopic, topic, "max.message.bytes=765432")
	for _, m := range mirrors {
		m.Await("the new leader's record", func() bool { return mirrortest.Values(m.Target, topic) == "0:before 1:after" })
		m.Await("the new config", func() bool { return configOf(m.Target, topic, "max.message.bytes") == "765432" })
	}
	check.Equal(t, "the leader according to broker 2", leaderAt(seeds[1]), 2)
}
