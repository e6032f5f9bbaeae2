// Command mkimage builds klamm's container image without a container engine. scripts/dist
// runs it from the root of the repository:
//
//	mkimage BINARY ARCH VERSION OUTPUT.tar
//
// The image has no base: it holds the binary, its default configurations, Mozilla's CAs and the
// directories of Apache Kafka's image. The output is an OCI image layout that also has
// Docker's manifest.json, so docker load, podman load and skopeo all read it.
package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"

	"github.com/klamm/klamm/cmd/internal/notices"
)

const (
	// imageName starts with localhost, so that no engine pulls someone else's image instead.
	imageName = "localhost/klamm:latest"
	// userID and defaultClusterID are those of Apache Kafka's image.
	userID           = 1000
	defaultClusterID = "5L6g3nShT-eMCtK--X86sw"
)

func main() {
	if len(os.Args) != 5 {
		fmt.Fprintln(os.Stderr, "usage: mkimage BINARY ARCH VERSION OUTPUT.tar")
		os.Exit(2)
	}
	image, err := newImage(os.Args[1], os.Args[2], os.Args[3])
	if err == nil {
		err = writeArchive(image, os.Args[4])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "mkimage:", err)
		os.Exit(1)
	}
}

func newImage(binary, arch, version string) (v1.Image, error) {
	files, err := rootFS(binary)
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(files)), nil
	}, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	base, err = mutate.ConfigFile(base, &v1.ConfigFile{OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"}, Config: config(version)})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(base, layer)
}

func config(version string) v1.Config {
	return v1.Config{
		User:       fmt.Sprintf("%d:%[1]d", userID), // numeric, for Kubernetes's runAsNonRoot
		Entrypoint: []string{"/usr/bin/klamm"},
		Cmd:        []string{"container"},
		WorkingDir: "/var/lib/kafka",
		// CLUSTER_ID and KAFKA_CLUSTER_ID both take precedence over this variable.
		Env:          []string{"PATH=/usr/bin", "KAFKA_KLAMM_METRICS_LISTENER=:9404", "KAFKA_KRAFT_CLUSTER_ID=" + defaultClusterID},
		ExposedPorts: map[string]struct{}{"9092/tcp": {}, "9404/tcp": {}},
		Volumes:      map[string]struct{}{"/var/lib/kafka/data": {}},
		Healthcheck: &v1.HealthConfig{
			Test: []string{"CMD", "/usr/bin/klamm", "probe"}, Interval: 5 * time.Second, Timeout: 5 * time.Second, StartPeriod: time.Minute, Retries: 3,
		},
		Labels: map[string]string{
			"org.opencontainers.image.title":   "klamm",
			"org.opencontainers.image.version": version,
			"org.opencontainers.image.source":  "https://github.com/klamm/klamm",
		},
	}
}

// rootFS returns the image's only layer as a tar archive.
func rootFS(binary string) ([]byte, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	var errs []error
	add := func(name string, mode int64, owner int, content []byte) {
		header := &tar.Header{Name: name, Mode: mode, Uid: owner, Size: int64(len(content)), Typeflag: tar.TypeReg}
		if strings.HasSuffix(name, "/") {
			header.Typeflag = tar.TypeDir
		}
		errs = append(errs, w.WriteHeader(header))
		_, err := w.Write(content)
		errs = append(errs, err)
	}
	read := func(path string) []byte {
		content, err := os.ReadFile(path)
		errs = append(errs, err)
		return content
	}
	for _, dir := range []string{"etc/", "etc/klamm/", "etc/ssl/", "etc/ssl/certs/", "usr/", "usr/bin/", "usr/share/", "usr/share/doc/", "usr/share/doc/klamm/", "var/", "var/lib/"} {
		add(dir, 0o755, 0, nil)
	}
	add("tmp/", 0o1777, 0, nil)
	// Group 0 may write too, because OpenShift runs an image with that group and any user.
	add("var/lib/kafka/", 0o775, userID, nil)
	add("var/lib/kafka/data/", 0o775, userID, nil)
	// A new volume takes the owner of its mount point. Compose mounts one here that all nodes share.
	add("var/lib/kafka/shared/", 0o775, userID, nil)
	add("etc/ssl/certs/ca-certificates.crt", 0o644, 0, publicCAs())
	add("etc/passwd", 0o644, 0, fmt.Appendf(nil, "root:x:0:0::/:/sbin/nologin\nklamm:x:%d:%[1]d::/var/lib/kafka:/sbin/nologin\n", userID))
	add("etc/group", 0o644, 0, fmt.Appendf(nil, "root:x:0:\nklamm:x:%d:\n", userID))
	add("etc/klamm/cluster.properties", 0o644, 0, read("deploy/image/cluster.properties"))
	add("etc/klamm/standalone.properties", 0o644, 0, read("deploy/image/standalone.properties"))
	add("usr/bin/klamm", 0o755, 0, read(binary))
	text, err := notices.Text(binary)
	add("usr/share/doc/klamm/THIRD-PARTY-NOTICES.txt", 0o644, 0, []byte(text+notices.CABundle))
	errs = append(errs, err, w.Close())
	return archive.Bytes(), errors.Join(errs...)
}

// publicCAs returns the CAs that Mozilla trusts for servers. It leaves out those whose trust has
// conditions, which PEM cannot express.
func publicCAs() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}

func writeArchive(image v1.Image, output string) error {
	dir, err := os.MkdirTemp("", "mkimage")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := writeLayout(image, dir); err != nil {
		return err
	}
	f, err := os.Create(output)
	if err != nil {
		return err
	}
	w := tar.NewWriter(f)
	return errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), f.Close())
}

func writeLayout(image v1.Image, dir string) error {
	l, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	// containerd reads the first annotation, and Podman the second.
	names := map[string]string{"io.containerd.image.name": imageName, "org.opencontainers.image.ref.name": imageName}
	if err := l.AppendImage(image, layout.WithAnnotations(names)); err != nil {
		return err
	}
	manifest, err := image.Manifest()
	if err != nil {
		return err
	}
	blob := func(d v1.Descriptor) string { return path.Join("blobs", d.Digest.Algorithm, d.Digest.Hex) }
	docker, err := json.Marshal(tarball.Manifest{{Config: blob(manifest.Config), RepoTags: []string{imageName}, Layers: []string{blob(manifest.Layers[0])}}})
	if err != nil {
		return err
	}
	return l.WriteFile("manifest.json", docker, 0o644)
}
