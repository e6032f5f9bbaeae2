package txn

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

type noProducerIDs struct{ ProducerIDs }

func TestStuckMarkerIsLoggedWhileMetadataArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := New(Config{Node: 1, ProducerIDs: noProducerIDs{}}, zerolog.New(&log))
		apply := func(records ...record.Record) {
			delta := imagetest.Delta(t, s.image.Load(), records...)
			s.Apply(delta, delta.Apply(s.image.Load().Offset()+1, 1, 0))
		}
		topic, replicas := protocol.UUID{1}, []protocol.NodeID{2}
		apply(&record.Topic{Name: "t", TopicID: topic}, &record.Partition{TopicID: topic, Replicas: replicas, Leader: protocol.NoNode})
		s.markers.send(coordinator.Shard{}, txnstate.Markers{TransactionalID: "x", Partitions: []protocol.TopicPartition{{Topic: "t"}}})
		// For 40 s, unrelated metadata arrives every 500 ms.
		for i := range 80 {
			time.Sleep(500 * time.Millisecond)
			apply(&record.Topic{Name: strings.Repeat("u", i+1), TopicID: protocol.UUID{2, byte(i)}})
			due, _ := s.markers.takeDue(time.Now())
			for _, d := range due {
				s.markers.route(d)
			}
		}
		if n := strings.Count(log.String(), "cannot write a transaction marker"); n != 2 {
			t.Errorf("got %d warnings, want one after 2 s and one 30 s later:\n%s", n, &log)
		}
		if got := s.markers.delayed[0].backoff.Last(); got != maxMarkerBackoff {
			t.Errorf("the backoff is %v, want %v", got, maxMarkerBackoff)
		}
		apply(&record.PartitionChange{TopicID: topic, Leader: 2, ISR: replicas, LeaderRecovery: record.RecoveryUnchanged})
		if d := s.markers.delayed[0]; d.backoff.Last() != 0 || d.due.After(time.Now()) {
			t.Errorf("the marker waits until %v although its partition has a leader", d.due)
		}
	})
}
