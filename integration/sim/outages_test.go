package sim

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
)

const outagesPerSeed = 4

// outages cuts the power of all nodes under load, and checks invariant 27 after each cut.
type outages struct {
	*world
	feed  *feed
	cutAt time.Time // of the last outage
}

func newOutages(d *driver, seed uint64) *outages {
	m := mix{
		outages: true, transactions: true, shares: true, synced: seed%4 == 3,
		brokers: 3, controllers: 3, combined: d.rng.IntN(2) == 0, evidence: true, roundTrip: drawRoundTrip(d.rng),
	}
	return &outages{world: d.addWorld(seed, m)}
}

func (o *outages) run() *world {
	defer o.end()
	o.boot()
	o.drive(time.Minute, func() bool { return o.check.newestImage().NumTopics() == 6 && o.check.whole() })
	if !o.mix.synced && o.rng.IntN(2) == 0 {
		// The coordinator then remembers all that the partitions forget.
		o.load.setConfig(o.load.anyBroker(), kmsg.ConfigResourceTypeTopic, protocol.TransactionStateTopic, "flush.messages", new("1"))
	}
	o.feed = startFeed(o.world)
	o.load.ledger.settle(func(*actor) string { return o.feed.uncommitted() })
	o.writeBack(func(protocol.TopicPartition) bool { return true }) // a group without any offset starts anew
	o.load.startTransactions()
	o.load.queue = startQueue(o.world)
	o.load.repeat(10*time.Millisecond, 200*time.Millisecond, func() {
		if t, ok := o.load.anyPartition(false); ok {
			o.writeBack(func(tp protocol.TopicPartition) bool {
				return tp.Topic == t.topic.Name && tp.Partition == t.partition.ID
			})
		}
	})
	for i := 0; i < outagesPerSeed && o.failure() == ""; i++ {
		o.drive(o.between(500*time.Millisecond, 2*time.Second), nil)
		o.inject("all nodes lose power", o.suffer)
	}
	o.load.stop()
	o.load.queue.done = true
	o.load.ledger.awaitClosed()
	if o.mix.synced {
		o.load.ledger.checkReaders()
	}
	return o.world
}

// suffer returns when the cluster has recovered from an outage.
func (o *outages) suffer() {
	away := o.cut()
	o.checkAfterCut()
	if away != nil {
		away.start()
	}
	o.load.ledger.settle(func(*actor) string { return o.lacksReplicas(3) })
}

// writeBack makes the files of some logs durable on all brokers, as a kernel does without their knowledge.
func (o *outages) writeBack(selects func(protocol.TopicPartition) bool) {
	for _, n := range o.brokers() {
		l := n.running()
		if l == nil || l.store == nil {
			continue
		}
		for tp, log := range l.store.Logs() {
			if !selects(tp) {
				continue
			}
			entries, err := n.fs.ReadDir(log.Path())
			n.must(err)
			for _, e := range entries {
				n.must(durable.SyncFile(n.fs, filepath.Join(log.Path(), e.Name)))
			}
			n.must(n.fs.SyncDir(log.Path()))
			n.must(n.fs.SyncDir(filepath.Dir(log.Path())))
		}
	}
}

// cut takes the power of all nodes, and waits until the cluster serves again. In flush mode, it may
// return a broker that stays away.
func (o *outages) cut() (away *node) {
	o.cutAt, o.load.ledger.inOutage = time.Now(), true
	if o.mix.losesRecords() {
		o.load.ledger.lostBefore = o.cutAt
	} else if o.rng.IntN(2) == 0 {
		away = o.load.anyBroker()
	}
	for _, n := range o.nodes {
		if o.rng.IntN(4) == 0 {
			n.kill(o.rng)
		} else {
			n.cutPower()
		}
		if n != away {
			o.after(o.between(100*time.Millisecond, time.Second), "", n.start)
		}
	}
	if o.rng.IntN(3) == 0 {
		o.interruptRecovery(away)
	}
	o.drive(time.Second, nil)
	var awaitedSince time.Time
	o.load.ledger.settle(func(*actor) string {
		if away == nil || !o.awaitsReplicaAfterHole() {
			awaitedSince = time.Time{}
		} else if awaitedSince.IsZero() {
			awaitedSince = time.Now()
		} else if time.Since(awaitedSince) > electionPatience {
			o.after(0, "", away.start)
			away = nil
		}
		return o.lacksReplicas(2)
	})
	o.load.ledger.inOutage = false
	return away
}

// electionPatience outlasts the registration of the brokers, and the controller's wait of 3 s for the absent one's report.
const electionPatience = 10 * time.Second

// awaitsReplicaAfterHole reports whether a partition has no leader, and recovery has cut a complete batch from the log of
// its last leader. A power loss that writes batches out of order looks like damage to synced records, so that replica
// cannot prove that the broker that is away has no more.
func (o *outages) awaitsReplicaAfterHole() bool {
	for t := range o.check.newestImage().Topics() {
		for p := range t.Partitions() {
			if p.Leader >= 0 || len(p.ELR) == 0 || len(p.LastKnownELR) == 0 {
				continue
			}
			lastLeader := p.LastKnownELR[0]
			if log := o.check.log(lastLeader, t, p.ID); log != nil && log.Recovery().Cut && !log.Recovery().Torn {
				return true
			}
		}
	}
	return false
}

