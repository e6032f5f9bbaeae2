package txn

import (
	"encoding/binary"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// A WriteTxnMarkers request that has failed for its sender may still arrive, after its retry has
// succeeded and the producer has begun another transaction. If the producer keeps its epoch, as
// before KIP-890, the late marker would end that transaction. Kafka has no defence against this.
// Between klamm brokers two tagged fields provide one, for the two places that a retry can go:
//
//	on the request  sender int32, its broker epoch int64, generation int64
//	on each topic   the leader epoch int32 of each partition
//
// The sender starts a new generation after each failure, and a leader refuses an older one than
// it has seen. It also refuses a marker from before its current leader epoch.
const senderTagBytes = 20

// generation orders the requests of one sender.
type generation struct {
	brokerEpoch protocol.BrokerEpoch
	number      int64
}

func (g generation) before(o generation) bool {
	return g.brokerEpoch < o.brokerEpoch || (g.brokerEpoch == o.brokerEpoch && g.number < o.number)
}

// markerSenders holds the state of each registered broker that has sent markers. The zero value is ready for use.
type markerSenders struct {
	mu   sync.Mutex // a leaf
	byID map[protocol.NodeID]*senderGeneration
}

// senderGeneration has the newest generation of one broker. The requests of different brokers need no order.
type senderGeneration struct {
	mu     sync.Mutex // held while a request is appended, so that no newer one overtakes it
	newest generation
}

func (s *markerSenders) of(id protocol.NodeID) *senderGeneration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID == nil {
		s.byID = make(map[protocol.NodeID]*senderGeneration)
	}
	if s.byID[id] == nil {
		s.byID[id] = new(senderGeneration)
	}
	return s.byID[id]
}

// tagMarkers adds the tagged fields to a request.
func (s *Service) tagMarkers(req *kmsg.WriteTxnMarkersRequest, number int64) {
	img := s.image.Load()
	self, ok := img.Broker(s.cfg.Node)
	if !ok {
		return
	}
	sender := binary.BigEndian.AppendUint32(make([]byte, 0, senderTagBytes), uint32(self.ID))
	sender = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(sender, uint64(self.Epoch)), uint64(number))
	wire.Marker.Set(&req.UnknownTags, sender)
	for _, m := range req.Markers {
		if m.TransactionVersion > 0 {
			continue // its producer epoch protects it
		}
		for i, t := range m.Topics {
			var epochs []byte
			for _, partition := range t.Partitions {
				var epoch protocol.LeaderEpoch
				if p, ok := img.Partition(protocol.TopicPartition{Topic: t.Topic, Partition: partition}); ok {
					epoch = p.LeaderEpoch
				}
				epochs = binary.BigEndian.AppendUint32(epochs, uint32(epoch))
			}
			wire.Marker.Set(&m.Topics[i].UnknownTags, epochs)
		}
	}
}

// UnlessLate calls write, unless the request's tagged fields show that it may have been repeated
// since. Its sender retries it if not.
func (s *Service) UnlessLate(req *kmsg.WriteTxnMarkersRequest, write func()) {
	sender := wire.Marker.Value(&req.UnknownTags)
	if len(sender) != senderTagBytes {
		write()
		return
	}
	id := protocol.NodeID(binary.BigEndian.Uint32(sender))
	g := generation{protocol.BrokerEpoch(binary.BigEndian.Uint64(sender[4:])), int64(binary.BigEndian.Uint64(sender[12:]))}
	// An epoch that the metadata does not confirm could lock the real sender out.
	if b, ok := s.image.Load().Broker(id); !ok || b.Epoch < g.brokerEpoch {
		return
	}
	from := s.senders.of(id)
	from.mu.Lock()
	defer from.mu.Unlock()
	if g.before(from.newest) {
		return
	}
	from.newest = g
	if !s.leadersChanged(req) {
		write()
	}
}

func (s *Service) leadersChanged(req *kmsg.WriteTxnMarkersRequest) bool {
	img := s.image.Load()
	for _, m := range req.Markers {
		for _, t := range m.Topics {
			epochs := wire.Marker.Value(&t.UnknownTags)
			for i := range min(len(t.Partitions), len(epochs)/4) {
				p, ok := img.Partition(protocol.TopicPartition{Topic: t.Topic, Partition: t.Partitions[i]})
				if ok && p.LeaderEpoch > protocol.LeaderEpoch(binary.BigEndian.Uint32(epochs[4*i:])) {
					return true
				}
			}
		}
	}
	return false
}
