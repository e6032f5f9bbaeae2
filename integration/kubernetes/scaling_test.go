//go:build integration

package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

func TestScaling(t *testing.T) {
	forBothQuorums(t, func(r *release, quorum string) {
		t := r.t
		// A single voter cannot restart without an interruption.
		const single, checked = "rollout.policy=one-at-a-time", "rollout.policy=can-stop"
		r.apply("quorum="+quorum, "controllers.replicas=1", "brokers.replicas=3", noSettling)
		l := r.startLoad()
		scale := func(controllers int, values ...string) {
			l.step(fmt.Sprint(controllers, " controllers"), func() {
				r.apply(append(values, fmt.Sprint("controllers.replicas=", controllers))...)
				r.awaitHealthy(controllers + 3)
				check.Equal(t, "voters", len(r.voters()), controllers)
			})
		}
		scale(3)
		scale(5)
		if quorum == "combined" {
			r.klamm("cluster", "rebalance", "--yes")
			r.mustRefuse("first run klamm broker decommission 3 4", "controllers.replicas=3")
			check.Equal(t, "voters after the refusal", len(r.voters()), 5)
			r.klamm("broker", "decommission", "3", "4", "--yes")
		}
		scale(3)
		if quorum == "combined" {
			r.klamm("broker", "decommission", "1", "2", "--yes")
		}
		scale(1, single)
		scale(3, checked) // with the volumes of the former voters

		for round := range 2 {
			l.step("a fourth broker", func() {
				before := r.uids()
				r.apply("brokers.replicas=4")
				r.mustHaveReplaced(before)
				if round > 0 { // the broker returns with its old volume, and is still cordoned
					r.klamm("config", "unset", "brokers/103", "cordoned.log.dirs")
					r.await("a plan that uses the broker", func() bool { return strings.Contains(r.klamm("cluster", "rebalance", "--dry-run", "--json"), `"to"`) })
				}
				r.klamm("cluster", "rebalance", "--yes")
				r.mustRefuse("first run klamm broker decommission 103", "brokers.replicas=3")
				r.klamm("broker", "decommission", "103", "--yes")
				r.apply("brokers.replicas=3")
				r.awaitHealthy(6)
				if brokers := r.klamm("broker", "list"); strings.Contains(brokers, "broker-3") {
					t.Errorf("the removed broker is still registered:\n%s", brokers)
				}
			})
		}
		l.finish()
	})
}

func TestEmptyBrokerLeavesDuringAnotherReassignment(t *testing.T) {
	r := newRelease(t)
	r.apply("quorum=split", "controllers.replicas=1", "brokers.replicas=4", noSettling)
	r.klamm("topic", "create", topic, "-p", "1", "-r", "1")
	r.klamm("partition", "move", topic+"/0", "--to", "100", "--yes")
	check.Output(t, strings.Repeat(strings.Repeat("x", 1000)+"\n", 20_000), r.Exec("klamm-broker-0", "klamm", "topic", "produce", topic, "--compression", "none")...)
	command := r.Exec("klamm-broker-0", "klamm", "partition", "move", topic+"/0", "--to", "101", "--throttle", "10kB", "--yes")
	move := check.Command(t, command[0], command[1:]...)
	check.NoError(t, move.Start())
	r.await("the reassignment", func() bool { return strings.Contains(r.klamm("reassign", "status"), topic) })

	r.apply("brokers.replicas=3")
	check.Contains(t, r.klamm("reassign", "status"), topic)
	if brokers := r.klamm("broker", "list"); strings.Contains(brokers, "broker-3") {
		t.Errorf("the removed broker is still registered:\n%s", brokers)
	}
	r.klamm("reassign", "cancel", "--all", "--yes")
	if move.Wait() == nil {
		t.Error("the cancelled move has reported success")
	}
}
