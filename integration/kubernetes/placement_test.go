//go:build integration

package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

const zoneLabel = "topology.kubernetes.io/zone"

// nodes returns the node of each controller, once all three have one.
func (r *release) nodes() (nodes []string) {
	r.t.Helper()
	r.await("three scheduled controllers", func() bool {
		nodes = strings.Fields(r.Kubectl("get", "pods", "-l", "app.kubernetes.io/component=controller", "-o", "jsonpath={.items[*].spec.nodeName}"))
		return len(nodes) == 3
	})
	return nodes
}

func countDistinct(names []string) int {
	return len(slices.Compact(slices.Sorted(slices.Values(names))))
}

// The scheduler prefers the emptiest node, so a large one draws all pods that nothing spreads.
func TestPlacementSpreadsTheVotersByDefault(t *testing.T) {
	r := newRelease(t)
	for _, node := range []string{"node-0", "node-3"} { // those of zone-0
		r.Kubectl("patch", "node", node, "--subresource=status", "-p", `{"status": {"allocatable": {"cpu": "640", "memory": "2560Gi"}}}`)
	}
	// Without the hooks, the pods are scheduled and do not start.
	r.apply("--no-hooks", "controllers.resources.requests.cpu=8", "controllers.resources.requests.memory=32Gi", "controllers.resources.limits.memory=32Gi")
	var zones []string
	for _, node := range r.nodes() {
		zones = append(zones, r.Kubectl("get", "node", node, "-o", `jsonpath={.metadata.labels.topology\.kubernetes\.io/zone}`))
	}
	check.Equal(t, fmt.Sprint("distinct zones in ", zones), countDistinct(zones), 3)

	r.uninstall()
	r.Kubectl("label", "nodes", "--all", zoneLabel+"-")
	r.apply()
	nodes := r.nodes()
	check.Equal(t, fmt.Sprint("distinct nodes without zones in ", nodes), countDistinct(nodes), 3)
}

func TestPlacementCanIgnoreATaintedZone(t *testing.T) {
	r := newRelease(t)
	r.Kubectl("label", "node", "node-5", zoneLabel+"=zone-3", "--overwrite")
	r.Kubectl("taint", "node", "node-5", "node-role.kubernetes.io/control-plane:NoSchedule")
	// The namespace also refuses the hooks' default resources.
	r.Create("apiVersion: v1\nkind: LimitRange\nmetadata: {name: ratio}\nspec: {limits: [{type: Container, maxLimitRequestRatio: {memory: 4}}]}\n")
	r.Kubectl("create", "priorityclass", "streams", "--value=1000")
	r.flags = asFlags([]string{
		"quorum=split", "controllers.replicas=1", "brokers.replicas=4", "rack.enabled=true", noSettling,
		"rollout.resources.requests.memory=256Mi", "priorityClassName=streams", "rollout.policy=one-at-a-time",
	})
	r.mustFail("pods are not ready", "rollout.timeoutSeconds=10")
	check.Contains(t, r.Kubectl("get", "pods", "--field-selector=spec.nodeName=", "-o", "jsonpath={.items[*].status.conditions[*].message}"),
		"didn't match pod topology spread constraints")
	r.apply("nodeTaintsPolicy=Honor")
	r.awaitHealthy(5)
}
