//go:build integration

package upgrade

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

// transactionSettings give each internal topic one partition, with so many replicas.
func transactionSettings(replicas int) []string {
	return []string{
		"offsets.topic.num.partitions=1", fmt.Sprint("offsets.topic.replication.factor=", replicas),
		"transaction.state.log.num.partitions=1", fmt.Sprint("transaction.state.log.replication.factor=", replicas),
		"transaction.state.log.min.isr=1", "transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
		"auto.create.topics.enable=false", "auto.leader.rebalance.enable=false",
	}
}

// One kind of broker coordinates the transactions. The other leads the partitions and
// coordinates the group. Each follows the other's partitions.
func TestMixedTransactionsAcrossKinds(t *testing.T) {
	harness.Soak(t)
	brokers := []harness.Kind{harness.Kafka, harness.Klamm}
	c := harness.StartSplit(t, kinds(1, harness.Klamm), brokers, transactionSettings(2)...)
	for i, kind := range brokers {
		for _, version := range txntest.Protocols {
			name := fmt.Sprintf("%s-coordinates-%s", kind, version)
			t.Run(name, func(t *testing.T) {
				transactAcross(newWorld(t, c), name, version, int32(1+i), int32(2-i))
			})
		}
	}
}

// transactAcross uses name for the topic, the group and the transactional ID.
func transactAcross(w *harness.World, name string, version txntest.Protocol, coordinator, leader int32) {
	place := func(topic string, replicas ...int32) {
		w.T.Helper()
		w.Leader(topic)
		moveAndAwait(w, topic, replicas)
		electPreferred(w, topic)
	}
	w.CreateOn(name, []int32{leader, coordinator}, []int32{leader, coordinator})
	w.AwaitISR(name, 1, 2)
	w.Commit(name, name, 0)
	p := txntest.Start(w, name, version)
	place(protocol.OffsetsTopic, leader, coordinator)
	place(protocol.TransactionStateTopic, coordinator, leader)

	var committed []string
	offset, committedOffset := int64(0), int64(0)
	write := func(value string) {
		w.T.Helper()
		offset++
		p.Send(name, 0, value)
		p.Send(name, 1, value)
		p.SendOffset(name, name, offset)
	}
	commit := func(value string) {
		w.T.Helper()
		p.Commit()
		committed, committedOffset = append(committed, value), offset
	}
	check := func() {
		w.T.Helper()
		txntest.MustHaveCommitted(w, name, slices.Concat(committed, committed)...)
		if got := w.CommittedFor(name, name); got != committedOffset {
			w.T.Errorf("the group has offset %d, want %d", got, committedOffset)
		}
	}

	if version == txntest.V1 {
		if _, err := p.TryProduce(name, 0, "not added"); !errors.Is(err, protocol.ErrInvalidTxnState) && !errors.Is(err, protocol.ErrTransactionAbortable) {
			w.T.Errorf("a write to a partition outside the transaction returned %v", err)
		}
	}
	write("first")
	commit("first")
	write("aborted")
	p.Abort()
	check()

	write("fenced")
	zombie := p
	p = txntest.Start(w, name, version)
	if _, err := zombie.TryProduce(name, 0, "zombie"); !errors.Is(err, protocol.ErrInvalidProducerEpoch) {
		w.T.Errorf("a write of a fenced producer returned %v", err)
	}
	write("aborted by an operator")
	bootstrap := strings.Join(w.Bootstrap(), ",")
	if out := harness.MustRun(w.T, "txn", "list", "-b", bootstrap); strings.Count(out, "Ongoing") != 3 {
		w.T.Errorf("klamm txn list does not show three partitions:\n%s", out)
	}
	harness.MustRun(w.T, "txn", "abort", "--yes", name, "-b", bootstrap)
	check()

	p.Init(3*time.Second).Send(name, 0, "timed out")
	check()

	// All roles change sides while a transaction is open.
	p.Init(time.Minute)
	write("moved")
	place(protocol.TransactionStateTopic, leader, coordinator)
	place(protocol.OffsetsTopic, coordinator, leader)
	moveAndAwait(w, name, []int32{coordinator, leader}, []int32{coordinator, leader})
	electPreferred(w, name)
	commit("moved")
	check()
	verifyReplicas(w, name, protocol.TransactionStateTopic)
}

