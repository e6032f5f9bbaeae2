package sim

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// ledger records what the transactions wrote, and collects evidence of their outcomes
// from producers, consumers and logs. All evidence about a transaction must agree
// (invariants 6 and 7). Only the driver and its actors use it.
type ledger struct {
	w         *world
	producers []*txnProducer
	writes    [ledgerPartitions][]*write // in the order of sending
	byValue   map[string]*write
	// lostBefore is the time of the last outage that may have lost records.
	lostBefore time.Time
	inOutage   bool
}

type transaction struct {
	producer  string
	number    int64
	writes    []*write
	hasOffset bool
	offset    partOfTransaction // if hasOffset
	decision  partOfTransaction
	// sharesEpoch is set under the old protocol, in which a producer keeps its epoch for its next transaction.
	sharesEpoch bool

	began      time.Time
	commitSent bool
	endSentAt  time.Time
	// committed and aborted are the first evidence of each outcome, or "".
	committed, aborted string
	// ackedIn is the leader epoch of __consumer_offsets when the commit was acknowledged.
	ackedIn protocol.LeaderEpoch
	acked   bool
	ackedAt time.Time
}

func (t *transaction) String() string { return fmt.Sprintf("%s/%d", t.producer, t.number) }

// write is one batch of a transaction.
type write struct {
	txn       *transaction
	partition int32
	value     string // of both records, and the key of the first
	offset    int64  // of the first record, or -1 while it is unknown
	part      partOfTransaction
	// isLost is set once a reader has lacked the write because of mayBeLost.
	isLost bool
}

// partOfTransaction is a write, a group's offset or a record of the coordinator, as far as an unclean election can affect it.
type partOfTransaction struct {
	tp protocol.TopicPartition
	// uncleanEpoch is the result of lastUncleanElection before the part was sent.
	uncleanEpoch protocol.LeaderEpoch
	// isRead is set once a reader has had the part.
	isRead bool
}

func (l *ledger) newPart(topic string, partition int32) partOfTransaction {
	part := partOfTransaction{tp: protocol.TopicPartition{Topic: topic, Partition: partition}}
	part.uncleanEpoch = part.lastUncleanElection(l.w.check.newestImage())
	return part
}

// lastUncleanElection returns the leader epoch of the partition's last unclean election, or 0.
func (p *partOfTransaction) lastUncleanElection(img *metadata.Image) protocol.LeaderEpoch {
	return img.UncleanElections(p.tp).Last().LeaderEpoch
}

// hasMetUncleanElection reports whether the partition has had an unclean election since the part was sent.
func (p *partOfTransaction) hasMetUncleanElection(img *metadata.Image) bool {
	return p.lastUncleanElection(img) > p.uncleanEpoch
}

func (l *ledger) add(t *transaction, partition int32) *write {
	w := &write{txn: t, partition: partition, value: fmt.Sprintf("%v/%d", t, len(t.writes)), offset: -1}
	w.part = l.newPart(ledgerTopic, partition)
	t.writes, l.writes[partition], l.byValue[w.value] = append(t.writes, w), append(l.writes[partition], w), w
	return w
}

// mayBeLost reports whether a partition may abort its part of a committed transaction. Injected errors can make all of
// its replicas suspect, or those of the coordinator, and the load can unregister their brokers. After the unclean election,
// nobody can tell an open transaction of the old protocol from another one of the same epoch (docs/reference/transactions.md).
func (l *ledger) mayBeLost(img *metadata.Image, t *transaction, part *partOfTransaction) bool {
	hasFailedDisk := slices.ContainsFunc(l.w.nodes, func(n *node) bool { return n.lastFailedLife.Load() > 0 })
	mayElectUncleanly := l.w.mix.diskErrors || hasFailedDisk || l.w.load.hasUnregistered
	if !mayElectUncleanly || !t.sharesEpoch || part.isRead {
		return false
	}
	return part.hasMetUncleanElection(img) || t.decision.hasMetUncleanElection(img)
}

