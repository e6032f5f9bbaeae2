package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

type brokerIDs = []protocol.NodeID

// reassigned returns a partition that broker 1 leads, while the last replicas are being added.
func reassigned(replicas, adding, isr, elr brokerIDs) *metadata.Partition {
	return &metadata.Partition{Leader: 1, Replicas: replicas, AddingReplicas: adding, ISR: isr, ELR: elr}
}

func TestAddedReplicaCountsForMinISROnceItIsInSync(t *testing.T) {
	for name, c := range map[string]struct {
		state    *metadata.Partition
		writable bool
	}{
		"the only replica is moving":      {reassigned(brokerIDs{1, 2}, brokerIDs{2}, brokerIDs{1}, nil), true},
		"two replicas are being added":    {reassigned(brokerIDs{1, 2, 3}, brokerIDs{2, 3}, brokerIDs{1}, nil), true},
		"an added replica is eligible":    {reassigned(brokerIDs{1, 2, 3}, brokerIDs{2, 3}, brokerIDs{1}, brokerIDs{2}), false},
		"an original replica is not back": {reassigned(brokerIDs{1, 2, 3}, brokerIDs{3}, brokerIDs{1}, nil), false},
	} {
		t.Run(name, func(t *testing.T) {
			log := &fakeLog{}
			p := leading(log, TopicConfig{MinInSyncReplicas: 2}, 1)
			p.become(c.state, actionUpdate, log, 0)
			var stats Stats
			if p.stats(&stats); len(stats.UnderMinISR) == 0 != c.writable {
				t.Errorf("under min ISR: %v", stats.UnderMinISR)
			}
			if c.writable {
				wantCommitted(t, p, mustAppend(t, p, 3), true, protocol.None)
				wantHighWatermark(t, p, log, 3)
				return
			}
			if _, err := p.AppendAsLeader(records(3), true, storage.AppendOptions{}); protocol.CodeOf(err) != protocol.ErrNotEnoughReplicas {
				t.Errorf("append: %v", err)
			}
		})
	}
}

// With the ISR below its minimum, the high watermark stays behind what acks=1 has acknowledged.
func TestAddedReplicaJoinsAStalledISROnlyWithAllRecords(t *testing.T) {
	log := &fakeLog{}
	p := leading(log, TopicConfig{MinInSyncReplicas: 2}, 1)
	p.become(reassigned(brokerIDs{1, 2, 3}, brokerIDs{3}, brokerIDs{1}, nil), actionUpdate, log, 0)
	if _, err := p.AppendAsLeader(records(5), false, storage.AppendOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, offset := range []int64{0, 2, 5} {
		p.updateFollower(FetchRequest{Replica: 3, Offset: offset, ReplicaEpoch: -1}, 0, log.leo)
		_, joins := p.nextProposal(time.Now(), time.Minute, func(protocol.NodeID) (protocol.BrokerEpoch, bool) { return 1, true })
		if joins != (offset == 5) {
			t.Fatalf("at offset %d of 5 the replica joins: %t", offset, joins)
		}
	}
}

func TestAddedReplicaSyncsBeforeItCanJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &fakeLog{}
		p := newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 2, &TopicConfig{}, &recordedEvents{})
		p.become(reassigned(brokerIDs{1, 2}, brokerIDs{2}, brokerIDs{1}, nil), actionFollow, log, 0)
		// fetch appends ten records, and does what the fetcher does before it reports them.
		fetch := func(why string, highWatermark, wantSynced int64) {
			t.Helper()
			at, _ := p.Position()
			b := batch.Batch(records(10))
			b.SetBaseOffset(at.Offset)
			if err := p.AppendAsFollower(at, b, highWatermark, 0); err != nil {
				t.Fatal(err)
			}
			if at, _ = p.Position(); p.FollowedDue() {
				if err := p.FlushFollowed(at); err != nil {
					t.Fatal(err)
				}
			}
			if log.flushed != wantSynced {
				t.Fatalf("%s: synced up to %d, want %d", why, log.flushed, wantSynced)
			}
		}
		fetch("far behind", 20, 0)
		fetch("at the high watermark", 20, 20)
		fetch("the high watermark waits for it", 20, 20)
		fetch("the high watermark has moved on", 40, 20)
		p.setConfig(&TopicConfig{MinInSyncReplicas: 2})
		p.become(reassigned(brokerIDs{1, 2, 3}, brokerIDs{2}, brokerIDs{1}, nil), actionFollow, log, 0)
		fetch("under a new leader", 40, 50)
		fetch("below the minimum ISR", 40, 60)
		p.become(reassigned(brokerIDs{1, 2, 3}, brokerIDs{2, 3}, brokerIDs{1, 2}, nil), actionUpdate, log, 0)
		fetch("in the ISR", 70, 60)
	})
}
