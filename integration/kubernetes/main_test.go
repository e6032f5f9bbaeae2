//go:build integration

package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/kubetest"
	"github.com/klamm/klamm/internal/base/kubeapi"
)

const (
	checkout = "../.."
	chartDir = "/deploy/helm/klamm"
	patience = 4 * time.Minute

	// distVariable names the output of make dist.
	distVariable = "KLAMM_DIST"
)

// earlier is a release with a chart.
type earlier struct {
	commit       string
	distVariable string // names the output of make dist in its source
}

var (
	firstChart  = earlier{"5fcbb13", "KLAMM_DIST_5FCBB13"}
	secondChart = earlier{"cd980a53", "KLAMM_DIST_CD980A53"}
)

func (e earlier) image() string { return "localhost/klamm:" + e.commit }

func (e earlier) source() (string, error) {
	dir, err := exec.Command(checkout+"/scripts/released", e.commit).Output()
	return strings.TrimSpace(string(dir)), err
}

func (e earlier) makeDist() error {
	source, err := e.source()
	if err != nil {
		return err
	}
	return harness.MakeDist(e.distVariable, source, "FORMATS=image", "VERSION="+e.commit)
}

func (e earlier) chart(t *testing.T) string {
	source, err := e.source()
	check.NoError(t, err)
	return source + chartDir
}

func TestMain(m *testing.M) {
	if name := os.Getenv(deployerVariable); name != "" && name != "helm" && !usesArgoCD() {
		fmt.Fprintf(os.Stderr, "%s is %q, but must be helm or argocd\n", deployerVariable, name)
		os.Exit(2)
	}
	if harness.Soaking() {
		err := errors.Join(harness.MakeDist(distVariable, checkout, "FORMATS=image"), firstChart.makeDist(), secondChart.makeDist())
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	harness.WithNetwork(m)
}

// release is a release named klamm in a Kubernetes of its own.
type release struct {
	*kubetest.Cluster
	t     *testing.T
	chart string
	flags []string // of the last installation or upgrade that was meant to last

	// These stand in for Helm's history under Argo CD.
	application *kubetest.Application
	synced      []string // the manifests of each revision
	deployed    int      // the number of the last of them that succeeded
}

// newRelease starts a Kubernetes that has the current image, and those of earlier releases.
func newRelease(t *testing.T, releases ...earlier) *release {
	harness.Soak(t)
	image := harness.UnpackImage(t, harness.Artifact(distVariable, ".oci.tar"))
	images := map[string]harness.Image{image.Name: image}
	for _, e := range releases {
		images[e.image()] = harness.UnpackImage(t, harness.Artifact(e.distVariable, ".oci.tar"))
	}
	cluster := kubetest.Start(t, images)
	return &release{Cluster: cluster, t: t, chart: checkout + chartDir, application: &kubetest.Application{Cluster: cluster}}
}

// forBothQuorums runs a test with combined nodes, and with separate controllers.
func forBothQuorums(t *testing.T, test func(r *release, quorum string), releases ...earlier) {
	for _, quorum := range []string{"combined", "split"} {
		t.Run(quorum, func(t *testing.T) { test(newRelease(t, releases...), quorum) })
	}
}

// noSettling saves time: the tests' DNS has no cache.
const noSettling = "rollout.settleSeconds=0"

// pods returns the nodes' pods by name.
func (r *release) pods() map[string]kubeapi.Pod {
	list, err := kubeapi.List[kubeapi.Pod](r.t.Context(), r.API, "/api/v1/namespaces/"+kubetest.Namespace+"/pods?labelSelector=app.kubernetes.io/name=klamm")
	if err != nil && r.t.Context().Err() == nil {
		r.t.Error(err)
	}
	pods := make(map[string]kubeapi.Pod)
	for _, p := range list {
		pods[p.Metadata.Name] = p
	}
	return pods
}

func (r *release) names() []string { return slices.Sorted(maps.Keys(r.pods())) }

func (r *release) uids() map[string]string {
	uids := make(map[string]string)
	for name, p := range r.pods() {
		uids[name] = p.Metadata.UID + p.Metadata.DeletionTimestamp
	}
	return uids
}

// replaced returns the pods that have been stopped since a call of uids.
func (r *release) replaced(before map[string]string) []string {
	now := r.uids()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(before)), func(name string) bool { return now[name] == before[name] })
}

