//go:build integration

package install

import (
	"slices"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/consolelogin"
	"github.com/klamm/klamm/integration/internal/enginetest"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// systemdRoot creates the root directory of a system with no services. It lacks /usr.
const systemdRoot = `
chmod 755 .
mkdir -p usr root etc/systemd/system var/lib/dpkg/info var/lib/dpkg/updates var/log var/tmp
for dir in bin sbin lib lib64; do ln -s usr/$dir $dir; done
echo root:x:0:0::/root:/bin/sh >etc/passwd
echo root:x:0: >etc/group
systemd-id128 new >etc/machine-id
dpkg-query --status passwd >var/lib/dpkg/status
touch var/lib/dpkg/info/passwd.list
cd etc/systemd/system
printf '[Unit]\nWants=systemd-journald.service\n' >test.target
for unit in /usr/lib/systemd/system/sysinit.target.wants/*; do
  [ "${unit##*/}" = systemd-journald.service ] || ln -s /dev/null "${unit##*/}"
done
`

// systemdMachine is a container without a network, in which systemd runs on a private copy of this machine's /usr.
type systemdMachine struct {
	*enginetest.Engine
	t *testing.T
}

// bootSystemd starts a machine whose working directory has the files of a directory.
func bootSystemd(t *testing.T, files string) systemdMachine {
	harness.Need(t, "systemd-analyze", "apt-get install systemd")
	root := t.TempDir()
	m := systemdMachine{enginetest.Start(t), t}
	check.Output(t, "", "env", "-C", root, "sh", "-ec", systemdRoot)
	// systemd needs SYS_ADMIN for the units' mount namespaces, and the test SYS_PTRACE to look into them.
	m.Podman("run", "--detach", "--tty", "--name=machine", "--systemd=always", "--cap-add=SYS_ADMIN,SYS_PTRACE", "--network=none",
		"--add-host=broker1:127.0.0.1", "--add-host=console.example.com:127.0.0.1",
		"--volume=/usr:/usr:O", "--volume="+files+":/root", "--workdir=/root",
		"--rootfs", root, "/usr/lib/systemd/systemd", "--unit=test.target")
	m.run("timeout 60 sh -c 'until systemctl is-active test.target; do sleep 0.2; done'")
	return m
}

// consoleSteps defines what the scripts use. The operator's edit enables the example in the options file.
const consoleSteps = `
trap '[ $? = 0 ] || journalctl --no-pager -n 30 >&2' EXIT
options=/etc/klamm-console/options
sudo() { if [ "$1" = -u ]; then setpriv --reuid "$2" --regid "$2" --clear-groups "${@:3}"; else "$@"; fi; }
sudoedit() { sed -i 's/^#CONSOLE_OPTIONS/CONSOLE_OPTIONS/' "$1"; }
property() { systemctl show --value -p "$1" "${2:-klamm-console}"; }
is_off() { test "$(property ActiveState) $(property UnitFileState)" = 'inactive disabled'; }
`

func (m systemdMachine) run(script string) {
	m.t.Helper()
	m.Podman("exec", "machine", "bash", "-exc", consoleSteps+script)
}

func (m systemdMachine) console(url string) consolelogin.Site {
	enter := m.Words("sh", "-c", `exec podman --url "$DOCKER_HOST" exec machine "$@"`, "sh")
	return consolelogin.Site{URL: url, Enter: enter, Flags: []string{"--cacert", "ca.pem"}}
}

const installConsole = `
dpkg --install klamm.deb; is_off
dpkg --install klamm.deb; is_off
systemctl preset klamm-console; is_off
systemd-analyze security --offline=true --threshold=20 /usr/lib/systemd/system/klamm-console.service >/dev/null
systemctl start klamm-console
`

const startNodeAfterConsole = `
setpriv --reuid klamm --regid klamm --clear-groups klamm storage format -c /etc/klamm/server.properties -t "$(klamm storage random-uuid)"
systemctl start klamm
klamm probe --wait 2m localhost:9404
klamm topic create invoices
echo secret | klamm user set alice
test "$(property NRestarts)" = 0
`

const secureNode = `
systemctl stop klamm-console
install -m 640 -g klamm node.pem /etc/klamm
sed -i /^listeners=/d /etc/klamm/server.properties
cat >>/etc/klamm/server.properties <<END
listeners=SASL_SSL://broker1:9092,PLAINTEXT://localhost:9091,CONTROLLER://localhost:9093
listener.security.protocol.map=SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=SCRAM-SHA-512
ssl.keystore.type=PEM
ssl.keystore.location=/etc/klamm/node.pem
END
systemctl restart klamm
klamm probe --wait 2m localhost:9404
`

const inspectAndUpgradeConsole = `
console=$(property MainPID) node=$(property MainPID klamm)
test "$(stat -c %U /proc/$console)" = klamm-console
test -e /proc/$console/root$options
test ! -e /proc/$console/root/etc/klamm/node.pem
test ! -e /proc/$console/root/var/lib/klamm/data
dpkg --install klamm.deb
test "$(property MainPID)" != $console
test "$(property MainPID klamm)" = $node
test "$(property UnitFileState)" = enabled
`

const removeConsole = `
console=$(property MainPID)
cp $options edited
dpkg --remove klamm
test ! -e /proc/$console
dpkg --install klamm.deb; is_off
cmp $options edited

echo 'CONSOLE_OPTIONS="--listen :8080"' >$options
systemctl start klamm-console || true
timeout 60 sh -c 'until systemctl is-failed klamm-console; do sleep 0.2; done'
test "$(property ExecMainStatus) $(property NRestarts)" = '2 0'

dpkg --purge klamm
test ! -e $options
`

func TestDebRunsTheConsoleUnderSystemd(t *testing.T) {
	harness.Soak(t)
	files, ca := t.TempDir(), certstest.NewCA(t, "ca")
	node, console := ca.Issue(t, "node", certstest.Hosts("broker1")), ca.Issue(t, "console", certstest.Hosts("console.example.com"))
	check.WriteFile(t, files+"/klamm.deb", check.ReadFile(t, artifact(".deb")))
	check.WriteFile(t, files+"/ca.pem", certstest.TrustStore(t, certstest.PEM, ca))
	check.WriteFile(t, files+"/node.pem", slices.Concat(node.KeyPEM(t), node.ChainPEM()))
	check.WriteFile(t, files+"/console.crt", console.ChainPEM())
	check.WriteFile(t, files+"/console.key", console.KeyPEM(t))
	m := bootSystemd(t, files)

	m.run(installConsole)
	local := m.console("http://localhost:8080")
	local.Await(t, "/readyz", "200 OK", "--include")
	m.run(startNodeAfterConsole)
	local.Await(t, "/topics", "invoices")

	m.run(secureNode)
	m.run(check.Blocks(check.Section(t, checkout+"/docs/operate/console.md", "As a service"), "sh")[1])
	shared := m.console("https://console.example.com:8443")
	check.Contains(t, shared.LogIn(t, "alice", "secret"), "invoices")
	m.run(inspectAndUpgradeConsole)
	check.Contains(t, shared.LogIn(t, "alice", "secret"), "invoices")
	m.run(removeConsole)
}
