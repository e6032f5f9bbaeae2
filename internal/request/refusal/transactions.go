package refusal

import "github.com/twmb/franz-go/pkg/kmsg"

// fillTransactions is for the APIs of transactions.
func (e cause) fillTransactions(req kmsg.Request, resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.AddPartitionsToTxnResponse:
		resp.Topics = each(req.(*kmsg.AddPartitionsToTxnRequest).Topics, func(t kmsg.AddPartitionsToTxnRequestTopic) kmsg.AddPartitionsToTxnResponseTopic {
			return kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic, Partitions: each(t.Partitions, func(p int32) kmsg.AddPartitionsToTxnResponseTopicPartition {
				return kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p, ErrorCode: e.code}
			})}
		})
	case *kmsg.WriteTxnMarkersResponse:
		resp.Markers = each(req.(*kmsg.WriteTxnMarkersRequest).Markers, func(m kmsg.WriteTxnMarkersRequestMarker) kmsg.WriteTxnMarkersResponseMarker {
			return kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID, Topics: each(m.Topics, e.markerTopic)}
		})
	case *kmsg.TxnOffsetCommitResponse:
		resp.Topics = each(req.(*kmsg.TxnOffsetCommitRequest).Topics, e.txnCommitTopic)
	case *kmsg.DescribeTransactionsResponse:
		resp.TransactionStates = each(req.(*kmsg.DescribeTransactionsRequest).TransactionalIDs, func(id string) kmsg.DescribeTransactionsResponseTransactionState {
			return kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: e.code}
		})
	}
}

func (e cause) markerTopic(t kmsg.WriteTxnMarkersRequestMarkerTopic) kmsg.WriteTxnMarkersResponseMarkerTopic {
	return kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic, Partitions: each(t.Partitions, func(p int32) kmsg.WriteTxnMarkersResponseMarkerTopicPartition {
		return kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: p, ErrorCode: e.code}
	})}
}

func (e cause) txnCommitTopic(t kmsg.TxnOffsetCommitRequestTopic) kmsg.TxnOffsetCommitResponseTopic {
	out := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
	for _, in := range t.Partitions {
		out.Partitions = append(out.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: in.Partition, ErrorCode: e.code})
	}
	return out
}