// interruptRecovery cuts the power again once the brokers have registered, but before any has reported its logs.
func (o *outages) interruptRecovery(away *node) {
	o.net.gate = func(m *message) bool { return m.key == int16(kmsg.BrokerHeartbeat) }
	isUnregistered := func(n *node) bool { return n != away && (n.dead() || n.running().broker.Epoch() < 0) }
	o.drive(time.Minute, func() bool { return !slices.ContainsFunc(o.brokers(), isUnregistered) })
	o.tracef("all nodes lose power again")
	for _, n := range o.nodes {
		if n != away {
			n.cutPower()
			o.after(o.between(100*time.Millisecond, time.Second), "", n.start)
		}
	}
	o.net.gate, o.net.gated = nil, nil
}

// lacksReplicas names a partition that has fewer running replicas in its ISR, as a running broker sees it.
func (o *outages) lacksReplicas(count int) string {
	isGone := func(id protocol.NodeID) bool { return o.node(id).listens(protocol.BrokerListener) == 0 }
	for _, n := range o.brokers() {
		if n.dead() {
			continue
		}
		if isGone(n.id) {
			return fmt.Sprintf("broker %d does not serve", n.id)
		}
		img := n.running().broker.Image()
		isOld := func(id protocol.NodeID) bool {
			b, _ := img.Broker(id)
			return isGone(id) || b.Epoch != o.node(id).running().broker.Epoch()
		}
		for t := range img.Topics() {
			for p := range t.Partitions() {
				if len(p.ISR) < count || slices.ContainsFunc(p.ISR, isOld) {
					return fmt.Sprintf("%s-%d does not recover: %s", t.Name, p.ID, brief(p))
				}
			}
		}
	}
	return ""
}

func (o *outages) checkAfterCut() {
	ledger := &o.load.ledger
	ledger.settle(func(*actor) string { return cmp.Or(o.stuckProducer(), o.feed.behind(o.cutAt)) })
	until := time.Now()
	ledger.settle(func(*actor) string {
		return cmp.Or(o.missingTransaction(until), o.feed.skipped(o.cutAt, until), o.oldOpenTransaction())
	})
	if o.failure() == "" {
		o.checkAccount()
	}
}

func (o *outages) stuckProducer() string {
	for _, p := range o.load.ledger.producers {
		if !slices.ContainsFunc(p.txns, func(t *transaction) bool { return t.acked && t.began.After(o.cutAt) }) {
			return fmt.Sprintf("invariant 27: %s has committed nothing since the outage", p.id)
		}
	}
	return ""
}

// committedValues returns the values that the leader of a partition has outside of transactions, or in committed ones.
func (w *world) committedValues(topic string, partition int32) map[string]bool {
	t, _ := w.check.newestImage().Topic(topic)
	values := map[string]bool{}
	leader, _ := w.leaderOf(topic, partition)
	if leader == nil {
		return values
	}
	content, err := w.check.contentFrom(key{t.ID, partition}, w.check.log(leader.id, t, partition), 0)
	leader.must(err)
	for _, r := range w.check.resolve(w.check.batches(content), func(int64) bool { return false }) {
		values[r.value] = true
	}
	return values
}

// missingTransaction names a transaction from after the outage that was acknowledged before a time and
// lacks a record. It fails the run if a record is committed although its producer never asked for that.
func (o *outages) missingTransaction(until time.Time) (wrong string) {
	for partition, writes := range o.load.ledger.writes {
		committed := o.committedValues(ledgerTopic, int32(partition))
		for _, w := range writes {
			t := w.txn
			mustLast := o.mix.synced || t.endSentAt.After(o.cutAt)
			switch {
			case committed[w.value] && !t.commitSent:
				o.failf("invariant 27: %s is committed, although its producer has not committed it", w.value)
			case !committed[w.value] && mustLast && t.acked && t.ackedAt.Before(until):
				wrong = fmt.Sprintf("invariant 27: %s is missing, although its commit was acknowledged", w.value)
			}
		}
	}
	return wrong
}

// oldOpenTransaction names a transaction from before the outage that holds back consumers.
func (o *outages) oldOpenTransaction() string {
	for _, n := range o.brokers() {
		if n.dead() {
			continue
		}
		for p := range n.running().repl.Partitions() {
			for _, open := range p.OpenTransactions() {
				if open.Inherited {
					return "invariant 27: a transaction from before the outage stays open"
				}
			}
		}
	}
	return ""
}

// checkAccount requires each broker to list every loss of the feed under one problem, and none in flush mode.
func (o *outages) checkAccount() {
	lost := o.feed.takeLost()
	o.check.lostRecords += len(lost)
	for _, n := range o.brokers() {
		if n.dead() {
			continue
		}
		l := n.running()
		losses := l.repl.ElectionLosses()
		for _, offset := range lost {
			if !slices.ContainsFunc(losses, func(l logreport.Loss) bool { return l.Topic == feedTopic && l.From <= offset && l.Time.After(o.cutAt) }) {
				o.failf("invariant 27: %s-0 has lost offset %d, and broker %d lists %v", feedTopic, offset, n.id, losses)
			}
		}
		problems := slices.DeleteFunc(l.problems(), func(p problem.Problem) bool { return p.Kind != problem.RecordsLost })
		if o.mix.synced && len(problems) > 0 || !o.mix.synced && len(problems) != 1+len(l.repl.Losses()) {
			o.failf("invariant 27: with flush mode %t, broker %d reports %v", o.mix.synced, n.id, problems)
		}
	}
}
