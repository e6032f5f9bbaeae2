package sim

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// settlingLimit is how long a healed cluster has to end its transactions. It is far above
// their timeout, because the network still delays some messages by many seconds.
const settlingLimit = time.Minute

// settle runs an actor until its check finds nothing wrong, or fails with the last finding.
func (l *ledger) settle(check func(a *actor) (wrong string)) { l.settleWithin(settlingLimit, check) }

func (l *ledger) settleWithin(limit time.Duration, check func(a *actor) (wrong string)) {
	wrong := "the check did not finish"
	l.w.act(func(a *actor) {
		for ; !a.ended; a.sleep(200*time.Millisecond, 500*time.Millisecond) {
			if wrong = check(a); wrong == "" {
				return
			}
		}
	})
	if l.w.drive(limit, func() bool { return wrong == "" }); wrong != "" {
		l.w.failf("%v after the cluster was whole, %s", limit, wrong)
	}
}

// awaitClosed requires every transaction to end, at the coordinators and in the partitions.
func (l *ledger) awaitClosed() {
	l.settle(func(a *actor) string {
		if wrong := l.openAtCoordinators(a); wrong != "" {
			return wrong
		}
		return cmp.Or(l.w.check.missing(), l.openInLogs())
	})
}

func (l *ledger) openAtCoordinators(a *actor) string {
	states := map[string]string{}
	for _, n := range l.w.brokers() {
		if n.gone {
			continue
		}
		resp, ok := a.call(n, kmsg.NewPtrListTransactionsRequest()).(*kmsg.ListTransactionsResponse)
		if !ok || resp.ErrorCode != 0 {
			return fmt.Sprintf("node %d does not list its transactions", n.id)
		}
		for _, t := range resp.TransactionStates {
			states[t.TransactionalID] = t.TransactionState
		}
	}
	for _, p := range l.producers {
		state, known := states[p.id]
		if (known || p.initialized) && !slices.Contains([]string{"Empty", "CompleteCommit", "CompleteAbort"}, state) {
			return fmt.Sprintf("a transaction is left open: the state of %s is %q", p.id, state)
		}
	}
	return ""
}

func (l *ledger) openInLogs() string {
	for _, name := range []string{ledgerTopic, protocol.OffsetsTopic} {
		topic, ok := l.w.check.newestImage().Topic(name)
		if !ok {
			return name + " is not created"
		}
		for p := range topic.Partitions() {
			for _, id := range p.Replicas {
				if log := l.w.check.log(id, topic, p.ID); log == nil || log.LastStableOffset(log.LEO()) < log.LEO() {
					return fmt.Sprintf("a transaction is left open in %s-%d at node %d", name, p.ID, id)
				}
			}
		}
	}
	return ""
}

// finalCompacted requires the replicas of a compacted partition to have the same last
// committed value for each key, and those of the ledger to agree with the evidence.
func (c *checks) finalCompacted(topic *metadata.Topic, p *metadata.Partition) {
	var first map[string]string
	for i, id := range p.Replicas {
		log := c.log(id, topic, p.ID)
		replica := fmt.Sprintf("%s-%d at node %d", topic.Name, p.ID, id)
		records := c.committedRecords(replica, key{topic.ID, p.ID}, log)
		last := lastValues(records)
		if i == 0 {
			first = last
		} else if !maps.Equal(last, first) {
			c.w.failf("invariant 2: %s has the last values %q, and node %d has %q", replica, last, p.Replicas[0], first)
		}
		if topic.Name == ledgerTopic {
			c.w.load.ledger.checkReplica(replica, p.ID, records, last)
		}
		if log.CompactionState().FirstDirtyOffset > 0 && transactional(topic.Name) {
			*map[string]*int{
				ledgerTopic: &c.compactedLedgers, protocol.OffsetsTopic: &c.compactedOffsets, protocol.TransactionStateTopic: &c.compactedStates,
			}[topic.Name]++
		}
	}
}

