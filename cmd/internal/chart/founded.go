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
func (h *Hook) ensureFoundedMap(ctx context.Context, pods []pod) (founded bool, err error) {
	empty, path := h.foundedMap()
	existing, err := kubeapi.Get[kubeapi.Object](ctx, h.API, path)
	switch {
	case kubeapi.HasCode(err, http.StatusNotFound):
		owners, err := h.dataOwners(ctx)
		if err != nil {
			return false, err
		}
		if len(owners) == 0 {
			if err := h.refuseUnlabelledClaims(ctx); err != nil {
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
	return true, h.markFounded(ctx, nil)
}

// refuseUnlabelledClaims refuses claims that pods would use, but that no StatefulSet has created. They
// may have been provisioned for a new cluster, or restored from snapshots of an existing one.
func (h *Hook) refuseUnlabelledClaims(ctx context.Context) error {
	claims, err := kubeapi.List[kubeapi.Object](ctx, h.API, h.path("/api/v1", "persistentvolumeclaims"))
	ours := regexp.MustCompile(`^data(-[0-9]+)?-` + regexp.QuoteMeta(h.Name) + `-(controller|broker)-[0-9]+$`)
	for _, claim := range claims {
		if ours.MatchString(claim.Metadata.Name) {
			return fmt.Errorf("the claim %s exists, and nothing records whether it holds a cluster. If the claims are empty, run: kubectl create configmap %s-founded. "+
				"If they hold one with the same quorum and clusterId, run: kubectl create configmap %[2]s-founded --from-literal=%s=yes; kubectl annotate configmap %[2]s-founded %[4]s='%s'",
				claim.Metadata.Name, h.Name, foundedKey, fixedAnnotation, h.Fixed)
		}
	}
	return err
}

// recordFounding marks the cluster as founded with the values of this release. It replaces no
// other values, because the rollout has compared them before its first change.
func (r *rollout) recordFounding(ctx context.Context) error {
	return r.markFounded(ctx, map[string]string{fixedAnnotation: r.Fixed})
}

// markFounded adds the file. The ConfigMap lasts until the release and its data are both gone.
func (h *Hook) markFounded(ctx context.Context, annotations map[string]string) (err error) {
	mark, path := h.foundedMap()
	mark.Metadata.Annotations = annotations
	mark.Data = map[string]string{foundedKey: "While this key exists, a controller with an empty volume does not found a new cluster.\n"}
	if mark.Metadata.OwnerReferences, err = h.dataOwners(ctx); err != nil {
		return err
	}
	return h.API.Do(ctx, http.MethodPatch, path, mark)
}

// dataOwners returns the release's StatefulSets, and the claims that they have created.
func (h *Hook) dataOwners(ctx context.Context) (owners []kubeapi.OwnerReference, _ error) {
	sets, err := h.statefulSets(ctx)
	if err != nil {
		return nil, err
	}
	for _, set := range sets {
		owners = append(owners, kubeapi.OwnerReference{APIVersion: "apps/v1", Kind: "StatefulSet", Name: set.Metadata.Name, UID: set.Metadata.UID})
	}
	claims, err := kubeapi.List[kubeapi.Object](ctx, h.API, h.path("/api/v1", "persistentvolumeclaims")+h.selector())
	for _, claim := range claims {
		owners = append(owners, kubeapi.OwnerReference{APIVersion: "v1", Kind: "PersistentVolumeClaim", Name: claim.Metadata.Name, UID: claim.Metadata.UID})
	}
	return owners, err
}
