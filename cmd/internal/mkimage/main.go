// Command mkimage builds klamm's container image without a container engine. scripts/dist
// runs it from the root of the repository:
//
//	mkimage BINARY ARCH VERSION OUTPUT.tar [SHELL]
//
// The image has no base: it holds the binary, its default configurations, Mozilla's CAs and the
// directories of other Kafka images. With SHELL, a build of imageshell, it is the flavour for
// tests. The output is an OCI image layout that also has Docker's manifest.json, so
// docker load, podman load and skopeo all read it.
package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// flavour is one of the images.
type flavour struct {
	// name starts with localhost, so that no engine pulls someone else's image instead.
	name   string
	config v1.Config
	files  *layer
}

func main() {
	if len(os.Args) != 5 && len(os.Args) != 6 {
		fmt.Fprintln(os.Stderr, "usage: mkimage BINARY ARCH VERSION OUTPUT.tar [SHELL]")
		os.Exit(2)
	}
	binary, arch, version, output := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	f, binaries := common(binary, version), []string{binary}
	if len(os.Args) == 6 {
		f.adaptToTestcontainers(os.Args[5])
		f.addComposeLaunchers()
		binaries = append(binaries, os.Args[5])
	} else {
		f.addPlaceholders()
	}
	f.addNotices(binaries)
	image, err := f.image(arch)
	if err == nil {
		err = writeArchive(image, f.name, output)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "mkimage:", err)
		os.Exit(1)
	}
}

func (f *flavour) image(arch string) (v1.Image, error) {
	files, err := f.files.close()
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(files)), nil
	}, tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	// The image has Docker's media types. With those of OCI, Podman drops its health check.
	base, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"}, Config: f.config})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(base, layer)
}

func writeArchive(image v1.Image, name, output string) error {
	dir, err := os.MkdirTemp("", "mkimage")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := writeLayout(image, name, dir); err != nil {
		return err
	}
	f, err := os.Create(output)
	if err != nil {
		return err
	}
	w := tar.NewWriter(f)
	return errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), f.Close())
}

func writeLayout(image v1.Image, name, dir string) error {
	l, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	// containerd reads the first annotation, and Podman the second.
	names := map[string]string{"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name}
	if err := l.AppendImage(image, layout.WithAnnotations(names)); err != nil {
		return err
	}
	manifest, err := image.Manifest()
	if err != nil {
		return err
	}
	blob := func(d v1.Descriptor) string { return path.Join("blobs", d.Digest.Algorithm, d.Digest.Hex) }
	docker, err := json.Marshal(tarball.Manifest{{Config: blob(manifest.Config), RepoTags: []string{name}, Layers: []string{blob(manifest.Layers[0])}}})
	if err != nil {
		return err
	}
	return l.WriteFile("manifest.json", docker, 0o644)
}
