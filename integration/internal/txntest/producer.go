//go:build integration

package txntest

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/client"
)

// Protocol is a version of the transaction protocol.
type Protocol int

// With V1 the producer adds partitions itself. With V2 the brokers add them, and every
// transaction bumps the epoch (KIP-890).
const (
	V1 Protocol = 1
	V2 Protocol = 2
)

// Protocols are both versions.
var Protocols = []Protocol{V1, V2}

func (p Protocol) String() string { return fmt.Sprintf("v%d", int(p)) }

// choose returns the version of a request under this protocol.
func (p Protocol) choose(v1, v2 int16) int16 {
	if p == V2 {
		return v2
	}
	return v1
}

// requestTimeout bounds one attempt.
const requestTimeout = 30 * time.Second

// Producer is a transactional producer. It repeats requests after network errors and
// retriable codes, so it outlives restarts. Other errors end the test, except in Try methods.
type Producer struct {
	TransactionalID string
	ID              int64
	Epoch           int16
	// Dial is the configuration of its connections.
	Dial client.Config

	w         *harness.World
	protocol  Protocol
	sequences map[protocol.TopicPartition]int32
}

// New returns a producer that has not sent InitProducerId yet.
func New(w *harness.World, transactionalID string, version Protocol) *Producer {
	return &Producer{TransactionalID: transactionalID, w: w, protocol: version, sequences: make(map[protocol.TopicPartition]int32)}
}

// Start returns an initialized producer whose transactions outlast any test.
func Start(w *harness.World, transactionalID string, version Protocol) *Producer {
	w.T.Helper()
	return New(w, transactionalID, version).Init(15 * time.Minute)
}

// Init gets a producer ID and epoch, which fences earlier producers. It returns p.
func (p *Producer) Init(timeout time.Duration) *Producer {
	p.w.T.Helper()
	return p.initialize(timeout, -1, -1)
}

// BumpEpoch is Init for a producer that names its current ID and epoch (KIP-360).
func (p *Producer) BumpEpoch(timeout time.Duration) *Producer {
	p.w.T.Helper()
	return p.initialize(timeout, p.ID, p.Epoch)
}

func (p *Producer) initialize(timeout time.Duration, id int64, epoch int16) *Producer {
	p.w.T.Helper()
	req := &kmsg.InitProducerIDRequest{
		Version: 4, TransactionalID: &p.TransactionalID, TransactionTimeoutMillis: int32(timeout.Milliseconds()), ProducerID: id, ProducerEpoch: epoch,
	}
	resp, err := send(p, p.Coordinator, req, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	p.must("InitProducerId", err)
	p.ID, p.Epoch = resp.ProducerID, resp.ProducerEpoch
	clear(p.sequences)
	return p
}

// Send writes one batch in the current transaction, and returns its offset.
func (p *Producer) Send(topic string, partition int32, values ...string) int64 {
	p.w.T.Helper()
	if p.protocol == V1 {
		_, err := send(p, p.Coordinator, &kmsg.AddPartitionsToTxnRequest{
			Version: 3, TransactionalID: p.TransactionalID, ProducerID: p.ID, ProducerEpoch: p.Epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{partition}}},
		}, func(r *kmsg.AddPartitionsToTxnResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		p.must("AddPartitionsToTxn", err)
	}
	offset, err := p.TryProduce(topic, partition, values...)
	p.must("Produce", err)
	return offset
}

// Hang is Send without AddPartitionsToTxn. With V1, and brokers that do not verify
// partitions, it leaves a hanging transaction.
func (p *Producer) Hang(topic string, partition int32, values ...string) int64 {
	p.w.T.Helper()
	offset, err := p.TryProduce(topic, partition, values...)
	p.must("Produce", err)
	return offset
}

// TryProduce sends only the Produce request of Send.
func (p *Producer) TryProduce(topic string, partition int32, values ...string) (int64, error) {
	p.w.T.Helper()
	tp := protocol.TopicPartition{Topic: topic, Partition: partition}
	builder := batch.NewBuilder(batch.Options{
		LeaderEpoch: -1, Transactional: true, Producer: &batch.Producer{ID: p.ID, Epoch: p.Epoch, BaseSequence: p.sequences[tp]},
	})
	for _, value := range values {
		builder.Append(batch.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)})
	}
	records, err := builder.Build()
	p.must("build a batch", err)
	resp, err := send(p, func() int32 { return leader(p.w, tp) }, &kmsg.ProduceRequest{
		Version: p.protocol.choose(11, 12), TransactionID: &p.TransactionalID, Acks: -1, TimeoutMillis: 10_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: records}}}},
	}, func(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	if err != nil {
		return -1, err
	}
	p.sequences[tp] += int32(len(values))
	return resp.Topics[0].Partitions[0].BaseOffset, nil
}

