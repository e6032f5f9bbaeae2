//go:build integration

package kubetest

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/internal/base/kubeapi"
)

type volumeSpec struct {
	Name                  string
	PersistentVolumeClaim *struct{ ClaimName string }
	EmptyDir              *struct{}
	Projected             struct{ Sources []projection }
	projection
}

type projection struct {
	ConfigMap, Secret, DownwardAPI *source
	ServiceAccountToken            *struct{ Path string }
}

type source struct {
	Name, SecretName string
	Optional         bool
	Items            []struct {
		Key, Path string
		FieldRef  struct{ FieldPath string }
	}
}

func (v volumeSpec) isWritable() bool { return v.PersistentVolumeClaim != nil || v.EmptyDir != nil }

// syncVolumes creates the pod's volumes, and updates those that are made of objects.
func (p *pod) syncVolumes(ctx context.Context) error {
	errs := []error{os.MkdirAll(p.path(""), 0o755)}
	for _, v := range p.Spec.Volumes {
		_, err := os.Stat(p.path(v.Name))
		switch exists := err == nil; {
		case exists && (v.isWritable() || v.DownwardAPI != nil || slices.ContainsFunc(v.Projected.Sources, projection.isToken)):
		case v.EmptyDir != nil:
			errs = append(errs, os.Mkdir(p.path(v.Name), 0o777), os.Chmod(p.path(v.Name), 0o777))
		case v.PersistentVolumeClaim != nil:
			errs = append(errs, p.attach(ctx, v))
		default:
			errs = append(errs, p.project(ctx, v))
		}
	}
	return errors.Join(errs...)
}

func (p projection) isToken() bool { return p.ServiceAccountToken != nil }

func (p *pod) attach(ctx context.Context, v volumeSpec) error {
	claim, err := kubeapi.Get[kubeapi.Object](ctx, p.cluster.API, p.apiPath("persistentvolumeclaims", v.PersistentVolumeClaim.ClaimName))
	dir := p.cluster.path(claim.Metadata.UID)
	if group := p.Spec.SecurityContext.FSGroup; err == nil && group != nil {
		err = errors.Join(os.Chown(dir, 0, *group), os.Chmod(dir, 0o775|os.ModeSetgid))
	}
	if err != nil {
		return err
	}
	return os.Symlink(dir, p.path(v.Name))
}

// project writes a volume's files as the kubelet does: each is a link through "..data", which is
// replaced atomically.
func (p *pod) project(ctx context.Context, v volumeSpec) error {
	files := make(map[string][]byte)
	for _, from := range append(v.Projected.Sources, v.projection) {
		if err := p.read(ctx, from, files); err != nil {
			return err
		}
	}
	hash := fnv.New64()
	fmt.Fprint(hash, files)
	dir, version := p.path(v.Name), fmt.Sprint("..", hash.Sum64())
	if current, _ := os.Readlink(dir + "/..data"); current == version {
		return nil
	}
	errs := []error{os.MkdirAll(filepath.Join(dir, version), 0o755)}
	for name, data := range files {
		errs = append(errs, os.WriteFile(filepath.Join(dir, version, name), data, 0o644))
	}
	errs = append(errs, os.Symlink(version, dir+"/..next"), os.Rename(dir+"/..next", dir+"/..data"))
	for name := range files {
		if err := os.Symlink("..data/"+name, filepath.Join(dir, name)); !errors.Is(err, os.ErrExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// read adds a source's files.
func (p *pod) read(ctx context.Context, from projection, files map[string][]byte) (err error) {
	api, s, data := p.cluster.API, from.Secret, make(map[string][]byte)
	switch {
	case from.isToken():
		token, err := kubeapi.Send[struct{ Status struct{ Token string } }](ctx, api, http.MethodPost, p.apiPath("serviceaccounts", p.Spec.ServiceAccountName)+"/token",
			manifest(`{"spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": %q, "uid": %q}}}`, p.Metadata.Name, p.Metadata.UID))
		files[from.ServiceAccountToken.Path] = []byte(token.Status.Token)
		return err
	case from.DownwardAPI != nil:
		for _, item := range from.DownwardAPI.Items {
			files[item.Path] = []byte(p.field(item.FieldRef.FieldPath))
		}
		return nil
	case from.ConfigMap != nil:
		var object kubeapi.Object
		s = from.ConfigMap
		object, err = kubeapi.Get[kubeapi.Object](ctx, api, p.apiPath("configmaps", s.Name))
		for key, text := range object.Data {
			data[key] = []byte(text)
		}
	case from.Secret != nil:
		var secret struct{ Data map[string][]byte }
		secret, err = kubeapi.Get[struct{ Data map[string][]byte }](ctx, api, p.apiPath("secrets", s.Name+s.SecretName))
		data = secret.Data
	default:
		return nil
	}
	if s.Optional && kubeapi.HasCode(err, http.StatusNotFound) {
		return nil
	}
	if len(s.Items) == 0 {
		maps.Copy(files, data)
	}
	for _, item := range s.Items {
		value, ok := data[item.Key]
		if ok {
			files[item.Path] = value
		} else if !s.Optional {
			return errors.Join(err, fmt.Errorf("%s has no key %s", s.Name, item.Key))
		}
	}
	return err
}
