package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

const (
	episodesPerSeed = 4
	// plainPrefix begins the names of the topics that get records with acks=1.
	plainPrefix = "plain"
	// lastingTopics of those are created at the start. The later topics are deleted again.
	lastingTopics   = 4
	throttleKey     = "leader.replication.throttled.rate"
	throttledToRate = "300"
)

// remedies gives the controller evidence against brokers, while producers write with acks=1. Each episode has one victim,
// and up to three faults that may overlap. remedies_check_test.go has the checks of invariant 31.
type remedies struct {
	*world
	// troubles are all faults that the test has caused, in the order of their beginning.
	troubles []trouble
	// throttledUntil is when the throttle of each leader ends.
	throttledUntil map[protocol.NodeID]time.Time
	topics         int

	histories map[key]*leaderships
	// caughtUpSince is since when a partition with one copy has had a follower that keeps up.
	caughtUpSince map[key]time.Time
	// handovers are the early changes of a leader whose successor has not been inspected yet.
	handovers []handover
}

// trouble is a fault of one broker.
type trouble struct {
	node     protocol.NodeID
	kind     troubleKind
	from, to time.Time
}

type troubleKind string

const (
	cutOff    troubleKind = "cut off"
	paused    troubleKind = "paused"
	hanging   troubleKind = "hanging"
	stopped   troubleKind = "stopped"
	killed    troubleKind = "killed"
	throttled troubleKind = "throttled"
)

// remedyFaults strike a victim.
var remedyFaults = map[string]func(*remedies, *node){
	"short cut":        (*remedies).cutFromPeers,
	"repeated pause":   (*remedies).pauseTwice,
	"absent followers": (*remedies).stopOthers,
	"hanging disk":     func(r *remedies, n *node) { r.hang(n, r.between(3*time.Second, 14*time.Second)) },
	"common stall":     (*remedies).stallAllDisks,
	"stop":             func(r *remedies, n *node) { r.stopFor(n, r.between(time.Second, 5*time.Second)) },
	"kill":             (*remedies).killVictim,
}

func newRemedies(d *driver, seed uint64) *remedies {
	m := mix{
		remedies: true, earlyFencing: true, evidence: true, brokers: 3 + d.rng.IntN(4)/3, controllers: 1 + 2*d.rng.IntN(2),
		faults: map[string]int{}, roundTrip: drawRoundTrip(d.rng),
	}
	for _, name := range slices.Sorted(maps.Keys(remedyFaults)) {
		m.faults[name] = d.rng.IntN(4)
	}
	// A backlog matters only if evidence against its leader follows, so every seed has both faults.
	m.faults["short cut"] += 2
	m.faults["absent followers"] += 2
	r := &remedies{
		world: d.addWorld(seed, m), throttledUntil: map[protocol.NodeID]time.Time{},
		histories: map[key]*leaderships{}, caughtUpSince: map[key]time.Time{},
	}
	r.world.remedies = r
	return r
}

func (r *remedies) run() {
	defer r.end()
	r.boot()
	r.drive(time.Minute, r.check.whole)
	for range lastingTopics {
		r.createTopic()
	}
	r.after(0, "", r.load.hire)
	r.load.repeat(5*time.Millisecond, 50*time.Millisecond, r.produce)
	r.load.repeat(time.Second, 3*time.Second, r.replaceTopic)
	r.load.repeat(200*time.Millisecond, 300*time.Millisecond, r.applyThrottles)
	r.afterStep = r.checkHandovers
	r.drive(8*time.Second, nil) // Only a broker whose heartbeats have been steady is evicted as unreachable.
	r.load.repeat(200*time.Millisecond, 300*time.Millisecond, r.checkSecondCopies)
	r.load.repeat(200*time.Millisecond, 300*time.Millisecond, r.checkDeadDisks)
	for range episodesPerSeed {
		r.inOwnStream(r.playEpisode)
	}
	r.load.stop()
	r.heal()
	r.checkHealed()
	if r.failure() == "" {
		r.checkLosses()
	}
}

