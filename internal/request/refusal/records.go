package refusal

import "github.com/twmb/franz-go/pkg/kmsg"

// fillRecords is for the APIs about the records of partitions.
func (e cause) fillRecords(req kmsg.Request, resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.ProduceResponse:
		resp.Topics = each(req.(*kmsg.ProduceRequest).Topics, e.produceTopic)
	case *kmsg.FetchResponse:
		resp.Topics = each(req.(*kmsg.FetchRequest).Topics, e.fetchTopic)
	case *kmsg.ListOffsetsResponse:
		resp.Topics = each(req.(*kmsg.ListOffsetsRequest).Topics, e.listOffsetsTopic)
	case *kmsg.OffsetForLeaderEpochResponse:
		resp.Topics = each(req.(*kmsg.OffsetForLeaderEpochRequest).Topics, e.leaderEpochTopic)
	case *kmsg.DeleteRecordsResponse:
		resp.Topics = each(req.(*kmsg.DeleteRecordsRequest).Topics, e.deleteRecordsTopic)
	case *kmsg.DescribeProducersResponse:
		resp.Topics = each(req.(*kmsg.DescribeProducersRequest).Topics, e.producersTopic)
	case *kmsg.InitProducerIDResponse:
		resp.ProducerID, resp.ProducerEpoch = -1, -1
	case *kmsg.AlterReplicaLogDirsResponse:
		for _, dir := range req.(*kmsg.AlterReplicaLogDirsRequest).Dirs {
			resp.Topics = append(resp.Topics, each(dir.Topics, e.logDirsTopic)...)
		}
	}
}

func (e cause) produceTopic(t kmsg.ProduceRequestTopic) kmsg.ProduceResponseTopic {
	out := kmsg.ProduceResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
	for _, in := range t.Partitions {
		p := kmsg.NewProduceResponseTopicPartition()
		p.Partition, p.ErrorCode, p.ErrorMessage, p.BaseOffset = in.Partition, e.code, e.message, -1
		out.Partitions = append(out.Partitions, p)
	}
	return out
}

func (e cause) fetchTopic(t kmsg.FetchRequestTopic) kmsg.FetchResponseTopic {
	out := kmsg.FetchResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
	for _, in := range t.Partitions {
		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition, p.ErrorCode, p.HighWatermark = in.Partition, e.code, -1
		p.AbortedTransactions, p.RecordBatches = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}, []byte{}
		out.Partitions = append(out.Partitions, p)
	}
	return out
}

func (e cause) listOffsetsTopic(t kmsg.ListOffsetsRequestTopic) kmsg.ListOffsetsResponseTopic {
	out := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
	for _, in := range t.Partitions {
		p := kmsg.NewListOffsetsResponseTopicPartition()
		p.Partition, p.ErrorCode = in.Partition, e.code
		out.Partitions = append(out.Partitions, p)
	}
	return out
}

func (e cause) leaderEpochTopic(t kmsg.OffsetForLeaderEpochRequestTopic) kmsg.OffsetForLeaderEpochResponseTopic {
	out := kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic}
	for _, in := range t.Partitions {
		p := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
		p.Partition, p.ErrorCode = in.Partition, e.code
		out.Partitions = append(out.Partitions, p)
	}
	return out
}

func (e cause) deleteRecordsTopic(t kmsg.DeleteRecordsRequestTopic) kmsg.DeleteRecordsResponseTopic {
	out := kmsg.DeleteRecordsResponseTopic{Topic: t.Topic}
	for _, in := range t.Partitions {
		out.Partitions = append(out.Partitions, kmsg.DeleteRecordsResponseTopicPartition{Partition: in.Partition, ErrorCode: e.code, LowWatermark: -1})
	}
	return out
}

func (e cause) producersTopic(t kmsg.DescribeProducersRequestTopic) kmsg.DescribeProducersResponseTopic {
	out := kmsg.DescribeProducersResponseTopic{Topic: t.Topic}
	for _, partition := range t.Partitions {
		out.Partitions = append(out.Partitions, kmsg.DescribeProducersResponseTopicPartition{Partition: partition, ErrorCode: e.code, ErrorMessage: e.message})
	}
	return out
}

func (e cause) logDirsTopic(t kmsg.AlterReplicaLogDirsRequestDirTopic) kmsg.AlterReplicaLogDirsResponseTopic {
	out := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
	for _, partition := range t.Partitions {
		out.Partitions = append(out.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: partition, ErrorCode: e.code})
	}
	return out
}
