package chart

import (
	"context"
	"net/http"
	"strings"

	"github.com/klamm/klamm/internal/base/kubeapi"
)

// The ConfigMap NAME-founded is the directory of klamm.quorum.founded.file. Pods do not start
// without it, because only an empty one shows that the cluster is new.
const foundedKey = "founded"

func (r Release) foundedMap() (_ kubeapi.Object, path string) {
	name := r.Name + "-founded"
	return kubeapi.Object{APIVersion: "v1", Kind: "ConfigMap", Metadata: kubeapi.Metadata{Name: name}}, r.path("/api/v1", "configmaps/"+name)
}

// readFounded reports whether the cluster has been founded. It creates the ConfigMap if it is missing.
func (h *Hook) readFounded(ctx context.Context) (bool, error) {
	empty, path := h.foundedMap()
	existing, err := kubeapi.Get[kubeapi.Object](ctx, h.API, path)
	if kubeapi.HasCode(err, http.StatusNotFound) {
		return false, h.API.Do(ctx, http.MethodPatch, path, empty)
	}
	return existing.Data[foundedKey] != "", err
}

// markFounded adds the file. The ConfigMap's owners are the StatefulSets and the claims, so it
// lasts until the release and its data are both gone.
func (h *Hook) markFounded(ctx context.Context) error {
	mark, path := h.foundedMap()
	mark.Metadata.Annotations = map[string]string{"klamm/quorum": h.Fixed}
	mark.Data = map[string]string{foundedKey: "While this key exists, a controller with an empty volume does not found a new cluster.\n"}
	for _, kind := range []struct{ group, version, kind string }{{"/apis/", "apps/v1", "StatefulSet"}, {"/api/", "v1", "PersistentVolumeClaim"}} {
		owners, err := kubeapi.List[kubeapi.Object](ctx, h.API, h.path(kind.group+kind.version, strings.ToLower(kind.kind)+"s")+h.selector())
		if err != nil {
			return err
		}
		for _, o := range owners {
			owner := kubeapi.OwnerReference{APIVersion: kind.version, Kind: kind.kind, Name: o.Metadata.Name, UID: o.Metadata.UID}
			mark.Metadata.OwnerReferences = append(mark.Metadata.OwnerReferences, owner)
		}
	}
	return h.API.Do(ctx, http.MethodPatch, path, mark)
}
