//go:build integration

package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/kubetest"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol"
)

// restart is a value that changes the revision of all pods.
func restart(reason string) string { return "podAnnotations.restart=" + reason }

func TestUpgradesAndDrains(t *testing.T) {
	forBothQuorums(t, func(r *release, quorum string) {
		t := r.t
		// A combined quorum gets one more broker, so that both StatefulSets hold replicas.
		r.apply("quorum="+quorum, map[string]string{"combined": "brokers.replicas=1", "split": "brokers.replicas=3"}[quorum], noSettling)
		all := r.names()
		check.Equal(t, "pods that are ready after the installation", r.countReady(), len(all))
		l := r.startLoad()

		l.step("upgrade", func() {
			before := r.uids()
			r.oneAtATime(func() { r.apply(`config.log\.retention\.ms=604800001`) })
			r.mustHaveReplaced(before, all...)
			check.Contains(t, r.klamm("config", "describe", "brokers/100"), "604800001")
			r.await("balanced leaders", func() bool {
				return strings.Contains(r.klamm("cluster", "health", "--json", "--wait", "1m"), `"notPreferred": 0`)
			})
			check.Contains(t, r.Kubectl("logs", "job/klamm-rollout"), "elected the preferred leaders")
		})
		l.step("upgrade without a change", func() {
			before := r.uids()
			r.apply()
			r.mustHaveReplaced(before)
		})
		l.step("upgrade with a pod pending", func() { r.upgradeWithPendingPod(all) })
		l.step("upgrade with a wrong value", func() {
			r.mustRefuse("log.retention.hours", `config.log\.retention\.hours=7d`)
			r.mustRefuse("cannot change", "clusterId=another")
			r.mustRefuse("#grow-the-volumes", "controllers.storage.size=20Gi")
		})
		l.step("upgrade that fails only in a pod, and rollback", func() { r.rollBackBadRevision(all) })
		l.step("drain", func() {
			// The second eviction waits until the first pod is back.
			var nodes []string
			for _, pod := range []string{"klamm-broker-0", all[len(all)-1], all[1]} {
				nodes = append(nodes, r.Kubectl("get", "pod", pod, "-o", "jsonpath={.spec.nodeName}"))
			}
			before := r.uids()
			r.Kubectl(append([]string{"drain", "--timeout=4m"}, nodes...)...)
			r.awaitHealthy(len(all))
			check.Contains(t, strings.Join(r.replaced(before), " "), "klamm-broker-0", all[len(all)-1], all[1])
		})
		l.finish()
	})
}

// upgradeWithPendingPod keeps the first controller from being scheduled while an upgrade runs.
func (r *release) upgradeWithPendingPod(all []string) {
	const pending = "klamm-controller-0"
	// The taint keeps the old revision pending, and the affinity the new one. The hooks can run.
	r.Kubectl("taint", "nodes", "--all", "test=full:NoSchedule")
	r.deletePods(pending)
	r.await("a pending pod", func() bool { return r.pods()[pending].Status.Phase == "Pending" })
	before := r.uids()
	tolerant := `--set-json=controllers.tolerations=[{"key":"test","operator":"Exists"}]`
	unschedulable := `--set-json=controllers.affinity={"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":{"nodeSelectorTerms":[{"matchExpressions":[{"key":"spare","operator":"Exists"}]}]}}}`
	out, err := r.try(restart("pending"), tolerant, unschedulable, "--timeout=30s")
	if err == nil {
		r.t.Fatalf("the upgrade succeeded:\n%s", out)
	}
	// On a slow machine, the timeout can expire before the rollout has come this far.
	r.await("the rollout to wait for the replaced pod", func() bool {
		return len(r.replaced(before)) > 0 && strings.Contains(r.Kubectl("logs", "job/klamm-rollout"), pending+" (pending)")
	})
	r.mustHaveReplaced(before, pending)

	// The rollout goes on without Helm once the pod has a node.
	r.oneAtATime(func() {
		r.Kubectl("taint", "nodes", "--all", "test-")
		r.Kubectl("label", "nodes", "--all", "spare=yes")
		r.Kubectl("wait", "--for=condition=Complete", "job/klamm-rollout", "--timeout=4m")
	})
	r.mustHaveReplaced(before, all...)
	r.flags = append(r.flags, asFlags([]string{restart("pending"), tolerant, unschedulable})...)
	r.apply()
}

// rollBackBadRevision upgrades with a directory that no check can know to be read-only.
func (r *release) rollBackBadRevision(all []string) {
	good := r.revision()
	before := r.uids()
	out, err := r.try(`config.metadata\.log\.dir=/mnt/metadata`)
	if err == nil {
		r.t.Fatalf("the upgrade succeeded:\n%s", out)
	}
	broken := r.replaced(before)
	if check.Contains(r.t, out, "keeps restarting"); len(broken) != 1 {
		r.t.Fatalf("the bad revision has reached the pods %v", broken)
	}
	// A pod of the old revision restarts with the old configuration.
	const old = "klamm-broker-0"
	r.Kill(old)
	r.await("the restart of an old pod", func() bool {
		p := r.pods()[old]
		return p.Ready() && p.Status.ContainerStatuses[0].RestartCount > 0
	})
	r.rollBack(good)
	r.mustHaveReplaced(before, broken...)
	r.awaitHealthy(len(all))
}

