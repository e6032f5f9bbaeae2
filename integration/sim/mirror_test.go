package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

const (
	mirrorName = "old"
	// ownPrefix begins the values and the transactional IDs of the target's clients.
	ownPrefix = "own-"
	// sourceStall is how long a broker waits for a response of the source.
	sourceStall = 15 * time.Second
)

func isOwn(value string) bool { return strings.HasPrefix(value, ownPrefix) }

// mirror is a run of two clusters. The source has the usual load, with transactions, and the
// target copies its topics and groups. Only the driver and its actors use it.
type mirror struct {
	source, target *world
	// copiesWild is unset in some seeds, because wild topics often lack a leader, for which the group offsets wait.
	copiesWild bool
	// closing is set once the promotion or the failover has begun, and failsOver if it is a failover.
	closing, failsOver bool
	// makesGaps lets applications delete input that the target lacks. Few seeds do, because a gap excuses a skipped record.
	makesGaps bool
	// overlaps is set while long transactions overlap on the source.
	overlaps bool

	// deletable is how far clients have asked the source to delete records.
	deletable map[protocol.TopicPartition]int64
	// scanned is how far the target's committed records were looked at.
	scanned map[protocol.TopicPartition]int64

	applications []*application
	// progress is the application whose copied offsets are checked continuously, and tried the one with a trial.
	progress, tried *application
	// offsetsMs is the time of the copied group offsets, as the brokers reported it before the topics were paused.
	offsetsMs int64
}

func newMirror(d *driver, seed uint64) *mirror {
	from, to := newMix(d.rng), newMix(d.rng)
	from.calm()
	to.calm()
	if seed%8 >= 4 { // a round of group offsets needs all leaders of both clusters
		from.gap, to.gap = 3*from.gap, 3*to.gap
	}
	from.transactions, to.transactions, to.mirrors = true, true, true
	to.earlyFencing = seed%earlyFencingEvery == 0
	from.shares = seed%7 < 2
	m := &mirror{
		source:     d.addWorld(seed, from),
		copiesWild: seed%4 != 0,
		makesGaps:  seed%5 == 4,
		overlaps:   seed%5 < 2,
	}
	m.addTarget(d, to)
	return m
}

func (m *mirror) addTarget(d *driver, to mix) {
	m.deletable, m.scanned = map[protocol.TopicPartition]int64{}, map[protocol.TopicPartition]int64{}
	m.target = d.addWorld(^m.source.seed, to) // with the same seed, the topics would get the same IDs
	m.target.mirror, m.target.afterStep = m, m.step
	m.target.check.mirrored = map[mirrorEvent]int{}
}

// run returns the target. Even seeds fail over amid the faults, and odd ones promote a complete copy.
func (m *mirror) run() *world {
	source, target := m.source, m.target
	defer source.end()
	defer target.end()
	source.boot()
	target.boot()
	target.act(m.create)
	target.drive(2*time.Second, nil)
	m.startLoad()
	target.drive(source.mix.during, nil)
	if source.seed%2 == 0 {
		m.failOver()
	}
	source.load.stop()
	source.heal()
	weights := target.mix.faults
	target.mix.faults = nil
	target.heal()
	m.endOverlaps()
	source.checkHealed()
	if !m.closing {
		source.load.ledger.settle(m.compare)
		source.load.ledger.settle(m.commitLast)
		// The command refuses to promote such a copy, and advises a failover.
		target.mix.faults, m.closing, m.failsOver = weights, true, m.lacksMarker()
		target.act(m.close)
		target.drive(3*time.Second, nil)
		target.mix.faults = nil
		target.heal()
	}
	target.load.ledger.settle(m.unpromoted)
	target.drive(2*time.Second, nil) // the clients write
	target.load.stop()
	target.checkHealed()
	target.load.ledger.settle(m.checkPositions)
	m.final()
	return target
}

// failOver does nothing unless the topics exist that the target's clients need. The run then ends with a promotion.
func (m *mirror) failOver() {
	w := m.target
	for _, name := range []string{"safe0", "safe1", ledgerTopic, inputTopic} {
		if !has(w.check.newestImage(), name) {
			return
		}
	}
	m.closing, m.failsOver = true, true
	sourceLost := w.rng.IntN(3) > 0
	w.tracef("fail over, the source is lost: %t", sourceLost)
	if sourceLost {
		m.source.net.gate = func(message *message) bool { return message.conn.fromID() > foreign }
	}
	w.act(m.close)
	w.drive(5*time.Second, nil)
}

