//go:build integration

package kubernetes

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

func TestAllPodsRestartTogetherOnlyIfTheyMust(t *testing.T) {
	r := newRelease(t)
	r.apply(noSettling)
	r.klamm("topic", "create", topic)
	r.issue(certstest.NewCA(t, "ca"), "klamm", "*."+nodesDomain)
	tls := []string{"tls.secretName=klamm-tls", "rollout.policy=all-at-once"}

	// The whole cluster goes down, and the rollback must remove a broker too.
	r.mustFail("keeps restarting", append(tls, "brokers.replicas=1", `config.metadata\.log\.dir=/mnt/metadata`)...)
	check.Equal(t, "ready pods", r.countReady(), 0)
	r.rollBackWithoutBrokers(1, "brokers.replicas=1")
	r.awaitHealthy(3)

	r.apply(tls...) // Helm's revision 4
	r.oneAtATime(func() { r.apply(`config.min\.insync\.replicas=3`) })
	check.Contains(t, r.klamm("config", "describe", "topics/"+topic, "min.insync.replicas"), " 3\n")
	r.klamm("config", "set", "brokers", "min.insync.replicas=2")

	out, _ := r.tryRollback(1)
	check.Contains(t, out, "set rollout.policy=all-at-once")
	if !usesArgoCD() { // this follows the manual
		check.Contains(t, out, "#a-rollback-that-fails")
		r.mustHelm("rollback", "klamm", "5", "--no-hooks")
	}
	r.flags = asFlags([]string{noSettling})
	r.apply("rollout.policy=all-at-once")
	r.awaitHealthy(3)
}

func TestReinstallationIsCheckedAgainstTheClaims(t *testing.T) {
	r := newRelease(t)
	r.apply("controllers.replicas=5", "controllers.storage.volumes=2", "rollout.policy=one-at-a-time", noSettling)
	r.klamm("topic", "create", topic, "-p", "5", "-r", "1")
	r.uninstall()
	r.mustFail("cannot change", "quorum=split")
	r.mustFail("cannot change", "clusterId=another")
	r.mustFail("cannot be lowered", "controllers.storage.volumes=1")
	r.mustFail("registered brokers have no pod: [3 4]", "controllers.replicas=3", "rollout.timeoutSeconds=40")
	r.apply()
	r.awaitHealthy(5)

	r.klamm("broker", "decommission", "3", "4", "--yes")
	r.uninstall()
	r.apply("controllers.replicas=3")
	check.Equal(t, "voters", len(r.voters()), 3)
	r.awaitHealthy(3)
}

func TestUpgradeWaitsForAPausedPod(t *testing.T) {
	r := newRelease(t)
	r.apply(noSettling)
	resume := r.pause("klamm-controller-1")
	r.mustRefuse("klamm-controller-1 (paused)", restart("paused"), "rollout.timeoutSeconds=5")
	resume()
	r.apply()
	r.awaitHealthy(3)
}

func TestFailedScalingDownDoesNotHideTheMissingVotes(t *testing.T) {
	r := newRelease(t)
	r.apply("quorum=split", "brokers.replicas=1", noSettling)
	// The API server refuses the unit after the check has removed two voters.
	r.mustRefuse("quantities must match", "rollout.timeoutSeconds=5", "controllers.replicas=1", "controllers.resources.requests.memory=1GB")
	r.awaitProbe("klamm-controller-2", "klamm cluster quorum add 2")
	r.await("pods that are not ready", func() bool { return r.countReady() == 2 })
	r.apply()
	check.Equal(t, "voters", len(r.voters()), 3)
}

func TestRollbackRestoresMinInSyncReplicas(t *testing.T) {
	r := newRelease(t)
	r.apply(noSettling, "rollout.timeoutSeconds=30")
	r.klamm("topic", "create", topic)
	r.apply(`config.min\.insync\.replicas=3`) // from now on, can-stop refuses every pod
	r.rollBack(1)
	check.Contains(t, r.klamm("config", "describe", "topics/"+topic, "min.insync.replicas"), " 2\n")

	// Values without the key leave the operator's setting alone.
	r.klamm("config", "set", "brokers", "min.insync.replicas=3")
	r.rollBack(1)
	check.Contains(t, r.klamm("config", "describe", "topics/"+topic, "min.insync.replicas"), " 3\n")
}

func TestRollbackRemovesABrokerWhileOnlyControllersAreReady(t *testing.T) {
	r := newRelease(t)
	r.apply("quorum=split", "controllers.replicas=1", "brokers.replicas=1", "rollout.policy=one-at-a-time", noSettling)
	r.mustFail("pods are not ready", "brokers.replicas=2", "brokers.nodeSelector.pool=mistyped", "rollout.timeoutSeconds=2")
	r.deletePods("klamm-broker-0")
	r.rollBackWithoutBrokers(1, "brokers.replicas=2")
	r.awaitHealthy(2)
}

func TestUnreachablePodsDoNotRestartTogether(t *testing.T) {
	r := newRelease(t)
	r.apply("rollout.policy=all-at-once", noSettling)
	r.mustRefuse("cannot reach", "clusterDomain=cluster.invalid", "rollout.timeoutSeconds=5")
	r.issue(certstest.NewCA(t, "ca"), "klamm", "*."+nodesDomain)
	r.apply("tls.secretName=klamm-tls")
	r.awaitHealthy(3)
}

func TestRollbackBelowAMajorityOfTheVotersCanBeUndone(t *testing.T) {
	r := newRelease(t)
	r.apply("controllers.replicas=1", "rollout.policy=one-at-a-time", "rollout.timeoutSeconds=40", noSettling)
	r.klamm("topic", "create", topic)
	r.apply("controllers.replicas=3")
	r.mustFail("pods are not ready", "controllers.resources.requests.cpu=10000", "rollout.timeoutSeconds=2")
	r.deletePods(r.names()...)

	out, _ := r.tryRollback(1)
	if usesArgoCD() {
		check.Contains(t, out, "with the present numbers of pods")
	} else {
		check.Contains(t, out, "pods are not ready")
	}
	r.rollBack(2)
	r.awaitHealthy(3)
	check.Contains(t, r.klamm("topic", "list"), topic)
}
