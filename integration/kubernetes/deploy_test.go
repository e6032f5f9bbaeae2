//go:build integration

package kubernetes

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/kubetest"
)

// deployerVariable selects how the tests deploy the chart: helm, the default, or argocd.
const deployerVariable = "KLAMM_DEPLOYER"

// usesArgoCD reports whether the chart is rendered without a cluster, passed through Kustomize,
// and applied in Argo CD's sequence.
func usesArgoCD() bool { return os.Getenv(deployerVariable) == "argocd" }

const deployTimeout = 8 * time.Minute

func (r *release) helm(args ...string) (string, error) {
	out, err := check.Command(r.t, "env", r.Command("helm", args...)[1:]...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("helm %s: %w\n%s", strings.Join(args, " "), err, check.Clip(string(out)))
	}
	return string(out), err
}

func (r *release) mustHelm(args ...string) {
	r.t.Helper()
	_, err := r.helm(args...)
	check.NoError(r.t, err)
}

func asFlags(values []string) (flags []string) {
	for _, value := range values {
		if !strings.HasPrefix(value, "--") {
			value = "--set=" + value
		}
		flags = append(flags, value)
	}
	return flags
}

// try installs or upgrades the release with further values or flags, which it does not remember.
func (r *release) try(values ...string) (string, error) {
	flags := slices.Concat(r.flags, asFlags(values))
	if !usesArgoCD() {
		return r.helm(slices.Concat([]string{"upgrade", "--install", "klamm", r.chart, "--reset-values", "--timeout=" + deployTimeout.String()}, flags)...)
	}
	options := kubetest.SyncOptions{Timeout: deployTimeout, Selective: slices.Contains(flags, "--no-hooks")}
	for _, flag := range flags {
		if text, ok := strings.CutPrefix(flag, "--timeout="); ok {
			var err error
			options.Timeout, err = time.ParseDuration(text)
			check.NoError(r.t, err)
		}
	}
	rendered, err := check.TryOutput(r.t, "", r.Command("helm", slices.Concat([]string{"template", "klamm", r.chart, "--namespace=" + kubetest.Namespace}, flags)...)...)
	if err != nil {
		return err.Error(), err
	}
	return r.sync(check.Output(r.t, rendered, r.kustomize()...), options)
}

// kustomize returns the words of a filter that replaces a label of each object, as Argo CD can.
func (r *release) kustomize() []string {
	dir := r.t.TempDir()
	check.WriteFile(r.t, dir+"/kustomization.yaml", "resources: [rendered.yaml]\nlabels: [{pairs: {app.kubernetes.io/instance: application}}]\n")
	return slices.Concat([]string{"sh", "-ec", `cat >"$0/rendered.yaml"; exec "$@"`, dir}, r.Command("kubectl", "kustomize", dir))
}

func (r *release) sync(manifests string, options kubetest.SyncOptions) (string, error) {
	r.synced = append(r.synced, manifests)
	err := r.application.Sync(manifests, options)
	if err == nil {
		r.deployed = len(r.synced)
		err = r.application.Drift()
	}
	return fmt.Sprint(err), err
}

// revision returns the number of the last revision that was deployed without a failure.
func (r *release) revision() int {
	if usesArgoCD() {
		return r.deployed
	}
	n, err := strconv.Atoi(r.Kubectl("get", "secrets", "-l", "owner=helm,status=deployed", "-o", "jsonpath={.items[0].metadata.labels.version}"))
	check.NoError(r.t, err)
	return n
}

// tryRollback returns to a revision. For Argo CD, that is a sync like any other.
func (r *release) tryRollback(revision int) (string, error) {
	if usesArgoCD() {
		return r.sync(r.synced[revision-1], kubetest.SyncOptions{Timeout: deployTimeout})
	}
	return r.helm("rollback", "klamm", fmt.Sprint(revision))
}

func (r *release) rollBack(revision int) {
	r.t.Helper()
	_, err := r.tryRollback(revision)
	check.NoError(r.t, err)
}

// rollBackWithoutBrokers is rollBack for a revision with fewer pods, while no broker is ready.
// Under Argo CD, the old values first need the present number of pods.
func (r *release) rollBackWithoutBrokers(revision int, presentPods string) {
	r.t.Helper()
	if usesArgoCD() {
		out, _ := r.tryRollback(revision)
		check.Contains(r.t, out, "with the present numbers of pods")
		_, err := r.try(presentPods)
		check.NoError(r.t, err)
	}
	r.rollBack(revision)
}

func (r *release) uninstall() {
	r.t.Helper()
	if usesArgoCD() {
		r.application.Delete()
	} else {
		r.mustHelm("uninstall", "klamm", "--wait")
	}
	r.await("the end of all pods", func() bool { return len(r.pods()) == 0 })
}

// apply is try for a change that must succeed, and that later ones keep.
func (r *release) apply(values ...string) {
	r.t.Helper()
	_, err := r.try(values...)
	check.NoError(r.t, err)
	r.flags = append(r.flags, asFlags(values)...)
}

// applyReusingValues upgrades as docs/operate/upgrading.md does, with the defaults of the installed chart.
func (r *release) applyReusingValues(values ...string) {
	r.t.Helper()
	if usesArgoCD() {
		r.apply(values...)
		return
	}
	r.mustHelm(slices.Concat([]string{"upgrade", "klamm", r.chart, "--reuse-values", "--timeout=" + deployTimeout.String()}, asFlags(values))...)
}

// mustFail expects an upgrade to fail with a message, after it may have changed pods.
func (r *release) mustFail(message string, values ...string) {
	r.t.Helper()
	out, err := r.try(values...)
	if err == nil {
		r.t.Fatalf("the upgrade with %v succeeded", values)
	}
	check.Contains(r.t, out, message)
}

// mustRefuse expects an upgrade to fail with a message, and to stop no pod.
func (r *release) mustRefuse(message string, values ...string) {
	r.t.Helper()
	before := r.uids()
	r.mustFail(message, values...)
	r.mustHaveReplaced(before)
}
