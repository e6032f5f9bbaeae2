package replica

import (
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata/record"
)

func TestLeaderReportsTheFirstOffsetUntilTheMetadataHasIt(t *testing.T) {
	n, p := formerLeader(t)
	want := []electionUpdate{{p.key(), logreport.Election{LeaderEpoch: 1, From: 6}}}
	for _, elections := range [][]record.UncleanElection{{{LeaderEpoch: 1, From: record.UnknownOffset}}, nil} {
		n.change(func(c *record.PartitionChange) { c.Leader, c.UncleanElections = 1, elections })
		n.appendTo(1, 2)
		if got := n.manager.unreportedEpochs(); !slices.Equal(got, want) || n.manager.UncleanElections(p)[0] != want[0].Election {
			t.Fatalf("in leader epoch %d, the leader reports %+v", p.state.LeaderEpoch, got)
		}
	}
	n.change(func(c *record.PartitionChange) {
		c.UncleanElections = []record.UncleanElection{{LeaderEpoch: 1, From: 6}}
	})
	if !n.manager.epochReports.pending.isEmpty() {
		t.Error("the leader keeps reporting")
	}
	n.wantLosses("") // the metadata has the only account
}