// SendOffset commits a group's offset for a topic's first partition in the current transaction.
func (p *Producer) SendOffset(group, topic string, offset int64) {
	p.w.T.Helper()
	groupCoordinator := func() int32 { return findCoordinator(p.w, groupKey, group) }
	groupCoordinator() // creates __consumer_offsets
	if p.protocol == V1 {
		_, err := send(p, p.Coordinator, &kmsg.AddOffsetsToTxnRequest{
			Version: 3, TransactionalID: p.TransactionalID, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: group,
		}, func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
		p.must("AddOffsetsToTxn", err)
	}
	_, err := send(p, groupCoordinator, &kmsg.TxnOffsetCommitRequest{
		Version: p.protocol.choose(3, 5), TransactionalID: p.TransactionalID, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: group, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}},
	}, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	p.must("TxnOffsetCommit", err)
}

// Commit commits the current transaction. Its markers may not be written yet.
func (p *Producer) Commit() {
	p.w.T.Helper()
	p.must("commit", p.TryEnd(true))
}

// Abort aborts the current transaction. Its markers may not be written yet.
func (p *Producer) Abort() {
	p.w.T.Helper()
	p.must("abort", p.TryEnd(false))
}

// TryEnd sends EndTxn.
func (p *Producer) TryEnd(commit bool) error {
	p.w.T.Helper()
	resp, err := send(p, p.Coordinator, &kmsg.EndTxnRequest{
		Version: p.protocol.choose(3, 5), TransactionalID: p.TransactionalID, ProducerID: p.ID, ProducerEpoch: p.Epoch, Commit: commit,
	}, func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
	if err == nil && p.protocol == V2 {
		p.ID, p.Epoch = resp.ProducerID, resp.ProducerEpoch
		clear(p.sequences)
	}
	return err
}

// Coordinator returns the broker that coordinates the transactional ID.
func (p *Producer) Coordinator() int32 {
	p.w.T.Helper()
	return findCoordinator(p.w, transactionKey, p.TransactionalID)
}

// State returns the coordinator's state of the transactional ID.
func (p *Producer) State() string {
	p.w.T.Helper()
	resp, err := send(p, p.Coordinator, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{p.TransactionalID}},
		func(r *kmsg.DescribeTransactionsResponse) int16 { return r.TransactionStates[0].ErrorCode })
	p.must("DescribeTransactions", err)
	return resp.TransactionStates[0].State
}

// AwaitState waits until State returns state.
func (p *Producer) AwaitState(state string) {
	p.w.T.Helper()
	p.w.Await(fmt.Sprintf("%q to be in state %s", p.TransactionalID, state), func() bool { return p.State() == state })
}

func (p *Producer) must(what string, err error) {
	p.w.T.Helper()
	if err != nil {
		p.w.T.Fatalf("%q: %s: %v", p.TransactionalID, what, err)
	}
}

// Retriable reports whether a transactional producer repeats a request after an error code.
func Retriable(code int16) bool {
	return protocol.Error(code) == protocol.ErrConcurrentTransactions || wire.IsRetriable(code)
}

// send repeats a request until a broker responds with a code that is not retriable.
func send[R kmsg.Response](p *Producer, broker func() int32, req kmsg.Request, code func(R) int16) (resp R, err error) {
	p.w.T.Helper()
	done := false
	defer func() {
		if !done {
			p.w.T.Logf("the last error was %v", err)
		}
	}()
	p.w.Await(fmt.Sprintf("a final response to %s of %q", kmsg.NameForKey(req.Key()), p.TransactionalID), func() bool {
		var response kmsg.Response
		if response, err = p.request(broker(), req); err != nil {
			return false
		}
		if resp = response.(R); code(resp) != 0 {
			err = protocol.Error(code(resp))
		}
		return !Retriable(code(resp))
	})
	done = true
	return resp, err
}

func (p *Producer) request(broker int32, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(p.w.T.Context(), requestTimeout)
	defer cancel()
	conn, err := client.Dial(ctx, p.w.Node(broker).Address, p.Dial)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.RequestVersion(ctx, req)
}