func TestPolicyOverridesTheCheck(t *testing.T) {
	r := newRelease(t)
	r.apply("controllers.replicas=1", noSettling)
	l := r.startLoad()
	r.mustRefuse("only 0 of 1 voters would remain", restart("refused"), "rollout.timeoutSeconds=15")
	l.step("restart of a single node", func() {
		before := r.uids()
		r.apply(restart("forced"), "rollout.policy=one-at-a-time")
		r.mustHaveReplaced(before, "klamm-controller-0")
	})
	r.apply("controllers.replicas=3")
	// The first pod has the topic's only replicas. The others may be stopped.
	before := r.uids()
	out, _ := r.try(restart("refused"), "rollout.policy=can-stop")
	check.Contains(t, out, "without klamm-controller-0", "(offline)")
	r.mustHaveReplaced(before, "klamm-controller-1", "klamm-controller-2")
	l.finish()
}

func TestUpgradeFromTheFirstChart(t *testing.T) {
	forBothQuorums(t, func(r *release, quorum string) {
		t, current := r.t, r.chart
		r.chart = firstChart.chart(t)
		// Helm 3 applies on the client, and Helm 4 keeps that choice for the release.
		r.apply("quorum="+quorum, "image.tag="+firstChart.commit, "--wait", fmt.Sprint("--server-side=", quorum == "split"))
		all := r.names()
		r.klamm("topic", "create", topic, "-p", fmt.Sprint(partitions), "-b", service)
		l := r.attachLoad()
		// An old pod that restarts during the upgrade still needs it.
		oldConfiguration := func() string { return r.Kubectl("get", "configmap", "klamm", "-o", "jsonpath={.data}") }

		r.chart, r.flags = current, asFlags([]string{"quorum=" + quorum, noSettling})
		r.mustRefuse("the quorum is static", "controllers.replicas=5")
		l.step("upgrade", func() {
			before := r.uids()
			r.oneAtATime(func() { r.applyReusingValues("image.tag=latest", noSettling) })
			r.mustHaveReplaced(before, all...)
			check.Contains(t, oldConfiguration(), "controller.quorum.voters")
			r.await("a dynamic quorum", func() bool { return r.voters()[0] != protocol.ZeroUUID.String() })
		})
		l.step("rollback", func() {
			r.rollBack(1)
			for _, set := range strings.Fields(r.Kubectl("get", "statefulsets", "-o", "name")) {
				r.Kubectl("patch", set, "-p", `{"spec":{"updateStrategy":{"type":"RollingUpdate"}}}`)
			}
			r.await("the old image in all pods", func() bool {
				images := r.Kubectl("get", "pods", "-l", "app.kubernetes.io/name=klamm", "-o", "jsonpath={.items[*].spec.containers[0].image}")
				return strings.Count(images, firstChart.image()) == len(all) && r.countReady() == len(all)
			})
			check.Contains(t, r.klamm("version"), firstChart.commit)
			r.klamm("cluster", "health", "--wait=1m", "-b", service)
		})
		l.step("second upgrade", func() { r.apply() })
		l.step("loss of a claim", func() {
			r.loseVolumes("data", "klamm-controller-1")
			r.awaitHealthy(len(all))
		})
		r.apply()
		if !usesArgoCD() {
			check.Equal(t, "data of the first chart's ConfigMap", oldConfiguration(), "")
		}
		l.finish()
	}, firstChart)
}

// Only Helm can install that chart, so under Argo CD the upgrade also takes the release over.
func TestUpgradeFromTheSecondChart(t *testing.T) {
	r, ca := newRelease(t, secondChart), certstest.NewCA(t, "ca")
	r.issue(ca, "klamm", "*."+nodesDomain, "klamm."+kubetest.Namespace+".svc.cluster.local")
	r.flags = asFlags([]string{"tls.secretName=klamm-tls", "controllers.storage.volumes=2", noSettling})
	r.mustHelm(append([]string{"install", "klamm", secondChart.chart(t), "--set=image.tag=" + secondChart.commit}, r.flags...)...)
	l := r.startLoad(kgo.Dialer(dialTLS(ca)))
	r.mustRefuse("cannot change", "quorum=split")
	l.step("upgrade", func() {
		before := r.uids()
		r.oneAtATime(func() { r.applyReusingValues("image.tag=latest") })
		r.mustHaveReplaced(before, r.names()...)
		r.awaitHealthy(3)
	})
	if !usesArgoCD() {
		l.step("rollback", func() {
			r.oneAtATime(func() { r.rollBack(1) })
			check.Contains(t, r.klamm("version"), secondChart.commit)
		})
	}
	l.finish()
}
