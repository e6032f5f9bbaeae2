package chart

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"

	"github.com/klamm/klamm/internal/base/kubeapi"
)

// These annotations hold the fields of Release with the same names.
const (
	fixedAnnotation    = "klamm/quorum"   // of the StatefulSets, and the ConfigMaps NAME and NAME-founded
	storageAnnotation  = "klamm/storage"  // of the StatefulSets
	revisionAnnotation = "klamm/revision" // of the StatefulSets
)

var errFixed = errors.New("quorum and clusterId cannot change")

// fixedControllers is the part of fixedAnnotation that only chart 0.1.0 had.
var fixedControllers = regexp.MustCompile(` controllers\.replicas=[0-9]+`)

// checkFixed refuses other values for quorum and clusterId than those of the installation. Only the
// first record counts, because a change without the hooks can have overwritten the later ones.
func (h *Hook) checkFixed(ctx context.Context, sets []kubeapi.StatefulSet, founded bool) error {
	if !founded && len(sets) == 0 {
		return nil
	}
	for _, name := range []string{h.Name + "-founded", h.Name} {
		if recorded, err := h.compareFixed(ctx, name); recorded || err != nil {
			return err
		}
	}
	for _, set := range sets {
		if recorded, err := h.compareRecord("StatefulSet", set.Metadata); recorded {
			return err
		}
	}
	return fmt.Errorf("the release has StatefulSets or claims, but no record of the quorum and clusterId with which it was installed. "+
		"If they have not changed, run: kubectl annotate configmap %s-founded %s='%s'", h.Name, fixedAnnotation, h.Fixed)
}

// compareFixed is compareRecord for a ConfigMap, which may be missing.
func (h *Hook) compareFixed(ctx context.Context, name string) (recorded bool, err error) {
	object, err := kubeapi.Get[kubeapi.Object](ctx, h.API, h.path("/api/v1", "configmaps/"+name))
	if err != nil && !kubeapi.HasCode(err, http.StatusNotFound) {
		return false, err
	}
	return h.compareRecord("ConfigMap", object.Metadata)
}

// compareRecord reports whether an object records the fixed values, and fails if they differ.
func (r Release) compareRecord(kind string, object kubeapi.Metadata) (recorded bool, err error) {
	installed := fixedControllers.ReplaceAllString(object.Annotations[fixedAnnotation], "")
	if installed != "" && installed != r.Fixed {
		err = fmt.Errorf("%w: the %s %s records %s, and the values have %s; restore the values", errFixed, kind, object.Name, installed, r.Fixed)
	}
	return installed != "", err
}

// checkStorage refuses to drop a claim from a pod, and changes that Kubernetes would refuse after
// other objects have been applied.
func (h *Hook) checkStorage(sets []kubeapi.StatefulSet, claims []kubeapi.Object) error {
	for _, m := range members(h.Controllers, h.Brokers) {
		volumes := h.Storage[m.role()].Volumes
		dropped := fmt.Sprintf("data-%d-%s", volumes, h.podName(m))
		if slices.ContainsFunc(claims, func(c kubeapi.Object) bool { return c.Metadata.Name == dropped }) {
			return fmt.Errorf("the claim %s may hold replicas, so storage.volumes cannot be lowered to %d", dropped, volumes)
		}
	}
	for _, set := range sets {
		installed, wanted := set.Metadata.Annotations[storageAnnotation], h.Storage[h.roleOf(set)].Text
		if installed != "" && wanted != "" && installed != wanted {
			return fmt.Errorf(`the StatefulSet %s has the storage %s, which Kubernetes cannot change to %s; see docs/operate/kubernetes.md#grow-the-volumes`,
				set.Metadata.Name, installed, wanted)
		}
	}
	return nil
}
