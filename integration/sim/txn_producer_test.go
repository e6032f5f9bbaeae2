package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

const (
	// ledgerTopic is the compacted topic that transactions write to.
	ledgerTopic      = "ledger"
	ledgerPartitions = 2
	txnPartitions    = 2 // of __transaction_state
	txnTimeout       = 5 * time.Second
)

// The last versions of the old protocol, and the first of transaction version 2 (KIP-890).
var txnVersions = map[kmsg.Key][2]int16{
	kmsg.Produce: {11, 12}, kmsg.EndTxn: {4, 5}, kmsg.TxnOffsetCommit: {4, 5}, kmsg.AddPartitionsToTxn: {3, 3},
}

// txnProducer is the succession of producers with one transactional ID. Its transaction
// number n also commits offset n for the group of the same name.
type txnProducer struct {
	*actor
	id      string
	version int // of the protocol: 1 or 2
	timeout time.Duration
	txns    []*transaction
	// continues, if set, can keep the producer running after the load has stopped.
	continues func() bool

	initialized bool // InitProducerId has succeeded once
	producerID  int64
	epoch       int16
	sequences   [ledgerPartitions]int32
	coordinator *node // nil if it must be looked up
	// registration is the coordinator's record of the producer ID.
	registration partOfTransaction
}

// startTransactions starts producers of both protocols, and the readers that check them.
func (l *load) startTransactions() {
	for i, version := range []int{1, 2, 1, 2} {
		p := &txnProducer{id: fmt.Sprintf("txn%d", i), version: version, timeout: txnTimeout, producerID: -1, epoch: -1}
		if l.w.mix.mirrors {
			p.id = ownPrefix + p.id
		}
		l.ledger.producers = append(l.ledger.producers, p)
		l.w.act(func(a *actor) {
			p.actor = a
			p.run(p.transact)
		})
	}
	if l.w.mix.losesRecords() {
		return // what readers have seen may be lost; outages has the checks
	}
	for partition := range int32(ledgerPartitions) {
		l.w.act(func(a *actor) { l.ledger.follow(a, partition) })
	}
	l.w.act(l.ledger.followOffsets)
}

func (p *txnProducer) running() bool {
	return !p.ended && (!p.w.load.stopped || p.continues != nil && p.continues())
}

// run starts a new producer after every failure. When the load stops, it leaves its
// transaction open.
func (p *txnProducer) run(transact func() bool) {
	for ; p.running(); p.sleep(10*time.Millisecond, 200*time.Millisecond) {
		if p.init() {
			for p.running() && transact() {
			}
		}
	}
}

// init fences the previous producer, as its successor or by bumping its epoch (KIP-360).
func (p *txnProducer) init() bool {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &p.id, int32(p.timeout.Milliseconds())
	if p.w.mix.outages {
		req.TransactionTimeoutMillis *= 2 // longer than an outage
	}
	if p.w.rng.IntN(2) == 0 {
		req.ProducerID, req.ProducerEpoch = p.producerID, p.epoch
	}
	registration := p.newCoordinatorPart()
	return p.send(req, p.findCoordinator, func(r kmsg.Response) int16 {
		resp := r.(*kmsg.InitProducerIDResponse)
		if resp.ErrorCode == 0 {
			p.newEpoch(resp.ProducerID, resp.ProducerEpoch)
			p.initialized, p.registration = true, registration
		}
		return resp.ErrorCode
	})
}

// newCoordinatorPart returns a part in the producer's partition of __transaction_state.
func (p *txnProducer) newCoordinatorPart() partOfTransaction {
	return p.w.load.ledger.newPart(protocol.TransactionStateTopic, coordinator.PartitionOf(p.id, txnPartitions))
}

// mayLoseProducerID reports whether the coordinator has a reason to retire the producer ID. After an unclean
// election it cannot know whether it has lost an epoch, even if it has lost nothing.
func (p *txnProducer) mayLoseProducerID() bool {
	return p.w.mix.losesRecords() || p.registration.hasMetUncleanElection(p.w.check.newestImage())
}

func (p *txnProducer) newEpoch(producerID int64, epoch int16) {
	wasIssued := p.w.load.ids[producerID]
	p.w.load.ids[producerID] = true
	switch {
	case producerID != p.producerID && wasIssued:
		p.w.failf("invariant 6: %s had producer ID %d, and gets %d, which has been issued before", p.id, p.producerID, producerID)
	case p.producerID < 0:
	case producerID != p.producerID && p.mayLoseProducerID():
		p.w.check.replacedProducers++
	case epoch <= p.epoch && p.w.mix.outages:
		p.w.failf("invariant 27: %s had epoch %d, and gets epoch %d after an outage", p.id, p.epoch, epoch)
	case producerID != p.producerID || epoch <= p.epoch:
		p.w.failf("invariant 6: %s had producer ID %d in epoch %d, and gets %d in epoch %d", p.id, p.producerID, p.epoch, producerID, epoch)
	}
	p.producerID, p.epoch, p.sequences = producerID, epoch, [ledgerPartitions]int32{}
}

