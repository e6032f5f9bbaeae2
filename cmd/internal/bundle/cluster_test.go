package bundle

import (
	"slices"
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestAbandonedGroupsDoNotDisplaceLiveOnes(t *testing.T) {
	live := admin.GroupSummary{ID: "live", State: "PreparingRebalance"}
	abandoned := slices.Repeat([]admin.GroupSummary{{ID: "abandoned", State: "Empty"}}, maxGroupHistories)
	if got := groupsToExplain(append(abandoned, live)); len(got) != maxGroupHistories || got[0] != live {
		t.Errorf("chose %d groups, beginning with %+v", len(got), got[0])
	}
}