func (r *remedies) playEpisode() {
	victim := r.load.anyBroker()
	for range 1 + r.rng.IntN(3) {
		name := pick(r.rng, r.mix.faults)
		r.inject(fmt.Sprintf("%s, aimed at node %d", name, victim.id), func() { remedyFaults[name](r, victim) })
		r.drive(r.between(500*time.Millisecond, 8*time.Second), nil)
	}
	r.drive(max(0, time.Until(r.calmSince()))+r.between(time.Second, 2*calmTime), nil)
}

// calmSince returns the end of the last trouble, which may be in the future.
func (r *remedies) calmSince() (end time.Time) {
	for _, t := range r.troubles {
		if t.to.After(end) {
			end = t.to
		}
	}
	return end
}

func (r *remedies) noteTrouble(n *node, kind troubleKind, duration time.Duration) {
	r.tracef("node %d is %s for %v", n.id, kind, duration)
	r.troubles = append(r.troubles, trouble{n.id, kind, time.Now(), time.Now().Add(duration)})
}

// has reports whether a node has a trouble of a kind now. A second trouble of that kind would end with the first.
func (r *remedies) has(n *node, kinds ...troubleKind) bool { return r.had(n.id, time.Now(), kinds...) }

func (r *remedies) had(id protocol.NodeID, at time.Time, kinds ...troubleKind) bool {
	return slices.ContainsFunc(r.troubles, func(t trouble) bool {
		return t.node == id && slices.Contains(kinds, t.kind) && !t.from.After(at) && !t.to.Before(at)
	})
}

// cutFromPeers keeps the other brokers from reaching a broker, whose heartbeats still arrive.
func (r *remedies) cutFromPeers(victim *node) {
	if r.has(victim, cutOff) {
		return
	}
	duration, links := r.between(2*time.Second, 7*time.Second), map[[2]protocol.NodeID]bool{}
	for _, n := range r.brokers() {
		links[[2]protocol.NodeID{n.id, victim.id}] = n != victim
	}
	r.noteTrouble(victim, cutOff, duration)
	r.net.setFirewalled(links)
	r.after(duration, "", func() {
		r.net.setFirewalled(nil)
		r.net.reopen()
	})
}

func (r *remedies) pauseTwice(n *node) {
	if r.has(n, paused) {
		return
	}
	first, gap, second := r.between(2*time.Second, 4*time.Second), r.between(time.Second, 5*time.Second), r.between(2*time.Second, 4*time.Second)
	r.noteTrouble(n, paused, first+gap+second)
	for i, at := range []time.Duration{0, first, first + gap, first + gap + second} {
		r.after(at, "", func() {
			r.net.setPaused(n.id, i%2 == 0)
			r.net.reopen()
		})
	}
}

func (r *remedies) hang(n *node, duration time.Duration) {
	if !r.has(n, hanging) {
		r.noteTrouble(n, hanging, duration)
		n.hangFor(duration)
	}
}

// stallAllDisks is a short stall of shared storage, from which the victim's disk does not recover for a long time.
func (r *remedies) stallAllDisks(victim *node) {
	r.hang(victim, r.between(15*time.Second, 20*time.Second))
	stall := r.between(2*time.Second, 4*time.Second)
	for _, n := range r.brokers() {
		r.hang(n, stall)
	}
}

// stopOthers leaves the victim alone with its partitions, and throttles the followers' return.
func (r *remedies) stopOthers(victim *node) {
	away := r.between(2*time.Second, 4*time.Second)
	slow := away + r.between(6*time.Second, 12*time.Second)
	r.noteTrouble(victim, throttled, slow)
	r.throttledUntil[victim.id] = time.Now().Add(slow)
	for _, n := range r.brokers() {
		if n != victim {
			r.stopFor(n, away)
		}
	}
}

func (r *remedies) stopFor(n *node, duration time.Duration) {
	if !r.has(n, stopped, killed) {
		n.shutDown()
		r.returnAfter(n, stopped, duration)
	}
}

