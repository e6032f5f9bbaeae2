package admin

import (
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/internal/wire/problem"
)

func TestElectionThatEveryBrokerListsHasOneRow(t *testing.T) {
	led, offline := logreport.Loss{Path: "a", LeaderEpoch: 3}, logreport.Loss{Path: "b", LeaderEpoch: 3}
	atLeader, kept := logreport.Loss{Path: "a", LeaderEpoch: 3, Leads: true}, logreport.Loss{Path: "/data/copy"}
	got := listElectionsOnce([]Loss{{1, led}, {1, offline}, {1, kept}, {2, atLeader}, {2, offline}, {2, kept}, {3, led}})
	if want := []Loss{{2, atLeader}, {1, offline}, {1, kept}, {2, kept}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestOutageThatEveryBrokerReportsHasOneEntry(t *testing.T) {
	var h Health
	for id := range int32(3) {
		h.add(problem.New(problem.RecordsLost, "2 partitions may have lost records").OnNode(id))
	}
	if len(h.Details) != 1 || len(h.Problems) != 1 {
		t.Errorf("health has %+v", h.Details)
	}
}
