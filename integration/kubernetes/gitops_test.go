//go:build integration

package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

func TestFixedValuesAreRefused(t *testing.T) {
	r := newRelease(t)
	r.apply("controllers.replicas=1", "controllers.storage.volumes=2", noSettling)
	statefulSets := func() string {
		return r.Kubectl("get", "statefulsets", "-o", "jsonpath={.items[*].metadata.generation}")
	}
	before := statefulSets()
	r.mustRefuse("cannot change", "quorum=split")
	r.mustRefuse("cannot change", "clusterId=another")
	r.mustRefuse("#grow-the-volumes", "controllers.storage.size=20Gi")
	check.Equal(t, "generations of the StatefulSets", statefulSets(), before)

	// Without the StatefulSet, Kubernetes would accept other claim templates.
	r.Kubectl("delete", "statefulset", "klamm-controller", "--cascade=orphan")
	r.mustRefuse("cannot be lowered", "controllers.storage.volumes=1")

	// Without any record, even the right values need a confirmation.
	r.Kubectl("delete", "configmap", "klamm", "klamm-founded", "--ignore-not-found")
	out, _ := r.try()
	_, advice, found := strings.Cut(out, "kubectl annotate configmap klamm-founded klamm/quorum='")
	if !found {
		t.Fatalf("the upgrade without a record printed:\n%s", out)
	}
	values, _, _ := strings.Cut(advice, "'")
	r.Kubectl("annotate", "configmap", "klamm-founded", "klamm/quorum="+values)
	r.apply()
	r.awaitHealthy(1)
}

func TestOldValuesRepairABadRevision(t *testing.T) {
	r := newRelease(t)
	r.apply(noSettling)
	l := r.startLoad()
	before := r.uids()
	l.step("a pod that cannot be scheduled, and the old values", func() {
		r.mustFail("pods are not ready", "controllers.resources.requests.cpu=10000", "rollout.timeoutSeconds=10")
		broken := r.replaced(before)
		check.Equal(t, "pods with the bad revision", len(broken), 1)
		r.await("a pending pod", func() bool { return r.pods()[broken[0]].Status.Phase == "Pending" })
		r.apply()
		r.mustHaveReplaced(before, broken...)
		r.awaitHealthy(3)
	})
	l.finish()
}

func TestOldValuesRepairARevisionThatAddedBrokers(t *testing.T) {
	r := newRelease(t)
	r.apply(noSettling)
	r.mustFail("pods are not ready", "brokers.replicas=1", "controllers.resources.requests.cpu=10000", "rollout.timeoutSeconds=30")
	// Helm keeps the StatefulSet of the failed revision, and Argo CD prunes it.
	if !usesArgoCD() {
		r.mustFail("kubectl delete statefulset klamm-broker")
		r.await("the repair of the controller", func() bool { return r.countReady() == 4 })
		r.Kubectl("delete", "statefulset", "klamm-broker")
	}
	r.apply()
	r.awaitHealthy(3)
}

// wrapChart returns a chart that has klamm's as its dependency, and further objects.
func wrapChart(t *testing.T, manifests string) string {
	dir := t.TempDir()
	check.NoError(t, os.CopyFS(dir+"/charts/klamm", os.DirFS(checkout+chartDir)))
	check.NoError(t, os.Mkdir(dir+"/templates", 0o755))
	check.WriteFile(t, dir+"/Chart.yaml", "{apiVersion: v2, name: wrapper, version: 1.0.0, dependencies: [{name: klamm, version: '*'}]}")
	check.WriteFile(t, dir+"/templates/objects.yaml", manifests)
	return dir
}

// postRenderWithKustomize makes Helm pass the objects and the hooks through Kustomize, as Flux does.
func (r *release) postRenderWithKustomize() {
	dir := filepath.Join(strings.TrimSpace(check.Output(r.t, "", r.Command("helm", "env", "HELM_PLUGINS")...)), "kustomize")
	check.NoError(r.t, os.MkdirAll(dir, 0o755))
	// Helm expands variables in a plugin's arguments, so the words go into a script.
	check.WriteFile(r.t, dir+"/run", "exec '"+strings.Join(r.kustomize(), "' '")+"'\n")
	command, err := json.Marshal([]map[string]any{{"command": "sh", "args": []string{dir + "/run"}}})
	check.NoError(r.t, err)
	check.WriteFile(r.t, dir+"/plugin.yaml",
		fmt.Sprintf("{apiVersion: v1, type: postrenderer/v1, name: kustomize, version: 1.0.0, runtime: subprocess, runtimeConfig: {platformCommand: %s}}", command))
	r.flags = append(r.flags, "--post-renderer=kustomize", "--wait")
}