func (r *remedies) killVictim(n *node) {
	if !r.has(n, stopped, killed) {
		n.kill(nil)
		r.returnAfter(n, killed, r.between(time.Second, 5*time.Second))
	}
}

// returnAfter starts a node again. Its trouble lasts until it serves.
func (r *remedies) returnAfter(n *node, kind troubleKind, duration time.Duration) {
	const poll = 100 * time.Millisecond
	r.noteTrouble(n, kind, duration+poll)
	i, life := len(r.troubles)-1, n.lives
	var awaitReturn func()
	awaitReturn = func() {
		n.start()
		if n.listens(protocol.BrokerListener) <= life {
			r.troubles[i].to = time.Now().Add(2 * poll)
			r.after(poll, "", awaitReturn)
		}
	}
	r.after(duration, "", awaitReturn)
}

// applyThrottles asks each broker to change its throttle, until the metadata has the wanted value.
func (r *remedies) applyThrottles() {
	for _, n := range r.brokers() {
		_, isSet := r.check.newestImage().ConfigsOf(metadata.Resource{Type: metadata.ResourceBroker, Name: fmt.Sprint(n.id)})(throttleKey)
		switch isWanted := time.Now().Before(r.throttledUntil[n.id]); {
		case isWanted && !isSet:
			r.load.setConfig(n, kmsg.ConfigResourceTypeBroker, fmt.Sprint(n.id), throttleKey, new(throttledToRate))
		case isSet && !isWanted:
			r.troubles = append(r.troubles, trouble{n.id, throttled, time.Now(), time.Now().Add(time.Second)})
			r.load.setConfig(n, kmsg.ConfigResourceTypeBroker, fmt.Sprint(n.id), throttleKey, nil)
		}
	}
}

// createTopic creates a partition with two or three replicas, and a min.insync.replicas of 1 or 2.
func (r *remedies) createTopic() {
	brokers := r.brokers()
	r.rng.Shuffle(len(brokers), func(i, j int) { brokers[i], brokers[j] = brokers[j], brokers[i] })
	var replicas []int32
	for _, n := range brokers[:2+r.rng.IntN(2)] {
		replicas = append(replicas, int32(n.id))
	}
	r.load.ask(r.load.anyBroker(), &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: fmt.Sprint(plainPrefix, r.topics), NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
		Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "min.insync.replicas", Value: new(fmt.Sprint(1 + r.topics%2))},
			{Name: "leader.replication.throttled.replicas", Value: new("*")},
		},
	}}}, nil)
	r.topics++
}

// replaceTopic creates a topic, and deletes one that is a few seconds old.
func (r *remedies) replaceTopic() {
	const passingTopics = 3
	r.createTopic()
	for topic := range r.check.newestImage().Topics() {
		var number int
		if _, err := fmt.Sscanf(topic.Name, plainPrefix+"%d", &number); err == nil && number >= lastingTopics && number < r.topics-passingTopics {
			r.load.ask(r.load.anyBroker(), &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: topic.ID}}}, nil)
		}
	}
}

// produce sends one record with acks=1 to the leader of a partition.
func (r *remedies) produce() {
	t, ok := r.load.anyPartition(true)
	if !ok || t.partition.Leader == protocol.NoNode {
		return
	}
	r.load.values++
	value := fmt.Sprintf("value %d %s", r.load.values, strings.Repeat(".", 400))
	b := batch.NewBuilder(batch.Options{})
	b.Append(batch.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)})
	records, err := b.Build()
	if err != nil {
		r.failf("build a batch: %v", err)
		return
	}
	k := key{t.topic.ID, t.partition.ID}
	term := r.histories[k].current()
	r.load.ask(r.node(t.partition.Leader), produceRequest(t.topic.Name, k, records, 1), func(resp kmsg.Response) {
		if p := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]; p.ErrorCode == 0 && term.ended.IsZero() {
			term.acknowledged = append(term.acknowledged, acknowledgement{p.BaseOffset, value, time.Now()})
		}
	})
}
