//go:build integration

package install

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// outside returns a binary's command line in an empty directory, with only itself on the PATH.
func outside(t *testing.T, binary string) cli {
	return cli{t, []string{"env", "-i", "-C", t.TempDir(), "PATH=" + filepath.Dir(binary), "klamm"}}
}

// expectVersion checks that the three ways to ask agree, and match a pattern.
func (c cli) expectVersion(pattern string) {
	c.t.Helper()
	var info struct{ Version string }
	check.NoError(c.t, json.Unmarshal([]byte(c.run("version", "--json")), &info))
	text := c.run("version")
	if !regexp.MustCompile(pattern).MatchString(info.Version) || !strings.HasPrefix(text, "klamm "+info.Version+" (") || c.run("--version") != text {
		c.t.Errorf("the version is %q, and in JSON %q; want %s", text, info.Version, pattern)
	}
}

func TestArchive(t *testing.T) {
	harness.Soak(t)
	check.Output(t, "", "env", "-C", os.Getenv(distVariable), "sha256sum", "--check", "SHA256SUMS")
	dir := t.TempDir()
	check.Output(t, "", "tar", "-C", dir, "-xzf", artifact(".tar.gz"))
	root := filepath.Join(dir, "klamm_linux_"+runtime.GOARCH)
	outside(t, filepath.Join(root, "klamm")).expectVersion(`^v?[0-9a-f.]{5}`)
	expectLinkedFiles(t, root)
}

// expectLinkedFiles checks that every relative link in the pages under root has its target.
func expectLinkedFiles(t *testing.T, root string) {
	t.Helper()
	link := regexp.MustCompile(`\]\(([^):#]+)[)#]`)
	check.NoError(t, filepath.WalkDir(root, func(page string, _ os.DirEntry, err error) error {
		if err != nil || filepath.Ext(page) != ".md" {
			return err
		}
		for _, match := range link.FindAllSubmatch(check.ReadFile(t, page), -1) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(page), string(match[1]))); err != nil {
				t.Errorf("%s has a broken link: %v", page, err)
			}
		}
		return nil
	}))
}

func TestOperateFromTheDeb(t *testing.T) {
	harness.Soak(t)
	dir := t.TempDir()
	check.Output(t, "", harness.Need(t, "dpkg-deb", "apt-get install dpkg"), "--extract", artifact(".deb"), dir)
	expectLinkedFiles(t, dir+"/usr/share/doc/klamm")
	operate(outside(t, dir+"/usr/bin/klamm"))
}

func TestOperateFromGoInstall(t *testing.T) {
	harness.Soak(t)
	const module = "github.com/klamm/klamm"
	dir := t.TempDir()
	check.Output(t, "", "git", "clone", "--quiet", "--bare", "--no-tags", checkout, dir+"/klamm.git")
	check.Output(t, "", "git", "-C", dir+"/klamm.git", "tag", "v0.7.1")
	check.Output(t, "", "git", "config", "--file", dir+"/gitconfig", "url.file://"+dir+"/klamm.git.insteadOf", "https://"+module)
	// The dependencies come from this machine's module cache. The Makefile's flags let the build cache apply.
	downloads := strings.TrimSpace(check.Output(t, "", "go", "env", "GOMODCACHE")) + "/cache/download"
	check.Output(t, "", "env", "-C", dir, "GIT_CONFIG_GLOBAL="+dir+"/gitconfig", "GOMODCACHE="+dir+"/modules", "GOBIN="+dir+"/bin", "GOPRIVATE="+module,
		"GOPROXY=file://"+downloads, "GOSUMDB=off", "GOFLAGS=-modcacherw -trimpath -gcflags=all=-dwarf=false",
		"CGO_ENABLED=0", "go", "install", module+"/cmd/klamm@latest")
	klamm := outside(t, dir+"/bin/klamm")
	klamm.expectVersion(`^v0\.7\.1$`)
	operate(klamm)
}