// mirrorSource is host.Platform.MirrorSource on the source's network.
func (l *life) mirrorSource(string) (host.MirrorSource, error) {
	source := l.n.w.mirror.source
	way := host.MirrorSource{Dial: func(ctx context.Context, address string, _ bool) (host.Conn, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		c, err := source.net.dial(ctx, l.n, address)
		if err != nil {
			return nil, err
		}
		return peerConn{c, sourceStall}, nil
	}}
	for _, n := range source.brokers() {
		way.Bootstrap = append(way.Bootstrap, hostPort(n.id, protocol.BrokerListener))
	}
	return way, nil
}

func (m *mirror) startLoad() {
	source, target := &m.source.load, &m.target.load
	m.startFaults()
	source.start()
	source.repeat(200*time.Millisecond, 3*time.Second, m.deleteRecords)
	source.repeat(time.Second, 6*time.Second, m.diverge)
	m.startApplications()
	if m.overlaps {
		m.startOverlaps()
	}

	target.startTransactions()
	target.repeat(100*time.Millisecond, time.Second, m.administer)
	m.target.act(m.write)
	m.target.act(m.followProgress)
}

// startFaults gives every third seed a quiet start. Few rounds end amid faults, so most failovers
// would otherwise find the groups at the log start.
func (m *mirror) startFaults() {
	var quiet time.Duration
	if m.source.seed%3 == 2 {
		quiet = 15 * time.Second
	}
	for _, w := range m.source.worlds {
		slow, stray := w.mix.slow, w.mix.stray
		w.mix.slow, w.mix.stray = 0, 0
		w.after(quiet, "", func() { w.mix.slow, w.mix.stray = slow, stray })
		w.startFaults(quiet)
	}
	m.source.after(quiet, "", func() {
		m.source.load.repeat(time.Second, 10*time.Second, func() { m.source.inject("cut between the clusters", m.cutBetween) })
	})
}

// links returns those between the clusters, on the source's network.
func (m *mirror) links() (links [][2]protocol.NodeID) {
	for _, from := range m.target.brokers() {
		for _, to := range m.source.brokers() {
			links = append(links, [2]protocol.NodeID{foreign + from.id, to.id}, [2]protocol.NodeID{to.id, foreign + from.id})
		}
	}
	return links
}

// cutBetween cuts all links between the clusters, or some.
func (m *mirror) cutBetween() {
	w, links := m.source, m.links()
	if w.rng.IntN(3) > 0 {
		links = slices.DeleteFunc(links, func([2]protocol.NodeID) bool { return w.rng.IntN(4) > 0 })
	}
	w.cutLinks(links)
}

func (m *mirror) deleteRecords() {
	w := m.source
	t, ok := w.load.anyPartition(true)
	if !ok || t.partition.Leader < 0 {
		return
	}
	tp := protocol.TopicPartition{Topic: t.topic.Name, Partition: t.partition.ID}
	m.deleteBelow(w.node(t.partition.Leader), tp, w.rng.Int64N(w.check.end(key{t.topic.ID, tp.Partition})+1))
}

func (m *mirror) deleteBelow(leader *node, tp protocol.TopicPartition, offset int64) {
	w := m.source
	m.deletable[tp] = max(m.deletable[tp], offset)
	w.tracef("delete the records of %s below %d", tp, offset)
	w.load.ask(leader, &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: tp.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: tp.Partition, Offset: offset}},
	}}}, nil)
}

// diverge makes a wild partition of the source lose its last records, as an unclean election does, which the usual
// load rarely achieves. Its leader commits records alone, and then leaves the partition to a stale follower.
func (m *mirror) diverge() {
	w := m.source
	t, ok := w.load.anyPartition(true)
	if !ok || len(t.partition.ISR) < 2 || t.partition.Leader < 0 || w.seed%4 != 1 {
		return
	}
	leader := w.node(t.partition.Leader)
	var links [][2]protocol.NodeID
	for _, n := range w.brokers() {
		links = append(links, [2]protocol.NodeID{n.id, leader.id})
	}
	w.act(func(a *actor) {
		w.tracef("%s-%d diverges", t.topic.Name, t.partition.ID)
		w.load.setConfig(leader, kmsg.ConfigResourceTypeTopic, t.topic.Name, "unclean.leader.election.enable", new("true"))
		w.net.setCut(links, true)
		for range 1 + w.rng.IntN(3) {
			w.load.produceTo(t)
		}
		a.sleep(3*maxLag/2, 2*maxLag)
		if w.rng.IntN(3) > 0 { // Otherwise the mirror sees a source that is too short, and needs no comparison.
			w.net.setCut(m.links(), true)
			defer w.net.reopen()
			defer w.net.setCut(m.links(), false)
		}
		if !a.ended && !w.load.stopped && leader.listens(protocol.BrokerListener) != 0 {
			leader.shutDown()
			w.after(2*sessionTimeout, "", func() { w.comeBack(leader) })
		}
		a.sleep(time.Second, sessionTimeout)
		w.net.setCut(links, false)
		w.net.reopen()
		for n := w.rng.IntN(8); n > 0 && !a.ended && !w.load.stopped; n-- { // the source may outgrow the copy
			if p, ok := w.check.newestImage().Partition(protocol.TopicPartition{Topic: t.topic.Name, Partition: t.partition.ID}); ok {
				w.load.produceTo(target{t.topic, p})
			}
			a.sleep(50*time.Millisecond, 500*time.Millisecond)
		}
	})
}

