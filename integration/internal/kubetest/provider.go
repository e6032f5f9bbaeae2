//go:build integration

package kubetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/klamm/klamm/internal/base/kubeapi"
)

func manifest(format string, args ...any) json.RawMessage { return fmt.Appendf(nil, format, args...) }

// provide gives each claim a volume, and each Service of the type LoadBalancer an address.
func (c *Cluster) provide(ctx context.Context) error {
	claims, err := kubeapi.List[kubeapi.Object](ctx, c.API, "/api/v1/persistentvolumeclaims")
	for _, claim := range claims {
		m := claim.Metadata
		// A new ext4 file system has lost+found.
		if os.Mkdir(c.path(m.UID), 0o755) == nil && os.Mkdir(c.path(m.UID+"/lost+found"), 0o700) == nil {
			err = errors.Join(err, c.API.Do(ctx, http.MethodPost, "/api/v1/persistentvolumes", manifest(`{"metadata": {"name": %q}, "spec": {
				"capacity": {"storage": "1Ti"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": %q},
				"claimRef": {"namespace": %q, "name": %q, "uid": %[1]q}}}`, m.UID, c.path(m.UID), m.Namespace, m.Name)))
		}
	}
	services, listErr := kubeapi.List[service](ctx, c.API, "/api/v1/services?fieldSelector=spec.type=LoadBalancer")
	for _, s := range services {
		if len(s.Status.LoadBalancer.Ingress) == 0 {
			err = errors.Join(err, c.API.Do(ctx, http.MethodPatch, "/api/v1/namespaces/"+s.Metadata.Namespace+"/services/"+s.Metadata.Name+"/status",
				manifest(`{"apiVersion": "v1", "kind": "Service", "status": {"loadBalancer": {"ingress": [{"ip": %q}]}}}`,
					strings.Replace(s.Spec.ClusterIP, "10.96.", "10.97.", 1))))
		}
	}
	return errors.Join(err, listErr)
}

type service struct {
	Metadata kubeapi.Metadata
	Spec     struct{ ClusterIP string }
	Status   struct {
		LoadBalancer struct{ Ingress []struct{ IP string } }
	}
}
