//go:build integration

package txntest

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/protocol"
)

// The key types of FindCoordinator.
const (
	groupKey       = 0
	transactionKey = 1
)

// The isolation levels of ListOffsets.
const (
	readUncommitted = 0
	readCommitted   = 1
)

func findCoordinator(w *harness.World, keyType int8, key string) (broker int32) {
	w.T.Helper()
	w.Await(fmt.Sprintf("a coordinator of %q", key), func() bool {
		req := &kmsg.FindCoordinatorRequest{CoordinatorType: keyType, CoordinatorKeys: []string{key}}
		resp, err := req.RequestWith(w.Within(), w.Client)
		if err != nil || resp.Coordinators[0].ErrorCode != 0 {
			return false
		}
		broker = resp.Coordinators[0].NodeID
		return true
	})
	return broker
}

func leader(w *harness.World, tp protocol.TopicPartition) (broker int32) {
	w.T.Helper()
	w.Await("a leader of "+tp.String(), func() bool {
		partitions := w.Partitions(tp.Topic)
		i := slices.IndexFunc(partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == tp.Partition })
		if i >= 0 {
			broker = partitions[i].Leader
		}
		return broker > 0
	})
	return broker
}

// LastStableOffset returns the offset at which read_committed consumers of a partition stop.
func LastStableOffset(w *harness.World, topic string, partition int32) int64 {
	w.T.Helper()
	return endOffset(w, protocol.TopicPartition{Topic: topic, Partition: partition}, readCommitted)
}

func endOffset(w *harness.World, tp protocol.TopicPartition, isolation int8) (offset int64) {
	w.T.Helper()
	w.Await("the end offset of "+tp.String(), func() bool {
		req := kmsg.NewPtrListOffsetsRequest()
		req.IsolationLevel, req.Topics = isolation, []kmsg.ListOffsetsRequestTopic{{
			Topic: tp.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: tp.Partition, CurrentLeaderEpoch: -1, Timestamp: -1}},
		}}
		resp, err := w.Client.Broker(int(leader(w, tp))).Request(w.Within(), req)
		if err != nil {
			return false
		}
		p := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		offset = p.Offset
		return p.ErrorCode == 0
	})
	return offset
}

// Committed waits until no transaction is open in a topic, and returns the values that a
// read_committed consumer gets, one partition after the other.
func Committed(w *harness.World, topic string) (values []string) {
	w.T.Helper()
	w.Leader(topic)
	for partition := range int32(len(w.Partitions(topic))) {
		tp := protocol.TopicPartition{Topic: topic, Partition: partition}
		end := endOffset(w, tp, readUncommitted)
		w.Await("the transactions in "+tp.String()+" to end", func() bool { return endOffset(w, tp, readCommitted) >= end })
		values = append(values, read(w, tp, endOffset(w, tp, readCommitted))...)
	}
	return values
}

func read(w *harness.World, tp protocol.TopicPartition, end int64) (values []string) {
	w.T.Helper()
	tiertest.BeforeRead(w.T, w.Client, tp.Topic)
	consumer := w.NewClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{tp.Topic: {tp.Partition: kgo.NewOffset().At(0)}}))
	defer consumer.Close()
	for next := int64(0); next < end; {
		fetches := consumer.PollFetches(w.Within())
		if err := fetches.Err(); err != nil {
			w.T.Fatalf("read %s at offset %d of %d: %v", tp, next, end, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				values = append(values, string(r.Value))
			}
		})
	}
	return values
}

// MustHaveCommitted fails the test unless Committed returns exactly these values.
func MustHaveCommitted(w *harness.World, topic string, want ...string) {
	w.T.Helper()
	if got := Committed(w, topic); !slices.Equal(got, want) {
		w.T.Errorf("a read_committed consumer of %s gets %q, want %q", topic, got, want)
	}
}