// lastValues returns the state that the records of a compacted partition leave.
func lastValues(records []keyedRecord) map[string]string {
	last := map[string]string{}
	for _, r := range records {
		last[r.key] = r.value
	}
	maps.DeleteFunc(last, func(_, value string) bool { return value == "" }) // tombstones
	return last
}

// committedRecords returns a log's records without those of aborted transactions. It goes
// by the markers, where consumers go by the index of aborted transactions.
func (c *checks) committedRecords(replica string, k key, log *storage.Log) []keyedRecord {
	content, err := c.contentFrom(k, log, 0)
	if err != nil {
		c.w.failf("read %s: %v", replica, err)
	}
	return c.resolve(c.batches(content), func(producerID int64) bool {
		c.w.failf("invariant 6: %s has records of producer %d without a marker", replica, producerID)
		return false
	})
}

// resolve returns the committed records of batches. commits decides the transactions without a marker.
func (c *checks) resolve(batches []batch.Batch, commits func(producerID int64) bool) (committed []keyedRecord) {
	open := map[int64][]keyedRecord{} // by producer ID
	for _, b := range batches {
		switch commit, isMarker := c.marker(b); {
		case isMarker:
			if commit {
				committed = append(committed, open[b.ProducerID()]...)
			}
			delete(open, b.ProducerID())
		case !b.IsTransactional():
			committed = append(committed, c.keyedRecords(b)...)
		case b.RecordCount() > 0:
			open[b.ProducerID()] = append(open[b.ProducerID()], c.keyedRecords(b)...)
		}
	}
	for producerID, records := range open {
		if commits(producerID) {
			committed = append(committed, records...)
		}
	}
	slices.SortFunc(committed, func(a, b keyedRecord) int { return cmp.Compare(a.offset, b.offset) })
	return committed
}

// checkReplica takes a replica's committed records as evidence, and requires each
// producer's key to have the value of its last committed write. The caller holds the lock of the checks.
func (l *ledger) checkReplica(replica string, partition int32, records []keyedRecord, last map[string]string) {
	l.read(l.w.check.newest, replica, partition, 0, math.MaxInt64, records)
	want := map[string]string{}
	for _, w := range l.writes[partition] {
		if w.txn.committed != "" && !w.isLost {
			want[w.txn.producer] = w.value
		}
	}
	for _, p := range l.producers {
		if last[p.id] != want[p.id] {
			l.w.failf("invariant 6: in %s the last value of %s is %q, and %q was committed last", replica, p.id, last[p.id], want[p.id])
		}
	}
}

// checkReaders has a new consumer read everything, and requires each group's offset to be
// that of its last committed transaction.
func (l *ledger) checkReaders() {
	for partition := range int32(ledgerPartitions) {
		end, position := int64(0), int64(0)
		for _, w := range l.writes[partition] {
			end = max(end, w.offset+1)
		}
		l.settle(func(a *actor) string {
			for position < end {
				before := position
				if position = l.fetch(a, partition, position); position == before {
					return fmt.Sprintf("a consumer of %s-%d stays at offset %d of %d", ledgerTopic, partition, position, end)
				}
			}
			return ""
		})
	}
	for _, p := range l.producers {
		l.settle(func(a *actor) string { return l.wrongOffset(a, p) })
		for _, t := range p.txns {
			if t.committed == "" {
				l.w.check.counts.aborted++
			} else {
				l.w.check.counts.committed++
			}
		}
	}
}

// wrongOffset says why a group's stable offset is not that of its last committed transaction, or returns "".
func (l *ledger) wrongOffset(a *actor, p *txnProducer) string {
	got, ok := l.fetchOffset(a, p) // It is the only evidence of a commit whose records an election has taken.
	committed := slices.DeleteFunc(slices.Clone(p.txns), func(t *transaction) bool { return t.committed == "" || !t.hasOffset })
	if want := l.lastKeptOffset(committed); !ok || got != want {
		return fmt.Sprintf("invariant 7: the stable offset of %s is %d (served: %t), and its last committed transaction has %d", p.id, got, ok, want)
	}
	return ""
}
