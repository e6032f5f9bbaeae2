package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// load is what clients do. Topics whose name begins with "safe" have three
// replicas, want two in sync, forbid unclean elections, and nobody changes that: of
// them no acknowledged record may be lost. With "wild" ones anything is done.
type load struct {
	w       *world
	stopped bool
	topics  int
	values  int
	// hasUnregistered is set once the load has asked to unregister a broker.
	hasUnregistered bool

	producers map[key]*idempotent
	consumers map[key]*consumer
	ids       map[int64]bool // of producers

	committers committers
	ledger     ledger
	team       *team  // nil unless mix.members
	queue      *queue // nil unless mix.shares
}

// begin sees to it that there are topics.
func (l *load) begin() {
	img := l.w.check.newestImage()
	for i, partitions := range []int32{2, 1} {
		if name := fmt.Sprintf("safe%d", i); !has(img, name) && !l.w.mix.mirrors {
			l.create(name, partitions)
		}
	}
	if !has(img, protocol.OffsetsTopic) {
		l.create(protocol.OffsetsTopic, 1)
	}
	if l.w.mix.transactions && !has(img, protocol.TransactionStateTopic) {
		l.create(protocol.TransactionStateTopic, txnPartitions)
	}
	if l.w.mix.transactions && !has(img, ledgerTopic) && !l.w.mix.mirrors {
		l.create(ledgerTopic, ledgerPartitions)
	}
	if l.w.inMirrorRun() && !has(img, inputTopic) && !l.w.mix.mirrors {
		l.create(inputTopic, inputPartitions)
	}
	if (l.w.mix.shares || l.w.inMirrorRun()) && !has(img, protocol.ShareGroupStateTopic) {
		l.create(protocol.ShareGroupStateTopic, 1)
	}
	if l.w.mix.backup && !has(img, tableTopic) {
		l.create(tableTopic, 1)
	}
	l.w.after(time.Second, "", l.begin)
}

func has(img *metadata.Image, topic string) bool {
	_, ok := img.Topic(topic)
	return ok
}

func (l *load) start() {
	w := l.w
	l.repeat(5*time.Millisecond, 150*time.Millisecond, l.produce)
	l.repeat(20*time.Millisecond, 400*time.Millisecond, l.consume)
	l.repeat(20*time.Millisecond, time.Second, l.administer)
	l.repeat(100*time.Millisecond, 3*time.Second, l.configureBrokers)
	if w.mix.twoDirs {
		l.repeat(20*time.Millisecond, time.Second, l.moveReplica)
	}
	w.after(0, "", l.hire)
	w.after(0, "", l.subscribe)
	w.after(0, "", l.useGroups)
	if w.mix.transactions {
		l.startTransactions()
	}
	if w.mix.tiered {
		w.tiers.startLoad()
	}
	if w.mix.backup {
		w.backups.startLoad()
	}
	if w.mix.members {
		l.team = startTeam(w)
	}
	if w.mix.shares {
		l.queue = startQueue(w)
	}
}

// repeat takes a step now, and again after each pause from a range, until the load stops.
func (l *load) repeat(least, most time.Duration, step func()) {
	var next func()
	next = func() {
		if !l.stopped {
			step()
			l.w.after(l.w.between(least, most), "", next)
		}
	}
	l.w.inOwnStream(func() { l.w.after(0, "", next) })
}

func (l *load) stop() { l.stopped = true }

// ask sends a request to a broker's listener from outside and has the answer looked at.
func (l *load) ask(n *node, req kmsg.Request, answered func(resp kmsg.Response)) {
	l.connect(n, func(ctx context.Context, c kmsg.Requestor) {
		if resp, err := c.Request(ctx, req); err == nil && answered != nil {
			answered(resp)
		}
	})
}

// connect runs a client with one connection to a broker.
func (l *load) connect(n *node, use func(context.Context, kmsg.Requestor)) {
	w := l.w
	w.ops.Go(func() {
		ctx, cancel := context.WithTimeout(w.done, 10*time.Second)
		defer cancel()
		c, err := w.net.dial(ctx, nil, hostPort(n.id, protocol.BrokerListener))
		if err != nil {
			return
		}
		defer func() { _ = c.Close() }()
		use(ctx, c)
	})
}

func (l *load) anyBroker() *node {
	b := l.w.brokers()
	return b[l.w.rng.IntN(len(b))]
}

// target is a partition to do something with.
type target struct {
	topic     *metadata.Topic
	partition *metadata.Partition
}

func (t target) name() protocol.TopicPartition {
	return protocol.TopicPartition{Topic: t.topic.Name, Partition: t.partition.ID}
}

// anyPartition draws one of the newest image, nil where there is none.
func (l *load) anyPartition(wildOnly bool) (t target, ok bool) {
	return l.anyPartitionOf(func(topic string) bool { return !wildOnly || !protected(topic) })
}