// requestor sends an actor's requests to one broker.
type requestor struct {
	*actor
	to *node
}

func (r requestor) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if resp := r.call(r.to, req); resp != nil {
		return resp, nil
	}
	return nil, errors.New("no response has arrived")
}

func (m *mirror) send(a *actor, change mirrorstate.Change) {
	change.Mirror = mirrorName
	err := change.Send(a.w.done, requestor{a, a.w.load.anyBroker()}.Request)
	if !a.ended {
		a.w.tracef("change %s: %v", mirrorstate.Encode(change), err)
	}
}

// create gives the cluster the defaults of safe topics, and then creates the mirror.
func (m *mirror) create(a *actor) {
	w, defaults := m.target, [][2]string{{"min.insync.replicas", "2"}}
	if w.mix.synced {
		defaults = append(defaults, [2]string{"log.flush.interval.messages", "1"})
	}
	for _, d := range defaults {
		for value := ""; !a.ended && value != d[1]; value, _ = w.check.newestImage().Config(metadata.Resource{Type: metadata.ResourceBroker}, d[0]) {
			w.load.setConfig(w.load.anyBroker(), kmsg.ConfigResourceTypeBroker, "", d[0], &d[1])
			a.sleep(100*time.Millisecond, 300*time.Millisecond)
		}
	}
	if m.overlaps { // the first copy must meet open transactions
		a.sleep(longTransaction/2, longTransaction)
	}
	definition := mirrorstate.Definition{Name: mirrorName, ClusterID: m.source.clusterID, Topics: "safe.*|" + ledgerTopic + "|" + inputTopic, Groups: ".*"}
	if m.copiesWild {
		definition.Topics = ".*"
	}
	for ; !a.ended && !mirrorstate.IsActive(w.check.newestImage()); a.sleep(100*time.Millisecond, 300*time.Millisecond) {
		m.send(a, mirrorstate.Change{Create: &definition})
	}
}

// anyCopy draws a partition of the target that comes from the source.
func (m *mirror) anyCopy() (target, bool) {
	t, ok := m.target.load.anyPartition(false)
	return t, ok && !mirrorstate.IsInternal(t.topic.Name)
}

// administer makes a copy's segments small, moves it, or elects its preferred leader. It ends with the faults,
// because each new leader waits anew before it stops a partition whose source is too short.
func (m *mirror) administer() {
	w := m.target
	t, ok := m.anyCopy()
	if !ok || w.mix.faults == nil {
		return
	}
	_, small := w.check.newestImage().Config(metadata.Resource{Type: metadata.ResourceTopic, Name: t.topic.Name}, segmentBytesKey)
	switch {
	case !small:
		w.load.setConfig(w.load.anyBroker(), kmsg.ConfigResourceTypeTopic, t.topic.Name, segmentBytesKey, w.segmentBytes(t.topic.Name))
	case w.rng.IntN(2) == 0:
		var replicas []int32
		for _, i := range w.rng.Perm(w.mix.brokers)[:3] {
			replicas = append(replicas, int32(w.brokers()[i].id))
		}
		w.load.alterAssignments(t, replicas)
	default:
		w.load.elect(t.topic.Name, t.partition.ID, false)
	}
}

// write is a client of the target that does not wait for the promotion.
func (m *mirror) write(a *actor) {
	w := m.target
	for n := 0; !a.ended && !w.load.stopped; a.sleep(50*time.Millisecond, 300*time.Millisecond) {
		t, ok := m.anyCopy()
		if !ok || t.partition.Leader < 0 || t.topic.Name == ledgerTopic {
			continue
		}
		n++
		at, value := key{t.topic.ID, t.partition.ID}, fmt.Sprint(ownPrefix, n)
		w.load.ask(w.node(t.partition.Leader), produceRequest(t.topic.Name, at, w.keyedBatch(batch.Options{}, keyedRecord{value: value}), -1), func(resp kmsg.Response) {
			if p := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]; p.ErrorCode == 0 {
				w.check.acknowledged(at, t.topic.Name, p.BaseOffset, value, -1)
			}
		})
	}
}
