package chart

import (
	"context"
	"fmt"
	"net/http"
	"regexp"

	"github.com/klamm/klamm/internal/base/kubeapi"
)

// The ConfigMap NAME-founded is the directory of klamm.quorum.founded.file. Pods do not start
// without it, because only an empty one shows that the cluster is new.
const foundedKey = "founded"

func (r Release) foundedMap() (_ kubeapi.Object, path string) {
	name := r.Name + "-founded"
	return kubeapi.Object{APIVersion: "v1", Kind: "ConfigMap", Metadata: kubeapi.Metadata{Name: name}}, r.path("/api/v1", "configmaps/"+name)
}

// ensureFoundedMap creates the ConfigMap if it is missing, and reports whether the cluster has
// been founded. A missing ConfigMap may have been deleted, so the cluster counts as new only if
// the release has no StatefulSets and no claims either.
func (h *Hook) ensureFoundedMap(ctx context.Context, sets []kubeapi.StatefulSet, claims []kubeapi.Object, pods []pod) (founded bool, err error) {
	owners := h.dataOwners(sets, claims)
	empty, path := h.foundedMap()
	existing, err := kubeapi.Get[kubeapi.Object](ctx, h.API, path)
	switch {
	case kubeapi.HasCode(err, http.StatusNotFound):
		if len(owners) == 0 {
			if err := h.refuseUnlabelledClaims(claims); err != nil {
				return false, err
			}
			return false, h.API.Do(ctx, http.MethodPatch, path, empty)
		}
	case err != nil:
		return false, err
	case existing.Data[foundedKey] != "":
		return true, nil
	case !anyReady(pods):
		return false, nil
	}
	// The values that cannot change are recorded only once pods have run with them.
	return true, h.markFounded(ctx, owners, nil)
}

// refuseUnlabelledClaims refuses claims that pods would use, but that no StatefulSet has created. They
// may have been provisioned for a new cluster, or restored from snapshots of an existing one.
func (h *Hook) refuseUnlabelledClaims(claims []kubeapi.Object) error {
	ours := regexp.MustCompile(`^data(-[0-9]+)?-` + regexp.QuoteMeta(h.Name) + `-(controller|broker)-[0-9]+$`)
	for _, claim := range claims {
		if ours.MatchString(claim.Metadata.Name) {
			return fmt.Errorf("the claim %s exists, and nothing records whether it holds a cluster. If the claims are empty, run: kubectl create configmap %s-founded. "+
				"If they hold one with the same quorum and clusterId, run: kubectl create configmap %[2]s-founded --from-literal=%s=yes; kubectl annotate configmap %[2]s-founded %[4]s='%s'",
				claim.Metadata.Name, h.Name, foundedKey, fixedAnnotation, h.Fixed)
		}
	}
	return nil
}

// recordFounding marks the cluster as founded with the values of this release. It replaces no
// other values, because the rollout has compared them before its first change.
func (r *rollout) recordFounding(ctx context.Context) error {
	sets, err := r.statefulSets(ctx)
	if err != nil {
		return err
	}
	claims, err := r.claims(ctx)
	if err != nil {
		return err
	}
	return r.markFounded(ctx, r.dataOwners(sets, claims), map[string]string{fixedAnnotation: r.Fixed})
}

// markFounded adds the file. The ConfigMap lasts until the release and its data are both gone.
func (h *Hook) markFounded(ctx context.Context, owners []kubeapi.OwnerReference, annotations map[string]string) error {
	mark, path := h.foundedMap()
	mark.Metadata.OwnerReferences, mark.Metadata.Annotations = owners, annotations
	mark.Data = map[string]string{foundedKey: "While this key exists, a controller with an empty volume does not found a new cluster.\n"}
	return h.API.Do(ctx, http.MethodPatch, path, mark)
}

// claims lists all claims of the namespace, because those that were restored from snapshots may lack the labels.
func (h *Hook) claims(ctx context.Context) ([]kubeapi.Object, error) {
	return kubeapi.List[kubeapi.Object](ctx, h.API, h.path("/api/v1", "persistentvolumeclaims"))
}

// dataOwners returns the release's StatefulSets, and the claims that they have created.
func (r Release) dataOwners(sets []kubeapi.StatefulSet, claims []kubeapi.Object) (owners []kubeapi.OwnerReference) {
	for _, set := range sets {
		owners = append(owners, kubeapi.OwnerReference{APIVersion: "apps/v1", Kind: "StatefulSet", Name: set.Metadata.Name, UID: set.Metadata.UID})
	}
	for _, claim := range claims {
		m := claim.Metadata
		if m.Labels[nameLabel] == "klamm" && m.Labels[instanceLabel] == r.Instance {
			owners = append(owners, kubeapi.OwnerReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Name: m.Name, UID: m.UID})
		}
	}
	return owners
}