// locate records where a write is, which is in one place and after the transaction's
// earlier writes.
func (l *ledger) locate(w *write, offset int64) {
	if w.txn.began.Before(l.lostBefore) {
		return
	}
	if w.offset >= 0 && w.offset != offset {
		l.w.failf("invariant 5: %s is at offset %d, and at offset %d", w.value, w.offset, offset)
	}
	w.offset = offset
	for _, earlier := range w.txn.writes[:slices.Index(w.txn.writes, w)] {
		if earlier.partition == w.partition && earlier.offset > offset {
			l.w.failf("invariant 6: %s is at offset %d, before %s", w.value, offset, earlier.value)
		}
	}
}

func (l *ledger) acknowledge(t *transaction) {
	if p, ok := offsetsPartition(l.w.check.newestImage()); ok {
		t.ackedIn = p.LeaderEpoch
	}
	t.acked, t.ackedAt = true, time.Now()
	l.outcome(t, true, "its commit was acknowledged")
}

// outcome adds evidence that a transaction is committed, or that it is aborted.
func (l *ledger) outcome(t *transaction, committed bool, evidence string) {
	if committed {
		t.committed = cmp.Or(t.committed, evidence)
	} else {
		t.aborted = cmp.Or(t.aborted, evidence)
	}
	switch {
	case committed && !t.commitSent:
		l.w.failf("invariant 6: the producer has not committed %v, and %s", t, evidence)
	case t.committed != "" && t.aborted != "":
		l.w.failf("invariant 6: %v is committed, since %s, and aborted, since %s", t, t.committed, t.aborted)
	}
}

// keyedRecord is a record of a compacted topic.
type keyedRecord struct {
	offset     int64
	key, value string
}

// read takes as evidence what a read_committed reader has of the offsets [from, to).
func (l *ledger) read(img *metadata.Image, reader string, partition int32, from, to int64, records []keyedRecord) {
	seen := map[*write]bool{}
	for _, r := range records {
		if l.w.mix.mirrors && !isOwn(r.value) {
			continue // the source's ledger has it
		}
		w := l.byValue[r.value]
		if w == nil || w.partition != partition {
			l.w.failf("invariant 6: %s has %q in %s-%d, which nobody wrote there", reader, r.value, ledgerTopic, partition)
			return
		}
		if r.key == r.value {
			l.locate(w, r.offset)
			seen[w], w.part.isRead = true, true
		}
		if w.isLost {
			l.w.failf("invariant 6: %s has %s at offset %d, which an earlier reader lacked", reader, r.value, r.offset)
		}
		l.outcome(w.txn, true, fmt.Sprintf("%s has %s at offset %d", reader, r.value, r.offset))
	}
	for _, w := range l.writes[partition] {
		if w.offset < from || to <= w.offset || seen[w] {
			continue
		}
		if w.isLost = l.mayBeLost(img, w.txn, &w.part); !w.isLost {
			l.outcome(w.txn, false, fmt.Sprintf("%s lacks %s at offset %d", reader, w.value, w.offset))
		}
	}
}

// follow is a read_committed consumer. At times it starts over, to read what has been compacted.
func (l *ledger) follow(a *actor, partition int32) {
	for position := int64(0); !a.ended && !l.w.load.stopped; a.sleep(20*time.Millisecond, 400*time.Millisecond) {
		if l.w.rng.IntN(20) == 0 {
			position = 0
		}
		position = l.fetch(a, partition, position)
	}
}

// fetch reads once with read_committed, and returns the consumer's next position.
func (l *ledger) fetch(a *actor, partition int32, position int64) int64 {
	topic, ok := l.w.check.newestImage().Topic(ledgerTopic)
	if !ok {
		return position
	}
	leader, _ := l.w.leaderOf(ledgerTopic, partition)
	req := fetchRequest(ledgerTopic, key{topic.ID, partition}, position, -1)
	req.IsolationLevel = 1
	resp, ok := a.call(leader, req).(*kmsg.FetchResponse)
	if !ok || len(resp.Topics) == 0 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return position
	}
	records, next := l.visible(ledgerTopic, resp.Topics[0].Partitions[0], position)
	l.read(l.w.check.newestImage(), fmt.Sprintf("a consumer at node %d", leader.id), partition, position, next, records)
	return next
}

