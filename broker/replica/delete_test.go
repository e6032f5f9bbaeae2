package replica

import (
	"testing"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestReassignedReplicaIsKeptIfOnlyWithdrawnOnesRemain(t *testing.T) {
	intact, lost := protocol.UUID{15: 200}, protocol.LostDir
	for name, c := range map[string]struct {
		before, after []protocol.UUID // the directories of brokers 2 and 3
		strays        int
	}{
		"both withdrawn":            {[]protocol.UUID{lost, lost}, []protocol.UUID{lost, lost}, 1},
		"one back in order to lead": {[]protocol.UUID{lost, lost}, []protocol.UUID{intact, lost}, 1},
		"one intact":                {[]protocol.UUID{intact, lost}, []protocol.UUID{intact, lost}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			n, _ := formerLeader(t)
			n.change(func(change *record.PartitionChange) {
				change.Replicas, change.ISR = []protocol.NodeID{2, 3, 1}, []protocol.NodeID{2, 3, 1}
				change.Directories = append(c.before, n.store.Dirs()[0].ID())
			})
			n.change(func(change *record.PartitionChange) {
				change.Replicas, change.ISR = []protocol.NodeID{2, 3}, []protocol.NodeID{2, 3}
				change.Leader, change.Directories = 2, c.after
			})
			if strays, err := n.store.Strays(); err != nil || len(strays) != c.strays {
				t.Errorf("got the strays %+v and %v, want %d", strays, err, c.strays)
			}
		})
	}
}
