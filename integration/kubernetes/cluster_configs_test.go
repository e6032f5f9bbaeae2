//go:build integration

package kubernetes

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

// The numbers are in a file, from which Helm reads them as floats.
const allClusterValues = `
policy:
  minReplicationFactor: 3
  maxPartitions: 100
  protectedTopics: 'orders|ledger\..*'
balancer:
  mode: full
  maxBytesPerSecond: 100000000
`

func TestTopicRulesAndBalancerFollowTheValues(t *testing.T) {
	r := newRelease(t)
	values := t.TempDir() + "/values.yaml"
	check.WriteFile(t, values, allClusterValues)
	r.apply("--values="+values, "quorum=split", "controllers.replicas=1", "brokers.replicas=3", noSettling)
	r.mustViolate("klamm.policy.min.replication.factor", "topic", "create", "scratch", "-r", "1")
	l := r.startLoad()
	r.mustViolate("is protected", "topic", "delete", topic, "--yes")
	r.mustRefuse("retention is not a topic config", "policy.configLimits=retention=1..")

	// The balancer's ten minutes become four seconds. The chart has no value for this.
	r.klamm("config", "set", "brokers", "klamm.balancer.interval.ms=200")
	before := r.uids()
	l.step("a fourth broker", func() {
		r.apply("brokers.replicas=4")
		r.await("replicas on the new broker", func() bool { return r.inSyncOn(103) > 0 })
		r.awaitBalancerAtRest()
		check.Contains(t, r.klamm("metadata", "history"), "balancer: broker 103 has 0% of the average replicas")
	})
	l.step("three brokers again", func() {
		r.mustRefuse("first run klamm broker decommission 103", "brokers.replicas=3")
		r.klamm("broker", "decommission", "103", "--yes")
		// The status would also list a plan for the empty broker that has yet to wait.
		r.awaitBalancerAtRest()
		check.Equal(t, "replicas on the decommissioned broker", r.inSyncOn(103), 0)
		r.apply("brokers.replicas=3")
		r.awaitHealthy(4)
		if brokers := r.klamm("broker", "list"); strings.Contains(brokers, "broker-3") {
			t.Errorf("the removed broker is still registered:\n%s", brokers)
		}
	})

	withAll := r.revision()
	r.klamm("config", "set", "brokers", "klamm.policy.max.partitions=50", "klamm.balancer.max.bytes.per.second=1000000")
	check.WriteFile(t, values, "policy: {protectedTopics: orders}\nbalancer: {maxBytesPerSecond: 100000000}\n")
	r.apply()
	r.mustHaveClusterConfigs("klamm.balancer.interval.ms=200", "klamm.balancer.max.bytes.per.second=100000000",
		"klamm.policy.max.partitions=50", "klamm.policy.protected.topics=orders")
	r.klamm("topic", "create", "scratch", "-r", "1")
	check.Contains(t, r.klamm("balancer", "status"), "Mode: off")

	r.rollBack(withAll)
	r.mustHaveClusterConfigs("klamm.balancer.interval.ms=200", "klamm.balancer.max.bytes.per.second=100000000", "klamm.balancer.mode=full",
		"klamm.policy.max.partitions=100", "klamm.policy.min.replication.factor=3", `klamm.policy.protected.topics=orders|ledger\..*`)
	r.mustHaveReplaced(before)
	l.finish()
}

// mustViolate expects a topic policy to refuse a command.
func (r *release) mustViolate(message string, args ...string) {
	r.t.Helper()
	_, err := check.TryOutput(r.t, "", r.Exec("klamm-controller-0", append([]string{"klamm"}, args...)...)...)
	if err == nil {
		r.t.Fatalf("klamm %v succeeded", args)
	}
	check.Contains(r.t, err.Error(), message)
}

// inSyncOn counts a broker's in-sync replicas of the load's topic.
func (r *release) inSyncOn(id int) (count int) {
	r.t.Helper()
	var described struct{ Partitions []struct{ ISR []int } }
	check.NoError(r.t, json.Unmarshal([]byte(r.klamm("topic", "describe", topic, "--json")), &described))
	for _, p := range described.Partitions {
		if slices.Contains(p.ISR, id) {
			count++
		}
	}
	return count
}

func (r *release) awaitBalancerAtRest() {
	r.t.Helper()
	r.await("the balancer to rest", func() bool { return strings.Contains(r.klamm("balancer", "status"), "No replica needs to move") })
}

// mustHaveClusterConfigs compares the keys of the policies and the balancer that are set for all brokers. want is sorted.
func (r *release) mustHaveClusterConfigs(want ...string) {
	r.t.Helper()
	var entries []struct{ Name, Value string }
	check.NoError(r.t, json.Unmarshal([]byte(r.klamm("config", "describe", "brokers", "--json")), &entries))
	var got []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name, "klamm.policy.") || strings.HasPrefix(e.Name, "klamm.balancer.") {
			got = append(got, e.Name+"="+e.Value)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		r.t.Errorf("the cluster has the configs %q, want %q", got, want)
	}
}
