package chart

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/klamm/klamm/internal/base/kubeapi"
)

const (
	combined = "quorum=combined clusterId=a"
	split    = "quorum=split clusterId=a"
)

// fakeAPI serves objects, and accepts changes without making them.
type fakeAPI struct {
	objects map[string]string // JSON by RESOURCE/NAME

	mu       sync.Mutex
	failures int      // the number of requests that are still to fail
	changes  []string // RESOURCE/NAME
	lastBody []byte   // of a change
}

func (a *fakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, key, _ := strings.Cut(r.URL.Path, "/namespaces/n/")
	switch {
	case a.failures > 0:
		a.failures--
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.Method != http.MethodGet:
		a.changes = append(a.changes, key)
		a.lastBody, _ = io.ReadAll(r.Body)
		fmt.Fprint(w, "{}")
	case !strings.Contains(key, "/"):
		name := strings.TrimPrefix(r.URL.Query().Get("fieldSelector"), "metadata.name=")
		var items []string
		for k, object := range a.objects {
			if path.Dir(k) == key && (name == "" || name == path.Base(k)) {
				items = append(items, object)
			}
		}
		fmt.Fprintf(w, `{"items": [%s]}`, strings.Join(items, ","))
	case a.objects[key] == "":
		w.WriteHeader(http.StatusNotFound)
	default:
		fmt.Fprint(w, a.objects[key])
	}
}

// annotated holds the annotations of objects, by RESOURCE/NAME.
type annotated map[string]map[string]string

