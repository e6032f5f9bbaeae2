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
	operate(outside(t, dir+"/usr/bin/klamm"))
}

func TestOperateFromGoInstall(t *testing.T) {
	harness.Soak(t)
	const module = "github.com/klamm/klamm"
	dir := t.TempDir()
	check.Output(t, "", "git", "clone", "--quiet", "--bare", "--no-tags", checkout, dir+"/klamm.git")
	check.Output(t, "", "git", "-C", dir+"/klamm.git", "tag", "v0.7.1")
	check.Output(t, "", "git", "config", "--file", dir+"/gitconfig", "url.file://"+dir+"/klamm.git.insteadOf", "https://"+module)
	// The dependencies come from this machine's module cache. -trimpath lets the build cache apply.
	downloads := strings.TrimSpace(check.Output(t, "", "go", "env", "GOMODCACHE")) + "/cache/download"
	check.Output(t, "", "env", "-C", dir, "GIT_CONFIG_GLOBAL="+dir+"/gitconfig", "GOMODCACHE="+dir+"/modules", "GOBIN="+dir+"/bin", "GOPRIVATE="+module,
		"GOPROXY=file://"+downloads, "GOSUMDB=off", "GOFLAGS=-modcacherw -trimpath", "CGO_ENABLED=0", "go", "install", module+"/cmd/klamm@latest")
	klamm := outside(t, dir+"/bin/klamm")
	klamm.expectVersion(`^v0\.7\.1$`)
	operate(klamm)
}

// installDeb installs the package over private copies of the system's directories, runs the
// unit's command as the unit's user, and purges the package.
const installDeb = `
for dir in etc usr var; do
  mkdir -p "$WORK/$dir/upper" "$WORK/$dir/work"
  mount -t overlay overlay -o "lowerdir=/$dir,upperdir=$WORK/$dir/upper,workdir=$WORK/$dir/work" /$dir
done
mount -t tmpfs tmpfs /run # hides this machine's systemd
dpkg --install "$DEB"
unit=/usr/lib/systemd/system/klamm.service
systemd-analyze verify $unit
systemd-analyze security --offline=true --threshold=20 $unit >/dev/null
as="setpriv --reuid $(sed -n 's/^User=//p' $unit) --regid $(sed -n 's/^Group=//p' $unit) --clear-groups --pdeathsig KILL"
cd /var/lib/klamm
$as klamm storage format -c /etc/klamm/server.properties -t "$(klamm storage random-uuid)"
$as $(sed -n 's/^ExecStart=//p' $unit) &
klamm probe --wait 2m localhost:9404
klamm topic create t -b localhost:9092
kill $! && wait $!

echo '# edited' >>/etc/klamm/server.properties
dpkg --install "$DEB"
grep edited /etc/klamm/server.properties
stat -c 'config: %U %G %a' /etc/klamm/server.properties
dpkg --purge klamm
test ! -e /usr/bin/klamm -a ! -e /etc/klamm
stat -c 'data: %U' /var/lib/klamm/data/t-0
`

func TestDebInstallsAndKeepsItsData(t *testing.T) {
	harness.Soak(t)
	harness.PrivateLoopback(t)
	harness.Need(t, "systemd-analyze", "apt-get install systemd")
	out := check.Output(t, "", "env", "WORK="+t.TempDir(), "DEB="+artifact(".deb"), "unshare", "--mount", "sh", "-exc", `mount -t tmpfs tmpfs "$WORK"`+installDeb)
	check.Contains(t, out, "config: root klamm 640", "data: klamm")
}
