//go:build integration

package install

import (
	"debug/buildinfo"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/enginetest"
)

func TestReleaseFilesHaveNoticesAndNoDanglingLinks(t *testing.T) {
	harness.Soak(t)
	archive, deb := t.TempDir(), t.TempDir()
	check.Output(t, "", "tar", "-C", archive, "-xzf", artifact(".tar.gz"))
	check.Output(t, "", harness.Need(t, "dpkg-deb", "apt-get install dpkg"), "--extract", artifact(".deb"), deb)
	testcontainers := enginetest.TestcontainersImage(distVariable)
	for _, release := range []struct {
		name, root, binary, notices string
		more                        []string
	}{
		{"archive", filepath.Join(archive, "klamm_linux_"+runtime.GOARCH), "klamm", "THIRD-PARTY-NOTICES.txt", nil},
		{"deb", deb, "usr/bin/klamm", "usr/share/doc/klamm/copyright", nil},
		{"image", harness.UnpackImage(t, artifact(".oci.tar")).Root, "usr/bin/klamm", "usr/share/doc/klamm/THIRD-PARTY-NOTICES.txt", []string{"certdata.txt"}},
		{"testcontainers", harness.UnpackImage(t, testcontainers).Root, "usr/libexec/imageshell", "usr/share/doc/klamm/THIRD-PARTY-NOTICES.txt", []string{"mvdan.cc/sh"}},
	} {
		t.Run(release.name, func(t *testing.T) {
			expectSymlinkTargets(t, release.root)
			expectLinkedFiles(t, release.root)
			build, err := buildinfo.ReadFile(filepath.Join(release.root, release.binary))
			check.NoError(t, err)
			want := append(release.more, "The Go Authors", "/github.com/hashicorp/raft/@v/", "Public Suffix List")
			for _, module := range build.Deps {
				want = append(want, "\n"+module.Path+" "+module.Version+"\n")
			}
			check.Contains(t, string(check.ReadFile(t, filepath.Join(release.root, release.notices))), want...)
		})
	}
	check.Contains(t, string(check.ReadFile(t, deb+"/usr/share/klamm/monitoring/alerts.yaml")), "alert: Klamm")
}

// expectSymlinkTargets checks that every symbolic link under root leads to a file under root.
func expectSymlinkTargets(t *testing.T, root string) {
	t.Helper()
	files := os.DirFS(root)
	check.NoError(t, fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() != fs.ModeSymlink {
			return err
		}
		target, err := fs.ReadLink(files, name)
		if err != nil {
			return err
		}
		from := filepath.Dir(name)
		if filepath.IsAbs(target) {
			from = "."
		}
		if _, err := fs.Lstat(files, filepath.Join(from, target)); err != nil {
			t.Errorf("%s is a dangling link to %s: %v", name, target, err)
		}
		return nil
	}))
}
