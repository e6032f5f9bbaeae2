//go:build integration

package harness

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/klamm/klamm/integration/internal/check"
)

// MakeDist runs make dist in a source tree for this machine, and sets a variable to the directory
// with the files, unless it is set already. Call it before WithNetwork, because it may download.
func MakeDist(variable, source string, makeArgs ...string) error {
	if os.Getenv(variable) != "" {
		return nil
	}
	dir, err := filepath.Abs(source + "/bin/dist")
	if err != nil {
		return err
	}
	args := append([]string{"-C", source, "dist", "TARGETS=linux/" + runtime.GOARCH, "DIST=" + dir}, makeArgs...)
	if out, err := exec.Command("make", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("make dist: %w\n%s", err, out)
	}
	return os.Setenv(variable, dir)
}

// Artifact returns the path of the file with a suffix that MakeDist has built.
func Artifact(variable, suffix string) string {
	return filepath.Join(os.Getenv(variable), "klamm_linux_"+runtime.GOARCH+suffix)
}

// Image is an unpacked container image.
type Image struct {
	Name   string
	Config v1.Config
	Root   string // the directory with its files
}

// UnpackImage reads an archive as docker load does.
func UnpackImage(t *testing.T, archive string) Image {
	t.Helper()
	open := func() (io.ReadCloser, error) { return os.Open(archive) }
	manifest, err := tarball.LoadManifest(open)
	check.NoError(t, err)
	image, err := tarball.Image(open, nil)
	check.NoError(t, err)
	config, err := image.ConfigFile()
	check.NoError(t, err)
	flattened := mutate.Extract(image)
	defer flattened.Close()
	files, err := io.ReadAll(flattened)
	check.NoError(t, err)
	root := filepath.Join(t.TempDir(), "root")
	check.NoError(t, os.Mkdir(root, 0o755))
	check.Output(t, string(files), "tar", "-C", root, "--numeric-owner", "-xpf", "-")
	return Image{Name: manifest[0].RepoTags[0], Config: config.Config, Root: root}
}
