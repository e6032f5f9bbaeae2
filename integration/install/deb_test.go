//go:build integration

package install

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// releasedDeb is the package of an earlier release. Its server.properties is a conffile, and has a static quorum.
type releasedDeb struct {
	commit       string
	distVariable string // names the output of make dist in its source
}

var (
	firstDeb  = releasedDeb{"5fcbb13", "KLAMM_DIST_5FCBB13"}
	secondDeb = releasedDeb{"cd980a53", "KLAMM_DIST_CD980A53"}
)

func (r releasedDeb) makeDist() error {
	source, err := exec.Command(checkout+"/scripts/released", r.commit).Output()
	if err != nil {
		return fmt.Errorf("build release %s: %w", r.commit, err)
	}
	return harness.MakeDist(r.distVariable, strings.TrimSpace(string(source)), "FORMATS=deb", "VERSION="+r.commit)
}

// debSystem mounts private copies of the system's directories, and defines the steps of the scripts below.
// They run the unit's command as the unit's user.
const debSystem = `
mount -t tmpfs tmpfs "$WORK"
for dir in etc usr var; do
  mkdir -p "$WORK/$dir/upper" "$WORK/$dir/work"
  mount -t overlay overlay -o "lowerdir=/$dir,upperdir=$WORK/$dir/upper,workdir=$WORK/$dir/work" /$dir
done
mount -t tmpfs tmpfs /run # hides this machine's systemd
# Without this machine's options and without input, dpkg fails if it has a question.
rm -rf /etc/dpkg/dpkg.cfg /etc/dpkg/dpkg.cfg.d
exec </dev/null
export HOME="$WORK"
unit=/usr/lib/systemd/system/klamm.service
config=/etc/klamm/server.properties
data=/var/lib/klamm/data

setting() { sed -n "s/^$1=//p" $unit; }
as_user() { exec setpriv --reuid "$(setting User)" --regid "$(setting Group)" --clear-groups --pdeathsig KILL env -C /var/lib/klamm "$@"; }
format() { (as_user klamm storage format -c $config -t "$(klamm storage random-uuid)"); }
start() {
  as_user $(setting ExecStart) &
  klamm probe --wait 2m localhost:9404
}
stop() { kill $!; wait $!; }
produce() {
  klamm topic create t -b localhost:9092
  seq 100 | klamm topic produce t -b localhost:9092
}
has_records() { test "$(klamm topic consume t --from start --exit-at-end -b localhost:9092)" = "$(seq 100)"; }
kraft_version() { klamm cluster feature list -b localhost:9092 | awk '$1 == "kraft.version" { print $2 }'; }
is_static() { test "$(kraft_version)" = 0; }
becomes_dynamic() {
  for _ in $(seq 1200); do
    [ ! -e $data/__cluster_metadata-0/klamm.voted ] || break
    sleep 0.1
  done
  test "$(kraft_version)" = 1
}
remember_config() { cp -p $config "$WORK/config"; }
config_is_unchanged() {
  cmp $config "$WORK/config"
  test "$(stat -c '%U %G %a' $config)" = 'root klamm 640'
  test "$(ls /etc/klamm)" = server.properties
}
purge() {
  dpkg --purge klamm
  test ! -e /usr/bin/klamm -a ! -e /etc/klamm
}
`

// runOnDebSystem runs a script, in which $DEB is the current package.
func runOnDebSystem(t *testing.T, script string, env ...string) string {
	t.Helper()
	harness.Soak(t)
	harness.PrivateLoopback(t)
	harness.Need(t, "dpkg", "apt-get install dpkg")
	command := append([]string{"env", "WORK=" + t.TempDir(), "DEB=" + artifact(".deb")}, env...)
	return check.Output(t, "", append(command, "unshare", "--mount", "sh", "-exc", debSystem+script)...)
}

