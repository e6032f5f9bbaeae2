//go:build integration

package groups

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/grouptest"
)

func TestGroupsAreCountedUnderKafkasNames(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	grouptest.JoinClassic(w.World, "classic", "orders")
	w.Commit("offsets only", "orders", 0)
	for _, groupType := range grouptest.Types {
		grouptest.Settle(assignable(groupType), grouptest.Join(w.World, groupType, string(groupType), "only", "orders"))
	}
	grouptest.Join(w.World, grouptest.Consumer, "abandoned", "only", "orders").Leave()

	const (
		classic = "kafka_coordinator_group_groupmetadatamanager_numgroups"
		all     = "kafka_server_group_coordinator_metrics_"
	)
	w.awaitSeries(map[string]float64{
		classic: 2, classic + "stable": 1, classic + "empty": 1,
		all + `group_count{protocol="classic"}`:           2,
		all + `group_count{protocol="consumer"}`:          2,
		all + `group_count{protocol="share"}`:             1,
		all + `group_count{protocol="streams"}`:           1,
		all + `consumer_group_count{state="Stable"}`:      1,
		all + `consumer_group_count{state="Empty"}`:       1,
		all + `consumer_group_count{state="Reconciling"}`: 0,
		all + `share_group_count{state="Stable"}`:         1,
		all + `streams_group_count{state="Stable"}`:       1,
		all + `group_completed_rebalance_count`:           1,
		all + `consumer_group_rebalance_count`:            3,
		`klamm_group_members{group="consumer"}`:           1,
	})
}