func (p *txnProducer) begin() *transaction {
	t := &transaction{producer: p.id, number: int64(len(p.txns) + 1), sharesEpoch: p.version == 1, began: time.Now()}
	t.decision = p.newCoordinatorPart()
	p.txns = append(p.txns, t)
	return t
}

// transact runs one transaction, and reports whether the producer can run another.
func (p *txnProducer) transact() bool {
	rng, t := p.w.rng, p.begin()
	ok := true
	for n := 1 + rng.IntN(3); ok && n > 0; n-- {
		ok = p.write(t, rng.Int32N(ledgerPartitions))
		p.think()
	}
	if ok && rng.IntN(2) == 0 {
		ok = p.commitOffset(t)
		p.think()
	}
	for p.w.load.ledger.inOutage && t.number%4 > 0 && p.running() {
		p.sleep(time.Millisecond, 100*time.Millisecond) // some transactions end during the outage, and most after it
	}
	switch {
	case !ok:
		// Only in version 2 does an abort fence the requests that are still on their way.
		return p.version == 2 && p.end(t, false)
	case rng.IntN(25) == 0: // the producer crashes
		return false
	}
	return p.end(t, rng.IntN(4) > 0)
}

// think pauses within a transaction, at times beyond its timeout.
func (p *txnProducer) think() {
	if p.w.rng.IntN(100) == 0 {
		p.sleep(time.Second, 2*txnTimeout)
	} else {
		p.sleep(time.Millisecond, 100*time.Millisecond)
	}
}

// write sends one batch of two records: one under a key of its own, which compaction must
// keep, and one under the producer's key, which later transactions overwrite.
func (p *txnProducer) write(t *transaction, partition int32) bool {
	w := p.w
	added := slices.ContainsFunc(t.writes, func(o *write) bool { return o.partition == partition })
	if p.version == 1 && !added && !p.addPartition(partition) {
		return false
	}
	sent := w.load.ledger.add(t, partition)
	b := batch.NewBuilder(batch.Options{
		Transactional: true, Producer: &batch.Producer{ID: p.producerID, Epoch: p.epoch, BaseSequence: p.sequences[partition]},
	})
	for _, key := range []string{sent.value, p.id} {
		b.Append(batch.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(key), Value: []byte(sent.value)})
	}
	records, err := b.Build()
	if err != nil {
		w.failf("build a batch: %v", err)
		return false
	}
	p.sequences[partition] += 2
	req := produceRequest(ledgerTopic, key{partition: partition}, records, -1)
	req.TransactionID = &p.id
	var epoch protocol.LeaderEpoch
	leader := func() (n *node) {
		n, epoch = w.leaderOf(ledgerTopic, partition)
		return n
	}
	return p.send(req, leader, func(r kmsg.Response) int16 {
		resp := r.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		switch code := protocol.Error(resp.ErrorCode); code {
		case protocol.None:
			w.load.ledger.locate(sent, resp.BaseOffset)
		case protocol.ErrOutOfOrderSequenceNumber:
			// A deposed leader may lack what its successor has acknowledged.
			if _, now := w.leaderOf(ledgerTopic, partition); now == epoch && !w.mix.losesRecords() {
				w.failf("invariant 5: %s is answered %v, and all its earlier batches were acknowledged", sent.value, code)
			}
		}
		return resp.ErrorCode
	})
}

func (p *txnProducer) addPartition(partition int32) bool {
	req := &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: p.id, ProducerID: p.producerID, ProducerEpoch: p.epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: ledgerTopic, Partitions: []int32{partition}}},
	}
	return p.send(req, p.findCoordinator, func(r kmsg.Response) int16 {
		return r.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode
	})
}

func (p *txnProducer) commitOffset(t *transaction) bool {
	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: p.id, ProducerID: p.producerID, ProducerEpoch: p.epoch, Group: p.id}
	if p.version == 1 && !p.send(add, p.findCoordinator, func(r kmsg.Response) int16 { return r.(*kmsg.AddOffsetsToTxnResponse).ErrorCode }) {
		return false
	}
	t.hasOffset, t.offset = true, p.w.load.ledger.newPart(protocol.OffsetsTopic, 0)
	req := &kmsg.TxnOffsetCommitRequest{
		TransactionalID: p.id, ProducerID: p.producerID, ProducerEpoch: p.epoch, Group: p.id, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: ledgerTopic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: t.number, LeaderEpoch: -1}},
		}},
	}
	groupCoordinator := func() *node {
		n, _ := p.w.leaderOf(protocol.OffsetsTopic, 0)
		return n
	}
	return p.send(req, groupCoordinator, func(r kmsg.Response) int16 {
		return r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	})
}