const installDeb = `
dpkg --install "$DEB"
systemd-analyze verify $unit
systemd-analyze security --offline=true --threshold=20 $unit >/dev/null
cp /usr/share/klamm/server.properties "$WORK/config"
config_is_unchanged
(as_user klamm config check $config)
format; start; produce; becomes_dynamic; stop

echo '# edited' >>$config
remember_config
dpkg --install "$DEB"
config_is_unchanged
dpkg --remove klamm
dpkg --install "$DEB"
config_is_unchanged

purge
test "$(stat -c %U $data/t-0)" = klamm
dpkg --install "$DEB"
cmp $config /usr/share/klamm/server.properties
start; has_records; stop

# A node that is stopped just before it writes klamm.voted gets the other key, and must start with it.
purge
rm $data/__cluster_metadata-0/klamm.voted
dpkg --install "$DEB"
start; has_records; test "$(kraft_version)" = 1; stop
`

func TestDebInstallsAndKeepsItsData(t *testing.T) {
	harness.Soak(t)
	harness.Need(t, "systemd-analyze", "apt-get install systemd")
	runOnDebSystem(t, installDeb)
}

const loseData = `
stays_down() {
  status=0
  (as_user timeout 60 $(setting ExecStart)) >"$WORK/log" 2>&1 || status=$?
  cat "$WORK/log"
  test $status != 0 -a $status != 124
}
dpkg --install "$DEB"
format; start; produce; becomes_dynamic; stop
mv $data "$WORK/data"
stays_down
install -d -o klamm -g klamm $data
stays_down
cp -a "$WORK/data/." $data
rm -r $data/__cluster_metadata-0
stays_down
rm -r $data
mv "$WORK/data" $data
start; has_records; stop
`

// The data directory is missing, is empty, or has lost its metadata log.
func TestDebNodeStaysDownWithoutItsData(t *testing.T) {
	check.Contains(t, runOnDebSystem(t, loseData), "is not formatted", "--config /etc/klamm/server.properties\n", "has no metadata log")
}

const upgradeDeb = `
dpkg --install "$OLD"
format; start; produce
[ -z "$EDIT" ] || echo "$EDIT" >>$config
remember_config
dpkg $FLAGS --install "$DEB"
config_is_unchanged
stop; start; has_records; is_static; stop

dpkg $FLAGS --install "$DEB"
config_is_unchanged
dpkg $FLAGS --install "$OLD"
config_is_unchanged
dpkg --remove klamm
dpkg $FLAGS --install "$DEB"
config_is_unchanged

purge
dpkg --install "$DEB"
grep -x controller.quorum.voters=1@localhost:9093 $config
start; has_records; is_static; stop
`

// The script also goes back to the release, removes it and installs the current package, and ends with a new
// installation over the data that a purge has left.
func TestDebUpgradeKeepsAStaticQuorum(t *testing.T) {
	harness.Soak(t)
	for _, old := range []releasedDeb{firstDeb, secondDeb} {
		for _, c := range []struct{ name, edit, flags string }{
			{"unedited", "", ""},
			{"edited", "num.io.threads=4", ""},
			{"edited with confnew", "num.io.threads=4", "--force-confnew"},
			{"unattended", "", "--force-confdef --force-confold"},
		} {
			t.Run(old.commit+"/"+c.name, func(t *testing.T) {
				runOnDebSystem(t, upgradeDeb, "OLD="+harness.Artifact(old.distVariable, ".deb"), "EDIT="+c.edit, "FLAGS="+c.flags)
			})
		}
	}
}

const ownConfig = `
dpkg --install "$OLD"
rm $config
dpkg --install "$DEB"
test ! -e $config
purge

mkdir /etc/klamm
echo '# provisioned' >$config
dpkg --install "$DEB"
test "$(cat $config)" = '# provisioned'
`

func TestDebNeitherRestoresADeletedConfigNorReplacesAProvisionedOne(t *testing.T) {
	out := runOnDebSystem(t, ownConfig, "OLD="+harness.Artifact(secondDeb.distVariable, ".deb"))
	check.Contains(t, out, "/etc/klamm/server.properties is missing")
}