func (r *release) mustHaveReplaced(before map[string]string, want ...string) {
	r.t.Helper()
	if got := r.replaced(before); !slices.Equal(got, want) {
		r.t.Fatalf("the pods %v were stopped, want %v", got, want)
	}
}

func (r *release) countReady() (ready int) {
	for _, p := range r.pods() {
		if p.Ready() {
			ready++
		}
	}
	return ready
}

func (r *release) await(what string, ok func() bool) {
	r.t.Helper()
	if !check.Poll(r.t, patience, 200*time.Millisecond, ok) {
		r.t.Fatalf("timed out waiting for: %s\n%s", what, r.Kubectl("get", "pods", "-o", "wide"))
	}
}

// awaitHealthy waits until that many pods are ready, and klamm finds no problem.
func (r *release) awaitHealthy(pods int) {
	r.t.Helper()
	r.await(fmt.Sprint(pods, " ready pods"), func() bool { return r.countReady() == pods && len(r.pods()) == pods })
	r.klamm("cluster", "health", "--wait", "1m")
}

// oneAtATime runs a change, and fails if two pods are ever down together.
func (r *release) oneAtATime(change func()) {
	r.t.Helper()
	all, done, fewest := len(r.pods()), make(chan struct{}), make(chan int, 1)
	go func() {
		for ready := all; ; {
			select {
			case <-time.After(100 * time.Millisecond):
				ready = min(ready, r.countReady())
			case <-done:
				fewest <- ready
				return
			}
		}
	}()
	func() {
		defer close(done)
		change()
	}()
	check.Equal(r.t, "the most pods that were down together", all-<-fewest, 1)
}

// klamm runs a command in the first controller, as the manual does.
func (r *release) klamm(args ...string) string {
	r.t.Helper()
	return r.klammIn("klamm-controller-0", args...)
}

func (r *release) klammIn(pod string, args ...string) string {
	r.t.Helper()
	return check.Output(r.t, "", r.Exec(pod, append([]string{"klamm"}, args...)...)...)
}

// awaitProbe waits until a pod says why it is not ready.
func (r *release) awaitProbe(pod, reason string) {
	r.t.Helper()
	r.await(pod+" to report: "+reason, func() bool {
		out, _ := check.TryOutput(r.t, "", r.Exec(pod, "klamm", "probe")...)
		return strings.Contains(out, reason)
	})
}

// voters returns the directory ID of each voter.
func (r *release) voters() map[int]string {
	r.t.Helper()
	var quorum struct {
		Voters []struct {
			Node        int
			DirectoryID string
		}
	}
	check.NoError(r.t, json.Unmarshal([]byte(r.klamm("quorum", "status", "--json")), &quorum))
	voters := make(map[int]string)
	for _, v := range quorum.Voters {
		voters[v.Node] = v.DirectoryID
	}
	return voters
}

// deletePods waits until the pods are gone. kubectl's own wait can miss that, and then never ends,
// if a StatefulSet replaces a pod at once.
func (r *release) deletePods(pods ...string) {
	r.t.Helper()
	before := r.pods()
	r.Kubectl(append([]string{"delete", "pod", "--wait=false"}, pods...)...)
	r.await("the end of the pods", func() bool {
		now := r.pods()
		return !slices.ContainsFunc(pods, func(pod string) bool { return now[pod].Metadata.UID == before[pod].Metadata.UID })
	})
}

// loseVolumes deletes claims and their pods, and waits until the pods are back.
func (r *release) loseVolumes(claim string, pods ...string) {
	r.t.Helper()
	for _, pod := range pods {
		r.Kubectl("delete", "pvc", claim+"-"+pod, "--wait=false")
	}
	r.deletePods(pods...)
	r.await("new pods", func() bool {
		now := r.pods()
		return !slices.ContainsFunc(pods, func(pod string) bool { return now[pod].Status.Phase != "Running" })
	})
}