// visible returns what a read_committed consumer takes from a response, and its next position.
func (l *ledger) visible(topic string, p kmsg.FetchResponseTopicPartition, position int64) ([]keyedRecord, int64) {
	pending := slices.SortedFunc(slices.Values(p.AbortedTransactions), func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	var records []keyedRecord
	aborting, next := map[int64]bool{}, position
	whole, err := batch.Whole(p.RecordBatches, nil)
	if err != nil {
		l.w.failf("a consumer of %s-%d gets what is no batch: %v", topic, p.Partition, err)
	}
	for _, b := range l.w.check.batches(whole) {
		// This is how Java's consumer filters a response.
		for ; len(pending) > 0 && pending[0].FirstOffset <= b.LastOffset(); pending = pending[1:] {
			aborting[pending[0].ProducerID] = true
		}
		if commit, ok := l.w.check.marker(b); ok && !commit {
			delete(aborting, b.ProducerID())
		} else if !b.IsControl() && !aborting[b.ProducerID()] {
			records = append(records, l.w.check.keyedRecords(b)...)
		}
		next = b.NextOffset()
	}
	return records, next
}

// batches splits whole batches.
func (c *checks) batches(data []byte) (all []batch.Batch) {
	for len(data) > 0 {
		b, rest, err := batch.Next(data)
		if err != nil {
			c.w.failf("batches cannot be read: %v", err)
			break
		}
		all, data = append(all, b), rest
	}
	return all
}

func (c *checks) keyedRecords(b batch.Batch) (records []keyedRecord) {
	err := b.Each(func(r batch.Record) error {
		records = append(records, keyedRecord{b.BaseOffset() + int64(r.OffsetDelta), string(r.Key), string(r.Value)})
		return nil
	})
	if err != nil {
		c.w.failf("records cannot be read: %v", err)
	}
	return records
}

// marker returns the outcome in a batch, if it holds a transaction marker.
func (c *checks) marker(b batch.Batch) (commit, ok bool) {
	if !b.IsControl() || b.RecordCount() == 0 {
		return false, false
	}
	key := []byte(c.keyedRecords(b)[0].key) // version, type
	return binary.BigEndian.Uint16(key[2:]) == 1, true
}

// followOffsets reads the offsets of the producers' groups while the load runs.
func (l *ledger) followOffsets(a *actor) {
	for ; !a.ended && !l.w.load.stopped; a.sleep(50*time.Millisecond, 500*time.Millisecond) {
		l.fetchOffset(a, l.producers[l.w.rng.IntN(len(l.producers))])
	}
}

// fetchOffset asks for a group's stable offset, which must be that of a committed
// transaction and no older than an acknowledged one. As in readOffsets, a deposed
// coordinator need not know what was acknowledged in later epochs.
func (l *ledger) fetchOffset(a *actor, p *txnProducer) (offset int64, ok bool) {
	n, _ := l.w.leaderOf(protocol.OffsetsTopic, 0)
	if n == nil || n.dead() {
		return 0, false
	}
	known, ok := offsetsPartition(n.running().broker.Image())
	if !ok {
		return 0, false
	}
	expected := slices.DeleteFunc(slices.Clone(p.txns), func(t *transaction) bool {
		return !t.hasOffset || !t.acked || t.ackedIn > known.LeaderEpoch
	})
	req := &kmsg.OffsetFetchRequest{RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{{
		Group: p.id, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: ledgerTopic, Partitions: []int32{0}}},
	}}}
	const lastWithNames = 9
	resp, ok := a.call(n, upTo{req, lastWithNames}).(*kmsg.OffsetFetchResponse)
	if !ok || resp.Groups[0].ErrorCode != 0 || resp.Groups[0].Topics[0].Partitions[0].ErrorCode != 0 {
		return 0, false
	}
	least := l.lastKeptOffset(expected)
	switch offset = resp.Groups[0].Topics[0].Partitions[0].Offset; {
	case offset < least:
		l.w.failf("invariant 7: %s committed offset %d in a transaction, and node %d returns %d as stable", p.id, least, n.id, offset)
	case offset > 0:
		p.txns[offset-1].offset.isRead = true
		l.outcome(p.txns[offset-1], true, fmt.Sprintf("node %d returns its offset", n.id))
	}
	return offset, true
}

// lastKeptOffset returns the last offset of some committed transactions that no election can have taken, or -1.
func (l *ledger) lastKeptOffset(txns []*transaction) int64 {
	for _, t := range slices.Backward(txns) {
		if !l.mayBeLost(l.w.check.newestImage(), t, &t.offset) {
			return t.number
		}
	}
	return -1
}
