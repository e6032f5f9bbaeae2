//go:build integration

package clients

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/protocol"
)

// changeSettings make groups settle quickly, and give each kind of coordinator one partition.
var changeSettings = []string{
	"auto.create.topics.enable=false", "auto.leader.rebalance.enable=false",
	"offsets.topic.num.partitions=1", "offsets.topic.replication.factor=1",
	"transaction.state.log.num.partitions=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
	"share.coordinator.state.topic.num.partitions=1", "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
	"group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0",
	"group.consumer.heartbeat.interval.ms=500", "group.consumer.min.heartbeat.interval.ms=500",
	"group.share.heartbeat.interval.ms=500", "group.share.min.heartbeat.interval.ms=500",
	"group.streams.heartbeat.interval.ms=500", "group.streams.min.heartbeat.interval.ms=500",
}

// change is what happens under a client.
type change string

const (
	partitionsAdded     change = "partitions-added"
	recreated           change = "recreated"
	emptied             change = "emptied"
	moved               change = "moved"
	configChanged       change = "config"
	subscriptionChanged change = "subscription"
	coordinatorsMoved   change = "coordinators"
)

// clientFaults has the subtests that fail on Kafka 4.4 too, with what happens there.
var clientFaults = map[string]string{
	"recreated/franz-plain":            franzKeepsTopicID,
	"recreated/franz-idempotent":       franzKeepsTopicID,
	"recreated/franz-transactional":    franzKeepsTopicID,
	"recreated/franz-open-transaction": franzKeepsTopicID,
	"recreated/franz-busy":             franzKeepsTopicID,
	"recreated/franz-classic-running":  franzKeepsTopicID,
	"recreated/franz-consumer-running": franzKeepsTopicID,
	"recreated/franz-share-running":    franzKeepsTopicID,
}

const franzKeepsTopicID = "franz-go keeps the ID of the deleted topic until the application purges the topic"

var runFaults = flag.Bool("client-faults", false, "also run the subtests that fail on Kafka")

// trial is one client and one change. Its topic has one partition on broker 1 at first, and
// its group has the name of the topic.
type trial struct {
	*harness.World
	admin  *kadm.Client
	change change
	topic  string
	// together runs a function once, when all trials of the change have called it or ended.
	together func(func())
}

var topics atomic.Int64

func newTrial(t *testing.T, c *harness.Cluster, change change) *trial {
	w := harness.NewWorld(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	w.Patience, w.Pause = patience, 100*time.Millisecond
	r := &trial{World: w, admin: kadm.NewClient(w.Client), change: change, topic: fmt.Sprint("t", topics.Add(1))}
	r.create(r.topic)
	return r
}

func (r *trial) must(what string, err error) {
	r.T.Helper()
	if err != nil {
		r.T.Fatalf("%s: %v", what, err)
	}
}

// awaitTopic waits until every broker's metadata of a topic passes a test.
func (r *trial) awaitTopic(topic, what string, ok func(kmsg.MetadataResponseTopic) bool) {
	r.T.Helper()
	for i := range r.Nodes {
		r.Await(topic+" "+what, func() bool {
			return ok(harness.AskAt[*kmsg.MetadataResponse](r.World, int32(i+1), harness.MetadataRequest(topic)).Topics[0])
		})
	}
}

func (r *trial) create(topic string) {
	r.CreateOn(topic, []int32{1})
	r.awaitTopic(topic, "to exist", func(t kmsg.MetadataResponseTopic) bool { return len(t.Partitions) == 1 })
}

// move gives the first partition of a topic to the other of two brokers.
func (r *trial) move(topic string) {
	to := 3 - r.Leader(topic)
	r.Move(topic, []int32{to})
	r.awaitTopic(topic, "to move", func(t kmsg.MetadataResponseTopic) bool {
		return len(t.Partitions) > 0 && slices.Equal(t.Partitions[0].Replicas, []int32{to})
	})
}

// apply makes the change, and returns the partition that is written afterwards.
func (r *trial) apply() (partition int32) {
	switch ctx := r.Within(); r.change {
	case partitionsAdded:
		added, err := r.admin.UpdatePartitions(ctx, 2, r.topic)
		r.must("add a partition", errors.Join(err, added.Error()))
		r.awaitTopic(r.topic, "to grow", func(t kmsg.MetadataResponseTopic) bool { return len(t.Partitions) == 2 })
		return 1
	case recreated:
		_, err := r.admin.DeleteTopic(ctx, r.topic)
		r.must("delete the topic", err)
		r.awaitTopic(r.topic, "to be gone", func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == kerr.UnknownTopicOrPartition.Code })
		r.create(r.topic)
	case emptied:
		var ends kadm.Offsets
		ends.AddOffset(r.topic, 0, -1, -1)
		deleted, err := r.admin.DeleteRecords(ctx, ends)
		r.must("delete the records", errors.Join(err, deleted.Error()))
	case moved:
		r.move(r.topic)
	case configChanged:
		r.configure(kmsg.ConfigResourceTypeTopic, map[string]string{"compression.type": "lz4", "message.timestamp.type": "LogAppendTime"})
		r.configure(kmsg.ConfigResourceTypeGroupConfig, map[string]string{
			"consumer.session.timeout.ms": "50000", "streams.num.standby.replicas": "1",
			"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed",
		})
	case coordinatorsMoved:
		r.together(func() {
			for _, topic := range []string{protocol.OffsetsTopic, protocol.TransactionStateTopic, protocol.ShareGroupStateTopic} {
				if r.Partitions(topic) != nil {
					r.move(topic)
				}
			}
		})
	}
	return 0
}

