//go:build integration

package kubetest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/base/kubeapi"
)

// Application applies manifests in the sequence of an Argo CD 3.6 application that prunes.
//
// It differs in one point. Argo CD goes on waiting for a wave's StatefulSets after one of its hooks
// has failed, until an operator terminates the sync. Here the sync ends at once.
type Application struct {
	*Cluster
	tracked []object // what the syncs have applied and not pruned, with the hooks
}

// SyncOptions are those of one sync.
type SyncOptions struct {
	// Timeout ends the wait. A hook goes on running until the next sync terminates it.
	Timeout time.Duration
	// Selective leaves out the hooks and waits for nothing, as a sync of selected resources does.
	Selective bool
}

type phase int

const (
	never phase = iota
	preSync
	duringSync
	postSync
)

// object is a manifest, with what Argo CD reads from its annotations.
type object struct {
	kind, name, text string
	hook             bool
	phase            phase
	wave             int
	deleteAfterSync  bool
}

func (o object) is(other object) bool { return o.kind == other.kind && o.name == other.name }

// kindOrder is the order within a wave, for the kinds that the tests use. Others come last.
var kindOrder = []string{
	"PodDisruptionBudget", "ServiceAccount", "Secret", "ConfigMap", "ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding", "Service", "StatefulSet", "Job",
}

func (o object) rank() int {
	if i := slices.Index(kindOrder, o.kind); i >= 0 {
		return i
	}
	return len(kindOrder)
}

// parse returns the objects in the order in which they are applied.
func (a *Application) parse(manifests string) (objects []object) {
	for documents := yaml.NewDecoder(strings.NewReader(manifests)); ; {
		var document yaml.Node
		err := documents.Decode(&document)
		if errors.Is(err, io.EOF) {
			break
		}
		var header struct {
			Kind     string
			Metadata struct {
				Name        string
				Annotations map[string]string
			}
		}
		check.NoError(a.t, errors.Join(err, document.Decode(&header)))
		text, err := yaml.Marshal(&document)
		check.NoError(a.t, err)
		annotations := header.Metadata.Annotations
		o := object{kind: header.Kind, name: header.Metadata.Name, text: "---\n" + string(text)}
		o.hook, o.phase = phaseOf(annotations)
		o.wave, _ = strconv.Atoi(cmp.Or(annotations["argocd.argoproj.io/sync-wave"], annotations["helm.sh/hook-weight"])) // 0 without one
		o.deleteAfterSync = strings.Contains(annotations["helm.sh/hook-delete-policy"], "hook-succeeded")
		objects = append(objects, o)
	}
	slices.SortFunc(objects, func(a, b object) int {
		return cmp.Or(cmp.Compare(a.phase, b.phase), cmp.Compare(a.wave, b.wave), cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.name, b.name))
	})
	return objects
}

// phaseOf reads Helm's annotation only on an object without Argo CD's. Rollbacks have no phase.
func phaseOf(annotations map[string]string) (hook bool, _ phase) {
	if own, ok := annotations["argocd.argoproj.io/hook"]; ok {
		return own != "Skip", map[string]phase{"PreSync": preSync, "Sync": duringSync, "PostSync": postSync}[own]
	}
	events, ok := annotations["helm.sh/hook"]
	switch {
	case !ok:
		return false, duringSync
	case strings.Contains(events, "pre-install") || strings.Contains(events, "pre-upgrade"):
		return true, preSync
	case strings.Contains(events, "post-install") || strings.Contains(events, "post-upgrade"):
		return true, postSync
	}
	return true, never
}

func selectObjects(objects []object, keep func(object) bool) []object {
	return slices.DeleteFunc(slices.Clone(objects), func(o object) bool { return !keep(o) })
}

// kubectl runs a command on the objects, in their order.
func (a *Application) kubectl(objects []object, args ...string) error {
	if len(objects) == 0 {
		return nil
	}
	var manifests strings.Builder
	for _, o := range objects {
		manifests.WriteString(o.text)
	}
	_, err := check.TryOutput(a.t, manifests.String(), a.Command("kubectl", append(args, "--filename=-")...)...)
	return err
}

func (a *Application) delete(objects []object, flags ...string) {
	check.NoError(a.t, a.kubectl(objects, append([]string{"delete", "--ignore-not-found"}, flags...)...))
}

