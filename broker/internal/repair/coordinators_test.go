package repair

import (
	"testing"

	"github.com/klamm/klamm/protocol"
)

// repairAlone repairs the replica while no other replica can take over the leadership.
func (b *broker) repairAlone(topic string) {
	b.partition.Topic, b.assignment.ISR = topic, brokers{b.assignment.Leader}
	b.damage()
	b.step()
	b.step()
	if _, repaired := b.Stats(); repaired != 1 {
		b.t.Fatalf("%d ranges are repaired, want 1", repaired)
	}
	b.step()
	b.wantWithdrawn(false)
}

func TestRepairedCoordinatorGivesUpItsLeadershipOnce(t *testing.T) {
	runBroker(t, func(b *broker) {
		b.repairAlone(protocol.OffsetsTopic)
		b.assignment.ISR = brokers{1, 2}
		b.step()
		b.step()
		b.wantWithdrawn(true)

		b.assignment.Leader, b.assignment.LeaderEpoch = 2, 1
		b.step()
		b.wantWithdrawn(false)
		b.assignment.Leader, b.assignment.LeaderEpoch = 1, 2
		b.step()
		b.wantWithdrawn(false)
		visits := b.visits
		if b.step(); b.visits != visits {
			b.t.Error("the service still visits the replicas")
		}
	})
}

func TestRepairedReplicaWithoutACoordinatorStaysElectable(t *testing.T) {
	for name, c := range map[string]struct {
		topic  string
		leader protocol.NodeID
	}{
		"the leader of a user's topic":      {"t", 1},
		"a follower of a coordinator topic": {protocol.OffsetsTopic, 2},
	} {
		t.Run(name, func(t *testing.T) {
			runBroker(t, func(b *broker) {
				b.assignment.Leader = c.leader
				b.repairAlone(c.topic)
				b.assignment.ISR = brokers{1, 2}
				b.Recheck()
				b.step()
				b.wantWithdrawn(false)
			})
		})
	}
}