// anySafePartition draws a partition of the topics named safe….
func (l *load) anySafePartition() (t target, ok bool) { return l.anyPartitionOf(safeForClients) }

func (l *load) anyPartitionOf(isWanted func(topic string) bool) (t target, ok bool) {
	var all []target
	for topic := range l.w.check.newestImage().Topics() {
		if !isWanted(topic.Name) {
			continue
		}
		for p := range topic.Partitions() {
			all = append(all, target{topic, p})
		}
	}
	if len(all) == 0 {
		return target{}, false
	}
	return all[l.w.rng.IntN(len(all))], true
}

// produce sends one record, to the leader, or at times to somebody else.
func (l *load) produce() {
	if t, ok := l.anyPartition(false); ok && !(t.topic.Name == ledgerTopic && l.w.mix.tiered) {
		l.produceTo(t) // only a compacted ledger refuses records without a key
	}
}

func (l *load) produceTo(t target) {
	w := l.w
	n := l.anyBroker()
	if t.partition.Leader >= 0 && w.rng.IntN(10) > 0 {
		n = w.node(t.partition.Leader)
	}
	l.values++
	value := fmt.Sprintf("value %d", l.values)
	b := batch.NewBuilder(batch.Options{})
	stamp := time.Now()
	if w.rng.IntN(20) == 0 { // a producer whose clock is wrong
		stamp = stamp.Add(-w.between(0, 100*time.Hour))
	}
	if w.mix.tiered {
		w.tiers.noteTimestamp(value, stamp)
	}
	b.Append(batch.Record{Timestamp: stamp.UnixMilli(), Value: []byte(value)})
	records, err := b.Build()
	if err != nil {
		w.failf("build a batch: %v", err)
		return
	}
	acks := int16(-1)
	if w.rng.IntN(4) == 0 {
		acks = 1
	}
	req := produceRequest(t.topic.Name, key{t.topic.ID, t.partition.ID}, records, acks)
	l.ask(n, req, func(resp kmsg.Response) {
		for _, rt := range resp.(*kmsg.ProduceResponse).Topics {
			for _, rp := range rt.Partitions {
				if rp.ErrorCode == 0 {
					w.check.acknowledged(key{t.topic.ID, rp.Partition}, t.topic.Name, rp.BaseOffset, value, req.Acks)
				}
			}
		}
	})
}

func produceRequest(topic string, at key, records []byte, acks int16) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = acks, int32(produceTimeout.Milliseconds())
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.TopicID = topic, at.topic
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = at.partition, records
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

// consume reads a partition from somewhere on.
func (l *load) consume() {
	w := l.w
	t, ok := l.anyPartition(false)
	if !ok || t.partition.Leader < 0 {
		return
	}
	at := key{t.topic.ID, t.partition.ID}
	offset, committed := w.rng.Int64N(w.check.end(at)+1), w.check.committedEnd(at)
	l.ask(w.node(t.partition.Leader), fetchRequest(t.topic.Name, at, offset, -1), func(resp kmsg.Response) {
		for _, rt := range resp.(*kmsg.FetchResponse).Topics {
			for _, rp := range rt.Partitions {
				w.check.consumed(at, t.topic.Name, offset, committed, rp)
			}
		}
	})
}

func (l *load) create(name string, partitions int32) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 5000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitions, 3
	config := func(key, value string) {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = key, &value
		t.Configs = append(t.Configs, c)
	}
	config(segmentBytesKey, *l.w.segmentBytes(name))
	if l.w.mix.mirrors && name == protocol.OffsetsTopic {
		config("max.message.bytes", *l.w.segmentBytes(name)) // the coordinator splits a mirror's large writes at this size
	}
	if l.w.tiered(name) {
		l.w.tiers.configure(name, config)
	}
	if l.w.compacted(name) {
		config("cleanup.policy", "compact")
	} else if name == protocol.OffsetsTopic {
		// The topic must have the policy compact. The checks of this run expect all of its records.
		config("min.compaction.lag.ms", ms(24*time.Hour))
	}
	if protected(name) {
		config("min.insync.replicas", "2")
		config("unclean.leader.election.enable", "false")
		if l.w.mix.synced && !(l.w.mix.outages && protocol.IsInternalTopic(name)) {
			config("flush.messages", "1")
		}
	} else {
		t.ReplicationFactor = int16(1 + l.w.rng.IntN(3))
	}
	req.Topics = append(req.Topics, t)
	l.ask(l.anyBroker(), req, nil)
}

// administer sends one administrator's request.
func (l *load) administer() {
	w := l.w
	switch w.rng.IntN(20) {
	case 0, 1, 2:
		if w.check.newestImage().NumTopics() < 9 {
			l.topics++
			l.create(fmt.Sprintf("wild%d", l.topics), int32(1+w.rng.IntN(3)))
		}
	case 3:
		l.delete()
	case 4:
		l.grow()
	case 5, 6, 7, 8:
		l.reassign()
	case 9, 10:
		l.cancelReassignments()
	case 11, 12, 13:
		l.electLeaders()
	case 14, 15, 16:
		l.configure()
	case 17:
		l.unregister()
	case 18:
		l.allocate()
	case 19:
		l.list()
	}
}