func TestSecretsComeWithTheRelease(t *testing.T) {
	r, ca := newRelease(t), certstest.NewCA(t, "ca")
	const admin = "\n---\napiVersion: v1\nkind: Secret\nmetadata: {name: klamm-admin}\nstringData: {password: first}\n"
	wrap := func(name string) {
		r.chart = wrapChart(t, tlsSecret(t, ca, ca.Issue(t, name, certstest.Hosts("*."+nodesDomain)))+admin)
	}
	if !usesArgoCD() {
		r.postRenderWithKustomize()
	}
	r.flags = append(r.flags, `--set-json=klamm={"controllers": {"replicas": 1}, "tls": {"secretName": "klamm-tls"}, "authorization": {"enabled": true},
		"sasl": {"enabled": true, "users": [{"name": "admin", "secretName": "klamm-admin"}]},
		"extraEnv": [{"name": "UNUSED", "valueFrom": {"secretKeyRef": {"name": "klamm-admin", "key": "password"}}}]}`)

	// The rollout finds what the check could not see.
	wrap("other")
	r.mustFail("not a super user")
	check.Contains(t, r.Kubectl("logs", "job/klamm-check"), "the Secret klamm-tls", "the key password of the Secret klamm-admin")
	r.uninstall()
	r.Kubectl("delete", "pvc", "--all")

	wrap("klamm")
	r.apply()
	r.awaitHealthy(1)

	// The check sees only the Secrets that the deployment is about to replace.
	r.chart = wrapChart(t, tlsSecret(t, ca, ca.Issue(t, "klamm", certstest.Hosts("wrong.example")))+admin)
	r.mustRefuse("not valid for")
	wrap("klamm")
	r.apply()
	r.Kubectl("delete", "secret", "klamm-admin")
	r.apply()
	r.awaitHealthy(1)
	check.Contains(t, r.klamm("user", "list"), "admin")
	r.mustRefuse("without the Secret mistyped", "klamm.tls.secretName=mistyped")

	// The Secrets go with the release, and the claims stay.
	r.klamm("topic", "create", topic)
	r.uninstall()
	r.apply()
	check.Contains(t, r.klamm("topic", "list"), topic)
}

func TestRollbackRestoresASecretOfTheRelease(t *testing.T) {
	if usesArgoCD() {
		t.Skip("Argo CD has no hooks for a rollback")
	}
	r := newRelease(t)
	r.chart = wrapChart(t, "apiVersion: v1\nkind: Secret\nmetadata: {name: extra}\nstringData: {key: value}\n")
	r.apply(`--set-json=klamm={"controllers": {"replicas": 1}, "rollout": {"settleSeconds": 0, "policy": "one-at-a-time"},
		"extraEnv": [{"name": "UNUSED", "valueFrom": {"secretKeyRef": {"name": "extra", "key": "key"}}}]}`)
	first := r.revision()
	r.apply("klamm.controllers.resources.requests.cpu=20m")
	r.Kubectl("delete", "secret", "extra")
	before := r.uids()
	r.rollBack(first)
	r.mustHaveReplaced(before, "klamm-controller-0")
	r.awaitHealthy(1)
}

// Argo CD removes its finalizer from the Job of a hook only after the next sync's check has ended.
func TestOldValuesStopARolloutThatHasAFinalizer(t *testing.T) {
	if usesArgoCD() {
		t.Skip("the simulated sync deletes the Job before the check")
	}
	r := newRelease(t)
	r.apply("controllers.replicas=1", "rollout.policy=one-at-a-time", noSettling)
	r.mustFail("klamm-rollout", "controllers.resources.requests.cpu=10000", "--timeout=30s")
	finalize := func(list string) []string {
		return r.Command("kubectl", "patch", "job", "klamm-rollout", "--type=merge", `--patch={"metadata": {"finalizers": `+list+`}}`)
	}
	check.Output(t, "", finalize(`["argocd.argoproj.io/hook-finalizer"]`)...)
	generation := func() string {
		return r.Kubectl("get", "statefulset", "klamm-controller", "-o", "jsonpath={.metadata.generation}")
	}
	before := generation()
	r.mustFail("post-upgrade hooks failed", "--timeout=2m") // Helm cannot replace the Job either
	if generation() == before {
		t.Fatal("the check has not let the old values through")
	}
	check.Output(t, "", finalize("null")...)
	r.apply()
	r.awaitHealthy(1)
}