func (r *trial) configure(kind kmsg.ConfigResourceType, configs map[string]string) {
	r.T.Helper()
	var changes []string
	for key, value := range configs {
		changes = append(changes, key+"="+value)
	}
	clustertest.Configure(r.World, kind, r.topic, changes...)
}

// runTogether runs a trial of a change for each client, all at once.
func runTogether(t *testing.T, c *harness.Cluster, change change, clients map[string]func(*trial)) {
	var running, arriving sync.WaitGroup
	var once sync.Once
	arriving.Add(len(clients))
	for name, run := range clients {
		running.Go(func() {
			arrive := sync.OnceFunc(arriving.Done)
			defer arrive()
			t.Run(name, func(t *testing.T) {
				if fault, ok := clientFaults[string(change)+"/"+name]; ok && !*runFaults {
					t.Skip("on Kafka too, " + fault)
				}
				r := newTrial(t, c, change)
				r.together = func(do func()) {
					arrive()
					arriving.Wait()
					once.Do(do)
				}
				run(r)
			})
		})
	}
	running.Wait()
}

func TestClientsAcrossChanges(t *testing.T) {
	harness.Soak(t)
	c := harness.StartLed(t, 2, changeSettings...)
	java := startJava(t)
	librdkafka := startChangeHost(t, "librdkafka", scriptCommand(t, harness.Python, "librdkafka_clients.py")...)
	producers := map[string]producerLibrary{
		"java": java.producer, "librdkafka": librdkafka.producer, "franz": newFranzProducer, "sarama": newSaramaProducer,
		"aiokafka": startChangeHost(t, "aiokafka", scriptCommand(t, harness.Python, "aiokafka_clients.py")...).producer,
		"kafkajs":  startChangeHost(t, "kafkajs", scriptCommand(t, harness.JavaScript, "kafkajs_clients.js")...).producer,
	}
	members := []struct {
		name    string
		library memberLibrary
		types   []groupType
	}{
		{"java", java.member, []groupType{classic, consumer, share, streams}},
		{"librdkafka", librdkafka.member, []groupType{classic, consumer}},
		{"franz", newFranzMember, []groupType{classic, consumer, share}},
	}
	for _, change := range []change{partitionsAdded, recreated, emptied, moved, configChanged, subscriptionChanged, coordinatorsMoved} {
		clients := make(map[string]func(*trial))
		for name, library := range producers {
			if change == subscriptionChanged {
				break
			}
			for _, kind := range []producerKind{plain, idempotent, transactional} {
				clients[name+"-"+string(kind)] = func(r *trial) { r.checkProducer(library, kind) }
			}
			clients[name+"-busy"] = func(r *trial) { r.checkBusyProducer(library) }
			clients[name+"-open-transaction"] = func(r *trial) { r.checkOpenTransaction(library) }
		}
		for _, m := range members {
			for _, kind := range m.types {
				switch name := m.name + "-" + string(kind); {
				case change != subscriptionChanged:
					clients[name+"-running"] = func(r *trial) { r.checkRunningMember(m.library, kind) }
					clients[name+"-stopped"] = func(r *trial) { r.checkStoppedMember(m.library, kind) }
				case kind != streams: // whose topology cannot change
					clients[name] = func(r *trial) { r.checkSubscription(m.library, kind) }
				}
			}
		}
		t.Run(string(change), func(t *testing.T) { runTogether(t, c, change, clients) })
	}
}

func TestIdempotentProducerContinuesInARecreatedTopic(t *testing.T) {
	t.Parallel()
	librdkafka := startChangeHost(t, "librdkafka", scriptCommand(t, harness.Python, "librdkafka_clients.py")...)
	newTrial(t, harness.StartLed(t, 1, changeSettings...), recreated).checkProducer(librdkafka.producer, idempotent)
}

func TestShareGroupGetsTheFirstRecordsOfAnAddedPartition(t *testing.T) {
	t.Parallel()
	newTrial(t, harness.StartLed(t, 1, changeSettings...), partitionsAdded).checkStoppedMember(newFranzMember, share)
}