func (l *load) delete() {
	t, ok := l.anyPartition(true)
	if !ok {
		return
	}
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis = 5000
	rt := kmsg.NewDeleteTopicsRequestTopic()
	rt.TopicID = t.topic.ID
	req.Topics = append(req.Topics, rt)
	l.ask(l.anyBroker(), req, nil)
}

// maxPartitions is how far a topic grows.
const maxPartitions = 4

func (l *load) grow() {
	t, ok := l.anyPartition(false)
	if !ok {
		return
	}
	n := int32(0)
	for range t.topic.Partitions() {
		n++
	}
	if n >= maxPartitions || transactional(t.topic.Name) || t.topic.Name == protocol.ShareGroupStateTopic {
		return
	}
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.TimeoutMillis = 5000
	rt := kmsg.NewCreatePartitionsRequestTopic()
	rt.Topic, rt.Count = t.topic.Name, n+1
	req.Topics = append(req.Topics, rt)
	l.ask(l.anyBroker(), req, nil)
}

func (l *load) reassign() {
	w := l.w
	t, ok := l.anyPartition(false)
	if !ok || w.operatorHoldsBack() {
		return
	}
	brokers := w.brokers()
	w.rng.Shuffle(len(brokers), func(i, j int) { brokers[i], brokers[j] = brokers[j], brokers[i] })
	size := 3
	if !protected(t.topic.Name) {
		size = 1 + w.rng.IntN(3)
	}
	var replicas []int32
	for _, b := range brokers[:size] {
		replicas = append(replicas, int32(b.id))
	}
	l.alterAssignments(t, replicas)
}

// cancelReassignments takes back a move. The replicas that it takes out of the ISR may
// be the only others that have what was acknowledged, so whose power may be cut does
// without in safe topics: those would be two losses.
func (l *load) cancelReassignments() {
	if l.w.operatorHoldsBack() {
		return
	}
	for t := range l.w.check.newestImage().Topics() {
		if protected(t.Name) && l.w.mix.faults["power cut"] > 0 {
			continue
		}
		for p := range t.Partitions() {
			if len(p.AddingReplicas)+len(p.RemovingReplicas) > 0 {
				l.alterAssignments(target{t, p}, nil)
				return
			}
		}
	}
}

func (l *load) alterAssignments(t target, replicas []int32) {
	l.alterAssignmentsAt(l.anyBroker(), t, replicas)
}

func (l *load) alterAssignmentsAt(n *node, t target, replicas []int32) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = 5000
	rt := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	rt.Topic = t.topic.Name
	rp := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	rp.Partition, rp.Replicas = t.partition.ID, replicas
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	l.ask(n, req, nil)
}

func (l *load) electLeaders() {
	unclean := l.w.rng.IntN(4) == 0
	if t, ok := l.anyPartition(unclean); ok {
		l.elect(t.topic.Name, t.partition.ID, unclean)
	}
}

func (l *load) elect(topic string, partition int32, unclean bool) {
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis = 5000
	if unclean {
		req.ElectionType = 1
	}
	rt := kmsg.NewElectLeadersRequestTopic()
	rt.Topic, rt.Partitions = topic, []int32{partition}
	req.Topics = append(req.Topics, rt)
	l.ask(l.anyBroker(), req, nil)
}

func (l *load) configure() {
	w := l.w
	t, ok := l.anyPartition(true)
	if !ok {
		return
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, t.topic.Name
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	choice := [][2]string{
		{"min.insync.replicas", "1"},
		{"min.insync.replicas", "2"},
		{"min.insync.replicas", "3"},
		{"unclean.leader.election.enable", "true"},
		{"unclean.leader.election.enable", "false"},
		{"message.timestamp.type", "LogAppendTime"},
	}[w.rng.IntN(6)]
	c.Name, c.Value = choice[0], &choice[1]
	r.Configs = append(r.Configs, c)
	req.Resources = append(req.Resources, r)
	l.ask(l.anyBroker(), req, nil)
}

// unregister removes a broker, which is then restarted, as an administrator would.
func (l *load) unregister() {
	w := l.w
	if w.rng.IntN(3) > 0 || w.mix.faults["power cut"] > 0 || w.mix.sickness != "" { // The broker might be alone in an ISR.
		return
	}
	n := l.anyBroker()
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = int32(n.id)
	l.hasUnregistered = true
	l.ask(l.anyBroker(), req, nil)
	w.after(w.outage(), "", func() {
		n.kill(nil)
		w.restart(n)
	})
}

func (l *load) allocate() {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionTimeoutMillis = 60000
	l.ask(l.anyBroker(), req, nil)
}

func (l *load) list() {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis = 5000
	l.ask(l.anyBroker(), req, nil)
}