// One broker's directory goes from Kafka to klamm and back while transactions are open.
func TestMixedOpenTransactionsSurviveMigration(t *testing.T) {
	harness.Soak(t)
	w := newWorld(t, harness.StartSplit(t, kinds(1, harness.Klamm), kinds(1, harness.Kafka), transactionSettings(1)...))
	n := w.Node(1)
	// Each producer has its own topic and group. Those called "through" commit on Kafka
	// what they began there. Those called "twice" commit once on each kind.
	var through, twice []*txntest.Producer
	for _, version := range txntest.Protocols {
		through = append(through, txntest.Start(w, "through-"+version.String(), version))
		twice = append(twice, txntest.Start(w, "twice-"+version.String(), version))
	}
	all := slices.Concat(through, twice)
	write := func(value string, offset int64, producers ...*txntest.Producer) {
		t.Helper()
		for _, p := range producers {
			p.Send(p.TransactionalID, 0, value)
			p.SendOffset(p.TransactionalID, p.TransactionalID, offset)
		}
	}
	mustBeHeld := func(producers ...*txntest.Producer) {
		t.Helper()
		for _, p := range producers {
			if got := txntest.LastStableOffset(w, p.TransactionalID, 0); got != 0 {
				t.Errorf("%s has the last stable offset %d on %s, want 0", p.TransactionalID, got, n.Kind)
			}
		}
	}
	for _, p := range all {
		w.CreateOn(p.TransactionalID, []int32{1})
	}
	write("kafka", 1, all...)
	n.Stop()

	n.Become(harness.Klamm)
	n.Restart()
	mustBeHeld(all...)
	write("klamm", 2, all...)
	for _, p := range twice {
		p.Commit()
		txntest.MustHaveCommitted(w, p.TransactionalID, "kafka", "klamm")
		write("aborted", 3, p)
		p.Abort()
		write("klamm again", 4, p)
	}
	n.Stop()

	n.Become(harness.Kafka)
	n.Restart()
	mustBeHeld(through...)
	write("kafka again", 5, all...)
	for _, p := range all {
		p.Commit()
		want := []string{"kafka", "klamm", "kafka again"}
		if slices.Contains(twice, p) {
			want = slices.Insert(want, 2, "klamm again")
		}
		txntest.MustHaveCommitted(w, p.TransactionalID, want...)
		if got := w.CommittedFor(p.TransactionalID, p.TransactionalID); got != 5 {
			t.Errorf("group %s has offset %d, want 5", p.TransactionalID, got)
		}
	}
}

// After an epoch bump, klamm stores the previous epoch in a tagged field of its own. Kafka and the
// last release must load such a record, and klamm needs the field for a repeated request.
func TestMixedBumpedEpochSurvivesMigration(t *testing.T) {
	harness.Soak(t)
	releases := harness.Releases(t)
	for name, replace := range map[string]func(*harness.Node){
		"kafka":   func(n *harness.Node) { n.Become(harness.Kafka) },
		"release": func(n *harness.Node) { n.Use(harness.Release(t, releases[len(releases)-1])) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, harness.StartSplit(t, kinds(1, harness.Klamm), kinds(1, harness.Klamm), transactionSettings(1)...))
			n := w.Node(1)
			w.CreateOn("t", []int32{1})
			p := txntest.Start(w, "app", txntest.V2)
			retry := *p
			p.BumpEpoch(time.Minute)
			n.Stop()
			n.Restart()
			if retry.BumpEpoch(time.Minute); retry.ID != p.ID || retry.Epoch != p.Epoch {
				t.Fatalf("the repeated request got producer %d with epoch %d, want %d with %d", retry.ID, retry.Epoch, p.ID, p.Epoch)
			}
			n.Stop()
			replace(n)
			n.Restart()
			p.Send("t", 0, "value")
			p.Commit()
			txntest.MustHaveCommitted(w, "t", "value")
		})
	}
}

// inheritedTransactions are those that Kafka has left open when klamm took over its directory.
type inheritedTransactions struct {
	*harness.World
	producers      []*txntest.Producer
	began, written time.Time
}

// inheritTransactions returns once klamm has ended the first transaction. The producers do nothing meanwhile.
func inheritTransactions(t *testing.T, timeout time.Duration, stopKafka func(*harness.Node)) inheritedTransactions {
	harness.Soak(t)
	n := harness.Configured(t, harness.Kafka, transactionSettings(1)...)
	n.Format()
	n.Restart()
	w := n.World()
	w.CreateOn("t", []int32{1})
	w.Commit("group", "t", 1)
	w.Produce("t", "before")
	var producers []*txntest.Producer
	for _, version := range txntest.Protocols {
		producers = append(producers, txntest.New(w, version.String(), version).Init(timeout))
	}
	began := time.Now()
	for _, p := range producers {
		p.Send("t", 0, "open")
		p.SendOffset("group", "t", 9)
	}
	written := time.Now()
	w.Produce("t", "after")
	stopKafka(n)

	n.Become(harness.Klamm)
	n.Restart()
	w.Await("the last stable offset to move", func() bool { return txntest.LastStableOffset(w, "t", 0) > 1 })
	return inheritedTransactions{w, producers, began, written}
}

func TestMixedInheritedTransactionsTimeOut(t *testing.T) {
	const timeout, slack = 20 * time.Second, 10 * time.Second
	w := inheritTransactions(t, timeout, (*harness.Node).Stop)
	if time.Since(w.began) < timeout || time.Since(w.written) > timeout+slack {
		t.Errorf("the last stable offset moved after %v; the timeout is %v", time.Since(w.began), timeout)
	}
	w.expectAborted(protocol.ErrProducerFenced)
}

// Kafka records no boot ID, so its only replica may have lost power, and with it a part of a transaction.
func TestMixedTransactionsOfAKilledKafkaAbortBeforeTheirTimeout(t *testing.T) {
	w := inheritTransactions(t, 15*time.Minute, (*harness.Node).Kill)
	w.expectAborted(protocol.ErrInvalidProducerIDMapping)
}

func (w inheritedTransactions) expectAborted(commitError protocol.Error) {
	w.T.Helper()
	txntest.MustHaveCommitted(w.World, "t", "before", "after")
	if got := w.CommittedFor("group", "t"); got != 1 {
		w.T.Errorf("the group has offset %d, want 1", got)
	}
	for _, p := range w.producers {
		if err := p.TryEnd(true); !errors.Is(err, commitError) {
			w.T.Errorf("a commit of %s after the abort returned %v", p.TransactionalID, err)
		}
	}
}
