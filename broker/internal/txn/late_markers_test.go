package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestOvertakenMarkersAreRefused(t *testing.T) {
	s := &Service{cfg: Config{Node: 1}}
	s.image.Store(metadata.Empty())
	apply := func(records ...record.Record) {
		delta := imagetest.Delta(t, s.image.Load(), records...)
		s.image.Store(delta.Apply(s.image.Load().Offset()+1, 1, 0))
	}
	request := func(generation int64) *kmsg.WriteTxnMarkersRequest {
		req := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{
			{Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}}},
		}}
		s.tagMarkers(req, generation)
		return req
	}
	expect := func(what string, req *kmsg.WriteTxnMarkersRequest, want bool) {
		t.Helper()
		written := false
		if s.UnlessLate(req, func() { written = true }); written != want {
			t.Errorf("%s: written is %t", what, written)
		}
	}
	topic, replicas := protocol.UUID{1}, []protocol.NodeID{1}
	apply(&record.RegisterBroker{BrokerID: 1, BrokerEpoch: 10}, &record.Topic{Name: "t", TopicID: topic},
		&record.Partition{TopicID: topic, Replicas: replicas, ISR: replicas, Leader: 1})
	failed, retry := request(0), request(1)
	expect("the retry", retry, true)
	expect("the failed request after it", failed, false)
	expect("another of the retry's generation", request(1), true)
	expect("a request from Kafka", &kmsg.WriteTxnMarkersRequest{}, true)
	apply(&record.PartitionChange{TopicID: topic, Leader: 1, LeaderRecovery: record.RecoveryUnchanged})
	expect("a request from before the leader epoch", retry, false)
	apply(&record.RegisterBroker{BrokerID: 1, BrokerEpoch: 11})
	expect("the first request after a restart", request(0), true)
}

func TestMarkersWaitOnlyForTheirOwnSender(t *testing.T) {
	var brokers []record.Record
	for id := range protocol.NodeID(3) {
		brokers = append(brokers, &record.RegisterBroker{BrokerID: id, BrokerEpoch: 10})
	}
	img := imagetest.Delta(t, metadata.Empty(), brokers...).Apply(1, 1, 0)
	serviceOf := func(id protocol.NodeID) *Service {
		s := &Service{cfg: Config{Node: id}}
		s.image.Store(img)
		return s
	}
	var first, second kmsg.WriteTxnMarkersRequest
	serviceOf(1).tagMarkers(&first, 0)
	serviceOf(2).tagMarkers(&second, 0)

	leader, written := serviceOf(0), false
	leader.UnlessLate(&first, func() {
		if leader.senders.of(1).mu.TryLock() {
			t.Error("a newer request of the same sender could overtake")
		}
		leader.UnlessLate(&second, func() { written = true }) // It would deadlock on a shared lock.
	})
	if !written {
		t.Error("the markers of the second sender were not written")
	}
}
