//go:build integration

package kubernetes

import (
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
)

const logDir = "/var/lib/kafka/data/logs"

// pause restarts pods without their nodes, as the manual does. resume starts the nodes again.
func (r *release) pause(pods ...string) (resume func()) {
	r.t.Helper()
	r.Kubectl("create", "configmap", "klamm-paused", "--from-literal=pods="+strings.Join(pods, ","))
	r.deletePods(pods...)
	for _, pod := range pods {
		r.awaitProbe(pod, "KLAMM_PAUSED_PODS")
	}
	return func() {
		r.Kubectl("delete", "configmap", "klamm-paused")
		r.deletePods(pods...)
	}
}

func TestLostVolumes(t *testing.T) {
	forBothQuorums(t, func(r *release, quorum string) {
		t := r.t
		r.apply("quorum="+quorum, noSettling)
		pods := len(r.pods())
		l := r.startLoad()

		for range 2 { // a founder, and then its successor
			l.step("loss of one claim", func() {
				before := r.voters()
				r.loseVolumes("data", "klamm-controller-0")
				r.awaitHealthy(pods)
				if after := r.voters(); len(after) != 3 || after[0] == before[0] || after[1] != before[1] || after[2] != before[2] {
					t.Fatalf("the voters changed from %v to %v", before, after)
				}
			})
		}
		l.step("fsck in a paused pod", func() {
			resume := r.pause("klamm-controller-1")
			report := r.klammIn("klamm-controller-1", "fsck", logDir)
			check.Contains(t, report, "damaged: 0")
			if quorum == "combined" { // only a broker marks its shutdown
				check.Contains(t, report, "shutdown: clean")
			}
			resume()
			r.awaitHealthy(pods)
		})
		l.step("deletion of all pods", func() {
			r.deletePods(r.names()...)
			r.awaitHealthy(pods)
		})
		l.step("loss of two claims, and recovery", func() { r.recoverFromTwoLostVoters(quorum, pods) })
		l.step("reinstallation", func() {
			r.uninstall()
			r.apply()
			r.awaitHealthy(pods)
		})
		l.finish()
	})
}

// recoverFromTwoLostVoters follows "A lost quorum" in docs/operate/runbook.md.
func (r *release) recoverFromTwoLostVoters(quorum string, pods int) {
	const survivor = "klamm-controller-2"
	r.loseVolumes("data", "klamm-controller-0", "klamm-controller-1")
	r.awaitProbe("klamm-controller-0", "klamm metadata recover")
	r.awaitProbe("klamm-controller-1", "klamm metadata recover")
	r.await("no pod to be ready", func() bool { return r.countReady() == 0 })

	resume := r.pause(survivor)
	check.Contains(r.t, r.klammIn(survivor, "metadata", "recover", logDir), "Nothing was changed")
	r.klammIn(survivor, "metadata", "recover", "--yes", logDir)
	resume()
	r.await("three voters", func() bool { return r.countReady() == pods })
	check.Equal(r.t, "voters", len(r.voters()), 3)
	if quorum == "combined" {
		r.t.Log(r.klamm("partition", "losses"))
	}
	r.awaitHealthy(pods)
}

func TestOnlyTheFirstInstallationFoundsACluster(t *testing.T) {
	r := newRelease(t)
	// Without the hooks, nothing shows that the cluster is new.
	_, err := r.try("controllers.replicas=1", "--no-hooks")
	check.NoError(t, err)
	if check.Poll(t, 10*time.Second, time.Second, func() bool { return r.countReady() > 0 }) {
		t.Fatal("a pod has started without the hooks")
	}
	r.Kubectl("create", "configmap", "klamm-founded")
	r.apply("controllers.replicas=1")
	r.klamm("topic", "create", topic)
	r.loseVolumes("data", "klamm-controller-0")
	r.awaitProbe("klamm-controller-0", "only joins an existing quorum")

	// The loss of the ConfigMap does not make the cluster new.
	r.Kubectl("delete", "configmap", "klamm-founded")
	r.Kubectl("delete", "pvc", "data-klamm-controller-0", "--wait=false")
	r.deletePods("klamm-controller-0")
	r.mustFail("pods are not ready", noSettling, "rollout.timeoutSeconds=10")
	r.awaitProbe("klamm-controller-0", "only joins an existing quorum")

	// Once the release and its claims are gone, the next installation is a first one again.
	r.uninstall()
	r.Kubectl("delete", "pvc", "--all")
	r.Kubectl("wait", "--for=delete", "configmap/klamm-founded")
	r.apply()
	if topics := r.klamm("topic", "list"); strings.Contains(topics, topic) {
		t.Errorf("the new cluster has the topics:\n%s", topics)
	}
}

func TestOfflinePartitionIsRecoveredFromAPod(t *testing.T) {
	r := newRelease(t)
	r.apply("quorum=split", "controllers.replicas=1", "brokers.replicas=2")
	r.klamm("topic", "create", topic, "-p", "1", "-r", "2")
	check.Output(t, "kept\n", r.Exec("klamm-broker-0", "klamm", "topic", "produce", topic)...)

	// Broker 101 falls behind, and then the only in-sync replica stays down.
	r.pause("klamm-broker-1")
	check.Output(t, "lost\n", r.Exec("klamm-broker-0", "klamm", "topic", "produce", topic)...)
	r.Kubectl("delete", "configmap", "klamm-paused")
	r.pause("klamm-broker-0")
	r.deletePods("klamm-broker-1")
	r.await("a ready broker", func() bool { return r.pods()["klamm-broker-1"].Ready() })

	r.klammIn("klamm-broker-1", "partition", "recover", topic+"/0", "--yes")
	check.Equal(t, "records", r.klammIn("klamm-broker-1", "topic", "consume", topic, "--from", "start", "-n", "1"), "kept\n")
	check.Contains(t, r.klammIn("klamm-broker-0", "log", "dump", "--records", logDir+"/"+topic+"-0"), "lost")
}

func TestProvisionedClaimsNeedAConfirmation(t *testing.T) {
	r := newRelease(t)
	const claim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data-klamm-controller-0},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`
	check.Output(t, "---\n"+claim, r.Command("kubectl", "create", "--validate=false", "--filename=-")...)
	r.mustFail("If the claims are empty, run: kubectl create configmap klamm-founded.", "controllers.replicas=1")
	r.Kubectl("create", "configmap", "klamm-founded")
	r.apply("controllers.replicas=1", noSettling)
	r.awaitHealthy(1)
}