// Sync applies the manifests, wave by wave. Its error has the log of a hook that has failed.
func (a *Application) Sync(manifests string, options SyncOptions) error {
	deadline := time.Now().Add(options.Timeout)
	objects := a.parse(manifests)
	a.delete(selectObjects(a.tracked, func(o object) bool {
		if o.kind != "Job" {
			return false
		}
		done, _ := a.health(o)
		return !done
	}), "--cascade=foreground")

	pending := selectObjects(objects, func(o object) bool { return o.phase != never && !(o.hook && options.Selective) })
	for len(pending) > 0 {
		first := pending[0]
		wave := selectObjects(pending, func(o object) bool { return o.phase == first.phase && o.wave == first.wave })
		pending = pending[len(wave):]
		if first.phase == duringSync {
			unwanted := func(o object) bool { return !o.hook && !slices.ContainsFunc(objects, o.is) }
			a.delete(selectObjects(a.tracked, unwanted), "--cascade=foreground", "--wait=false")
			a.tracked = slices.DeleteFunc(a.tracked, unwanted)
		}
		a.delete(selectObjects(wave, func(o object) bool { return o.hook }))
		a.tracked = append(slices.DeleteFunc(a.tracked, func(o object) bool { return slices.ContainsFunc(wave, o.is) }), wave...)
		// An object that the API server refuses does not keep back the others of its wave.
		err := a.kubectl(wave, "apply", "--validate=false", "--openapi-patch=false") // reading the schemas takes seconds
		if !options.Selective {
			err = errors.Join(err, a.await(wave, deadline))
		}
		if err != nil {
			return err
		}
	}
	a.delete(selectObjects(objects, func(o object) bool { return o.deleteAfterSync }))
	return nil
}

// await waits until each object has been healthy once.
func (a *Application) await(wave []object, deadline time.Time) (failure error) {
	wave = slices.Clone(wave)
	inTime := check.Poll(a.t, time.Until(deadline), 500*time.Millisecond, func() bool {
		wave = slices.DeleteFunc(wave, func(o object) bool {
			done, err := a.health(o)
			failure = errors.Join(failure, err)
			return done
		})
		return len(wave) == 0 || failure != nil
	})
	if !inTime {
		return fmt.Errorf("the sync still waits for the %s %s", wave[0].kind, wave[0].name)
	}
	return failure
}

// health reports whether the wait for a Job or a StatefulSet is over. Other objects need none.
func (a *Application) health(o object) (done bool, failure error) {
	group, ok := map[string]string{"Job": "batch", "StatefulSet": "apps"}[o.kind]
	if !ok {
		return true, nil
	}
	live, err := kubeapi.Get[struct {
		Metadata kubeapi.Metadata
		Spec     struct{ Replicas int }
		Status   struct {
			ObservedGeneration int64
			ReadyReplicas      int
			Conditions         []kubeapi.Condition
		}
	}](a.t.Context(), a.API, fmt.Sprintf("/apis/%s/v1/namespaces/%s/%ss/%s", group, Namespace, strings.ToLower(o.kind), o.name))
	if kubeapi.HasCode(err, http.StatusNotFound) {
		return true, nil // it was not applied, which has an error of its own
	}
	check.NoError(a.t, err)
	switch status := live.Status; {
	case o.kind == "StatefulSet":
		return status.ObservedGeneration == live.Metadata.Generation && status.ReadyReplicas >= live.Spec.Replicas, nil
	case slices.Contains(status.Conditions, kubeapi.Condition{Type: "Failed", Status: "True"}):
		return true, fmt.Errorf("the Job %s has failed:\n%s", o.name, a.Kubectl("logs", "job/"+o.name))
	default:
		return slices.Contains(status.Conditions, kubeapi.Condition{Type: "Complete", Status: "True"}), nil
	}
}

// Drift returns an error with what self-healing would change in the objects that have been applied.
func (a *Application) Drift() error {
	return a.kubectl(selectObjects(a.tracked, func(o object) bool { return !o.hook }), "diff")
}

// Delete deletes the application's objects.
func (a *Application) Delete() {
	a.delete(a.tracked, "--cascade=foreground")
	a.tracked = nil
}