// newHook returns a hook for one combined node with one volume. Its pod does not exist.
func newHook(t *testing.T, objects annotated) (*Hook, *fakeAPI) {
	t.Helper()
	api := &fakeAPI{objects: make(map[string]string)}
	for key, annotations := range objects {
		object := kubeapi.Object{Metadata: kubeapi.Metadata{Name: path.Base(key), Annotations: annotations}, Data: map[string]string{foundedKey: "yes"}}
		object.Metadata.Labels = map[string]string{nameLabel: "klamm", instanceLabel: "k"}
		text, err := json.Marshal(object)
		if err != nil {
			t.Fatal(err)
		}
		api.objects[key] = string(text)
	}
	server := httptest.NewTLSServer(api)
	t.Cleanup(server.Close)
	ca, token := filepath.Join(t.TempDir(), "ca.crt"), filepath.Join(t.TempDir(), "token")
	err := errors.Join(os.WriteFile(token, nil, 0o600), os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	client, err := kubeapi.New(server.URL, ca, token)
	if err != nil {
		t.Fatal(err)
	}
	return &Hook{API: client, Release: Release{
		Name: "k", Instance: "k", Namespace: "n", Combined: true, Controllers: 1, Policy: CanStop,
		Fixed: combined, Revision: "new", Storage: map[string]Storage{"controller": {Text: "size=1", Volumes: 1}},
	}}, api
}

func wantError(t *testing.T, name string, err error, part string) {
	t.Helper()
	if (err == nil) != (part == "") || err != nil && !strings.Contains(err.Error(), part) {
		t.Errorf("%s: got %v, want %q", name, err, part)
	}
}

func TestCheckComparesTheValuesThatCannotChange(t *testing.T) {
	const founded, first, set, claim = "configmaps/k-founded", "configmaps/k", "statefulsets/k-controller", "persistentvolumeclaims/data-k-controller-0"
	fixed := func(values string) map[string]string { return map[string]string{fixedAnnotation: values} }
	for _, test := range []struct {
		name    string
		objects annotated
		refusal string
	}{
		{"a first installation", nil, ""},
		{"the remains of a release without data", annotated{first: fixed(split)}, ""},
		{"the same values", annotated{founded: fixed(combined), claim: nil}, ""},
		{"another quorum", annotated{founded: fixed(split), claim: nil}, "cannot change"},
		{"another cluster ID", annotated{founded: fixed("quorum=combined clusterId=b")}, "cannot change"},
		{"the repair of a change without hooks", annotated{founded: fixed(combined), first: fixed(split), set: fixed(split)}, ""},
		{"the first chart", annotated{first: fixed("quorum=combined controllers.replicas=3 clusterId=a"), set: nil}, ""},
		{"the first chart with another quorum", annotated{first: fixed("quorum=split controllers.replicas=3 clusterId=a"), set: nil}, "cannot change"},
		{"only the StatefulSet knows", annotated{set: fixed(split)}, "the StatefulSet k-controller records"},
		{"claims without a record", annotated{claim: nil}, "kubectl annotate configmap k-founded"},
		{"fewer volumes", annotated{founded: fixed(combined), "persistentvolumeclaims/data-1-k-controller-0": nil}, "cannot be lowered to 1"},
		{"the second volume of a removed pod", annotated{founded: fixed(combined), "persistentvolumeclaims/data-1-k-controller-4": nil}, ""},
		{"another size", annotated{set: {fixedAnnotation: combined, storageAnnotation: "size=2"}}, "#grow-the-volumes"},
	} {
		hook, _ := newHook(t, test.objects)
		wantError(t, test.name, hook.Check(t.Context()), test.refusal)
	}
}

func TestCheckWaitsForTheAPI(t *testing.T) {
	hook, api := newHook(t, nil)
	api.mu.Lock()
	api.failures = 1
	api.mu.Unlock()
	wantError(t, "after a failed request", hook.Check(t.Context()), "")

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	wantError(t, "without a response", hook.Check(ctx), "canceled")
}

func TestRolloutChangesNothingInAnotherRelease(t *testing.T) {
	const controllers, brokers = "statefulsets/k-controller", "statefulsets/k-broker"
	revision := func(name string) map[string]string { return map[string]string{revisionAnnotation: name} }
	for want, objects := range map[string]annotated{
		"cannot change":                 {"configmaps/k-founded": {fixedAnnotation: split}, controllers: revision("new")},
		"k-controller has other values": {controllers: revision("old")},
		"k-controller is missing":       {},
		"k-broker is no longer part":    {controllers: revision("new"), brokers: revision("old")},
	} {
		hook, api := newHook(t, objects)
		wantError(t, "rollout", hook.Rollout(t.Context()), want)
		api.mu.Lock()
		if len(api.changes) > 0 {
			t.Errorf("%s: the rollout has changed %v", want, api.changes)
		}
		api.mu.Unlock()
	}
}

func TestRolloutDoesNotWaitForAPrunedStatefulSet(t *testing.T) {
	sets := []kubeapi.StatefulSet{
		{Metadata: kubeapi.Metadata{Name: "k-controller", Annotations: map[string]string{revisionAnnotation: "new"}}},
		{Metadata: kubeapi.Metadata{Name: "k-broker", DeletionTimestamp: "now"}},
	}
	wantError(t, "without brokers", Release{Name: "k", Revision: "new"}.checkApplied(sets), "")
	wantError(t, "with brokers", Release{Name: "k", Revision: "new", Brokers: 1}.checkApplied(sets), "k-broker is missing")
}

func TestOnlyRunningNodesNeedTheInputsBeforeAChange(t *testing.T) {
	present, absent := t.TempDir(), t.TempDir()
	if err := errors.Join(os.WriteFile(present+"/value", nil, 0o600), os.Mkdir(absent+"/..data", 0o700)); err != nil {
		t.Fatal(err)
	}
	hook, _ := newHook(t, nil)
	hook.Inputs = map[string]string{"the Secret present": present, "the Secret absent": absent}
	hook.Users = map[string]string{"admin": absent + "/value"}
	var err error
	if hook.Missing, err = hook.MissingInputs(); err != nil || !slices.Equal(hook.Missing, []string{"the Secret absent"}) {
		t.Fatalf("missing: %v, %v", hook.Missing, err)
	}
	wantError(t, "an installation", hook.Check(t.Context()), "")
	wantError(t, "a cluster that is down", hook.checkInputs(controllers("old-down")), "")
	wantError(t, "a running cluster", hook.checkInputs(controllers("old-down old")), "without the Secret absent")
}

func TestClaimsWithoutLabelsAreNotTakenForANewCluster(t *testing.T) {
	for claim, refusal := range map[string]string{
		"data-k-controller-0":   "--from-literal=founded=yes; kubectl annotate configmap k-founded klamm/quorum='" + combined + "'",
		"data-1-k-broker-2":     "nothing records whether it holds a cluster",
		"data-other-k-broker-0": "",
	} {
		hook, api := newHook(t, nil)
		api.objects["persistentvolumeclaims/"+claim] = fmt.Sprintf(`{"metadata": {"name": %q}}`, claim)
		wantError(t, claim, hook.Check(t.Context()), refusal)
		api.mu.Lock()
		if refusal != "" && len(api.changes) > 0 {
			t.Errorf("%s: the check has changed %v", claim, api.changes)
		}
		api.mu.Unlock()
	}
}

func TestAnInvalidSecretStopsOnlyAChangeOfTheValues(t *testing.T) {
	for revision, refusal := range map[string]string{"new": "", "old": "wrong certificate"} {
		hook, _ := newHook(t, annotated{"statefulsets/k-controller": {fixedAnnotation: combined, revisionAnnotation: revision}})
		hook.Invalid = errors.New("wrong certificate")
		wantError(t, "the revision "+revision, hook.Check(t.Context()), refusal)
	}
	sets := []kubeapi.StatefulSet{{Metadata: kubeapi.Metadata{Name: "k-controller", Annotations: map[string]string{revisionAnnotation: "new"}}}}
	release := Release{Name: "k", Revision: "new", Controllers: 1}
	for pods, want := range map[string]bool{"new": true, "old": false, "new new": false} {
		if got := release.changesNoPod(sets, controllers(pods)); got != want {
			t.Errorf("with the pods %q, changesNoPod is %v", pods, got)
		}
	}
}

func TestCheckDoesNotWaitForAnotherFinalizerOfTheRollout(t *testing.T) {
	hook, api := newHook(t, nil)
	api.objects["jobs/k-rollout"] = `{"metadata": {"finalizers": ["argocd.argoproj.io/hook-finalizer"]}, "status": {"active": 1}}`
	wantError(t, "stop", hook.stopRollout(t.Context()), "")
	api.mu.Lock()
	defer api.mu.Unlock()
	if !slices.Equal(api.changes, []string{"jobs/k-rollout"}) {
		t.Errorf("the check has changed %v", api.changes)
	}
}