func (p *txnProducer) end(t *transaction, commit bool) bool {
	t.commitSent, t.endSentAt = commit, time.Now()
	req := &kmsg.EndTxnRequest{TransactionalID: p.id, ProducerID: p.producerID, ProducerEpoch: p.epoch, Commit: commit}
	return p.send(req, p.findCoordinator, func(r kmsg.Response) int16 {
		resp := r.(*kmsg.EndTxnResponse)
		if resp.ErrorCode == 0 && commit {
			p.w.load.ledger.acknowledge(t)
		}
		if resp.ErrorCode == 0 && p.version == 2 {
			p.newEpoch(resp.ProducerID, resp.ProducerEpoch)
		}
		return resp.ErrorCode
	})
}

func (p *txnProducer) findCoordinator() *node {
	if p.coordinator == nil {
		req := &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{p.id}}
		if resp, ok := p.call(p.w.load.anyBroker(), req).(*kmsg.FindCoordinatorResponse); ok && resp.Coordinators[0].ErrorCode == 0 {
			p.coordinator = p.w.node(protocol.NodeID(resp.Coordinators[0].NodeID))
		}
	}
	return p.coordinator
}

// send repeats a request while it fails with retriable errors, and reports whether it
// succeeded. handle returns the error code of a response.
func (p *txnProducer) send(req kmsg.Request, to func() *node, handle func(kmsg.Response) int16) bool {
	w, api := p.w, kmsg.Key(req.Key())
	if versions, ok := txnVersions[api]; ok {
		req = upTo{req, versions[p.version-1]}
	}
	// In the old protocol, these would act on a later transaction of the epoch if they came late.
	mayBeLate := p.version == 2 || api != kmsg.EndTxn && api != kmsg.TxnOffsetCommit
	for attempts := 1 + w.rng.IntN(40); attempts > 0 && p.running(); attempts-- {
		n := to()
		for w.mix.outages && (n == nil || n.listens(protocol.BrokerListener) == 0) && p.running() {
			p.sleep(20*time.Millisecond, 200*time.Millisecond) // the transaction continues after the outage
			p.coordinator = nil
			n = to()
		}
		// No request is on its way for as long as an outage lasts.
		if n != nil && mayBeLate && api != kmsg.InitProducerID && !w.mix.losesRecords() && w.rng.IntN(20) == 0 {
			w.after(w.outage(), fmt.Sprintf("%s of %s is replayed", api.Name(), p.id), func() { w.load.ask(n, req, nil) })
		}
		code, life := protocol.ErrRequestTimedOut, 0
		if n != nil {
			life = n.lives
		}
		if resp := p.call(n, req); resp != nil {
			code = protocol.Error(handle(resp))
		} else if n != nil && !mayBeLate {
			p.coordinator = nil
			return false
		}
		if n != nil && !p.ended {
			w.tracef("%s in epoch %d: %s at node %d: %v", p.id, p.epoch, api.Name(), n.id, code)
		}
		switch code {
		case protocol.None:
			return true
		case protocol.ErrProducerFenced, protocol.ErrInvalidProducerEpoch, protocol.ErrInvalidTxnState,
			protocol.ErrTransactionAbortable, protocol.ErrOutOfOrderSequenceNumber:
			return false
		case protocol.ErrInvalidProducerIDMapping:
			if !p.mayLoseProducerID() {
				w.failf("%s of %s is answered %v", api.Name(), p.id, code)
			}
			return false
		case protocol.ErrPolicyViolation:
			if !w.mix.mirrors {
				w.failf("%s of %s is answered %v", api.Name(), p.id, code)
			}
			p.sleep(200*time.Millisecond, time.Second)
			return false
		case protocol.ErrKafkaStorageError:
			if api != kmsg.Produce || max(n.lastFailedLife.Load(), n.lastRefusingLife, n.lastFullLife) < int64(life) {
				w.failf("%s of %s is answered %v", api.Name(), p.id, code)
			}
		case protocol.ErrConcurrentTransactions:
		case protocol.ErrRequestTimedOut, protocol.ErrNotCoordinator, protocol.ErrCoordinatorNotAvailable, protocol.ErrCoordinatorLoadInProgress,
			protocol.ErrNotEnoughReplicas, protocol.ErrNotEnoughReplicasAfterAppend, protocol.ErrNotLeaderForPartition,
			protocol.ErrUnknownTopicOrPartition, protocol.ErrNetworkException:
			p.coordinator = nil
		default:
			w.failf("%s of %s is answered %v", api.Name(), p.id, code)
		}
		p.sleep(20*time.Millisecond, 200*time.Millisecond)
	}
	return false
}

// leaderOf returns a partition's leader in the newest image, or nil if it has none.
func (w *world) leaderOf(topic string, partition int32) (*node, protocol.LeaderEpoch) {
	p, ok := w.check.newestImage().Partition(protocol.TopicPartition{Topic: topic, Partition: partition})
	if !ok || p.Leader < 0 {
		return nil, -1
	}
	return w.node(p.Leader), p.LeaderEpoch
}
