package clustercmd

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestRefusedStopNamesTheNextStep(t *testing.T) {
	partition := func(why string, minInSync int, replicas ...int32) []admin.AffectedPartition {
		return []admin.AffectedPartition{{Topic: "t", Partition: 2, Why: why, Replicas: replicas, MinInSync: minInSync}}
	}
	for want, check := range map[string]admin.StopCheck{
		"klamm topic alter t -r 2, or klamm partition move t/2 --to":               {Nodes: []int32{4}, Partitions: partition("offline", 1, 4)},
		"min.insync.replicas=1, or with a further broker klamm topic alter t -r 3": {Nodes: []int32{4}, Partitions: partition("no acks=all", 2, 4, 1)},
		"klamm cluster can-stop 4 --wait 10m":                                      {Nodes: []int32{4}, Partitions: partition("no acks=all", 2, 4, 1, 2)},
		"klamm cluster health":                                                     {Nodes: []int32{4}, Partitions: partition("leaderless", 1, 4)},
		"stop fewer nodes at a time":                                               {Nodes: []int32{4, 1}, Partitions: partition("offline", 1, 4, 1)},
		"klamm cluster quorum add":                                                 {Nodes: []int32{4}, Voters: admin.RemainingVoters{Concerned: true, All: 2, Left: 1, Needed: 2}},
		"--wait 10m":                                                               {Nodes: []int32{4}, Voters: admin.RemainingVoters{Concerned: true, All: 3, Left: 1, Needed: 2, Lagging: []int32{1}}},
	} {
		if steps := nextSteps(&check); len(steps) != 1 || !strings.Contains(steps[0], want) {
			t.Errorf("got %q, want one step with %q", steps, want)
		}
	}
}
