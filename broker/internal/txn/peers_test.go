package txn_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/scripttest"
	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// peers fakes the other brokers of a script. It prints one line per entry of a request, because
// the grouping of entries into requests depends on the scheduler.
type peers struct {
	c *scripttest.Cluster

	mu           sync.Mutex
	transactions []kmsg.DescribeTransactionsResponseTransactionState
}

// describe runs the command remote. The transaction starts now, and has a timeout of 30 s.
func (p *peers) describe(cmd scripttest.Command, w txn.Writer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.transactions = slices.DeleteFunc(p.transactions, func(t kmsg.DescribeTransactionsResponseTransactionState) bool {
		return t.TransactionalID == w.TransactionalID
	})
	if cmd.Word(1) == "unknown" {
		return
	}
	t := kmsg.DescribeTransactionsResponseTransactionState{
		TransactionalID: w.TransactionalID, State: cmd.Word(1), ProducerID: w.Producer.ID, ProducerEpoch: w.Producer.Epoch,
		StartTimestamp: time.Now().UnixMilli(), TimeoutMillis: 30_000,
	}
	for topic, partitions := range protocol.ByTopic(cmd.Partitions()) {
		t.Topics = append(t.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: topic, Partitions: partitions})
	}
	if cmd.HasArg("own-epoch") {
		protocol.SetTransactionTag(&t.UnknownTags)
	}
	p.transactions = append(p.transactions, t)
}

func (p *peers) serve(_ context.Context, to scripttest.Peer, req kmsg.Request) kmsg.Response {
	p.mu.Lock()
	defer p.mu.Unlock()
	show := func(entry any, format string, args ...any) {
		p.c.Event(fmt.Sprint(to.ID, entry), "to %d: %s %s: %s", to.ID, kmsg.NameForKey(req.Key()), fmt.Sprintf(format, args...), to.Mode)
	}
	switch req := req.(type) {
	case *kmsg.WriteTxnMarkersRequest:
		return writeMarkers(to, req, show)
	case *kmsg.AddPartitionsToTxnRequest:
		return addPartitions(to, req, show)
	case *kmsg.ListTransactionsRequest:
		show("", "of producers %v", req.ProducerIDFilters)
		resp := &kmsg.ListTransactionsResponse{ErrorCode: int16(to.Code())}
		for _, t := range p.transactions {
			if slices.Contains(req.ProducerIDFilters, t.ProducerID) {
				resp.TransactionStates = append(resp.TransactionStates, kmsg.ListTransactionsResponseTransactionState{TransactionalID: t.TransactionalID})
			}
		}
		return resp
	case *kmsg.DescribeTransactionsRequest:
		show("", "%v", req.TransactionalIDs)
		resp := new(kmsg.DescribeTransactionsResponse)
		for _, t := range p.transactions {
			if slices.Contains(req.TransactionalIDs, t.TransactionalID) {
				resp.TransactionStates = append(resp.TransactionStates, t)
			}
		}
		return resp
	}
	panic(fmt.Sprintf("unexpected %T", req))
}

type showFunc func(entry any, format string, args ...any)

func writeMarkers(to scripttest.Peer, req *kmsg.WriteTxnMarkersRequest, show showFunc) kmsg.Response {
	resp := new(kmsg.WriteTxnMarkersResponse)
	generation := binary.BigEndian.Uint64(wire.Marker.Value(&req.UnknownTags)[12:])
	for _, m := range req.Markers {
		result := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		var partitions []protocol.TopicPartition
		for _, t := range m.Topics {
			partitions = txnstate.AppendPartitions(partitions, t.Topic, t.Partitions)
			topic := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic}
			for _, index := range t.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: index, ErrorCode: int16(to.Code())})
			}
			result.Topics = append(result.Topics, topic)
		}
		show(m.ProducerID, "%s %s %v v%d coordinator-epoch=%d generation=%d", map[bool]string{true: "commit", false: "abort"}[m.Committed],
			producer(m.ProducerID, m.ProducerEpoch), partitions, m.TransactionVersion, m.CoordinatorEpoch, generation)
		if to.Mode != "omit" {
			resp.Markers = append(resp.Markers, result)
		}
	}
	return resp
}

func addPartitions(to scripttest.Peer, req *kmsg.AddPartitionsToTxnRequest, show showFunc) kmsg.Response {
	resp := new(kmsg.AddPartitionsToTxnResponse)
	for _, x := range req.Transactions {
		result := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: x.TransactionalID}
		var partitions []protocol.TopicPartition
		for _, t := range x.Topics {
			partitions = txnstate.AppendPartitions(partitions, t.Topic, t.Partitions)
			topic := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: t.Topic}
			for _, index := range t.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: index, ErrorCode: int16(to.Code())})
			}
			result.Topics = append(result.Topics, topic)
		}
		show(x.TransactionalID, "%s %s %v verify-only=%t", x.TransactionalID, producer(x.ProducerID, x.ProducerEpoch), partitions, x.VerifyOnly)
		switch {
		case to.Code() == protocol.ErrClusterAuthorizationFailed:
			resp.ErrorCode = int16(to.Code())
		case to.Mode != "omit":
			resp.Transactions = append(resp.Transactions, result)
		}
	}
	return resp
}
