//go:build integration

package install

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// site is a workstation with the machines that the operator's pages describe. testdata/machines has
// the machines, and their ssh, scp, sudo, systemctl and journalctl.
type site struct {
	*terminal
	// examples replaces the values that a page tells its reader to choose.
	examples *strings.Replacer
}

var firstMachines = []string{"node1", "node2", "node3"}

const serverProperties = "/etc/klamm/server.properties"

func newSite(t *testing.T) *site {
	harness.Soak(t)
	harness.PrivateLoopback(t)
	harness.Need(t, "openssl", "apt-get install openssl")
	t.Parallel()
	// Every process of the site ends with its shell.
	s := &site{openTerminal(t, "unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child"), strings.NewReplacer()}
	machines, err := filepath.Abs("testdata/machines")
	check.NoError(t, err)
	s.run(fmt.Sprintf("PATH=%[1]s:$PATH; . %[1]s/site.bash; mkdir dist; cp %q dist/klamm_linux_amd64.deb; export KLAMM_PASSWORD=%s", machines, artifact(".deb"), answer))
	t.Cleanup(func() {
		if t.Failed() {
			s.try("tail -n 8 /run/site/*/journal")
		}
	})
	return s
}

// on returns the command that runs a script on a machine.
func on(machine, script string) string {
	return fmt.Sprintf(`ssh %s '%s'`, machine, strings.ReplaceAll(script, "'", `'\''`))
}

// follow does a step where its first line says.
func (s *site) follow(st step) (output string) {
	s.t.Helper()
	st.script = s.examples.Replace(st.script)
	st.output = strings.Split(s.examples.Replace(strings.Join(st.output, "\n")), "\n")
	firstLine, _, _ := strings.Cut(st.script, "\n")
	place, isRemote := strings.CutPrefix(firstLine, "# On ")
	if !isRemote {
		return s.terminal.follow(st)
	}
	machines := []string{place}
	if place == "each machine" {
		machines = firstMachines
	}
	for _, machine := range machines {
		output += s.run(on(machine, st.script))
	}
	return output
}

// followSection does the steps under a heading. Settings go into the files of the machines.
func (s *site) followSection(page, heading string, machines ...string) (output string) {
	s.t.Helper()
	for _, st := range stepsOf(s.t, page, heading) {
		if st.properties != "" {
			s.configure(st.properties, machines...)
			continue
		}
		output += s.follow(st)
	}
	return output
}

// configure changes the lines of the machines' files that a block has, and adds the others. A
// finished file replaces all lines.
func (s *site) configure(block string, machines ...string) {
	s.t.Helper()
	if len(machines) == 0 {
		s.t.Fatalf("no machine gets these settings:\n%s", block)
	}
	for _, machine := range machines {
		own := strings.NewReplacer("node.id=1", "node.id="+strings.TrimPrefix(machine, "node"), "//node1:", "//"+machine+":").Replace(s.examples.Replace(block))
		if !strings.Contains(own, "\nlog.dirs=") {
			kept := s.run(on(machine, "cat "+serverProperties))
			for _, key := range regexp.MustCompile(`(?m)^[\w.]+=`).FindAllString(own, -1) {
				kept = regexp.MustCompile(`(?m)^`+regexp.QuoteMeta(key)+`.*\n`).ReplaceAllString(kept, "")
			}
			own = kept + own
		}
		s.run(on(machine, "cat >"+serverProperties+" <<END\n"+own+"END"))
	}
}

func (s *site) deploy() {
	s.t.Helper()
	s.run("new_machine node1; new_machine node2; new_machine node3")
	s.followSection("operate/deploy.md", "Install")
	s.followSection("operate/deploy.md", "Configure", firstMachines...)
}

func (s *site) start() {
	s.t.Helper()
	if output := s.followSection("operate/deploy.md", "Start"); strings.Contains(output, "warning") {
		s.t.Errorf("a new cluster has a warning:\n%s", output)
	}
}

// newMachine installs the package on an empty machine. An earlier one of that name is lost.
func (s *site) newMachine(machine string) {
	s.t.Helper()
	s.run(fmt.Sprintf("new_machine %[1]s; scp dist/klamm_linux_amd64.deb %[1]s:; ssh %[1]s dpkg --install klamm_linux_amd64.deb", machine))
}

// install is newMachine with the file of node1, under the machine's own ID and name.
func (s *site) install(machine string) {
	s.t.Helper()
	s.newMachine(machine)
	s.run(strings.ReplaceAll(stepsOf(s.t, "operate/nodes.md", "Copy a node's file")[0].script, "node4", machine))
	s.configure(s.run(on(machine, "cat "+serverProperties)), machine)
}

func (s *site) giveCertificate(machine string) {
	s.t.Helper()
	s.run(strings.Replace(stepsOf(s.t, "operate/security.md", "Give the nodes certificates")[0].script, "node1 node2 node3", machine, 1))
}

func (s *site) rollingRestart() {
	s.t.Helper()
	output := s.followSection("operate/nodes.md", "Rolling restart")
	check.Equal(s.t, "healthy restarts", len(regexp.MustCompile(`healthy +true`).FindAllString(output, -1)), 3)
}

func (s *site) expectFirstRecord(topic string) {
	s.t.Helper()
	check.Equal(s.t, "the records of "+topic, s.run("klamm topic consume --exit-at-end "+topic), "first\n")
}

// startBucket runs MinIO on the workstation, and returns the setting that names it.
func (s *site) startBucket(examples ...string) string {
	harness.Need(s.t, "minio", "scripts/programs minio")
	s.run(`mkdir -p /run/site/minio/kafka
MINIO_UPDATE=off MINIO_BROWSER=off MINIO_SITE_REGION=eu-west-1 MINIO_ROOT_USER=operator MINIO_ROOT_PASSWORD=operator-secret HOME=/run/site/minio \
  minio server --address workstation:9000 /run/site/minio >/run/site/minio.log 2>&1 &`)
	s.await("cat /run/site/minio.log", "API:")
	s.examples = strings.NewReplacer(append(examples, "BUCKET/PREFIX", "kafka/production", "=KEY", "=operator", "=SECRET", "=operator-secret")...)
	return "klamm.remote.s3.endpoint=http://workstation:9000\n"
}

func TestManualSecuresBacksUpAndRepairsThreeMachines(t *testing.T) {
	const backup, security, runbook = "operate/backup.md", "operate/security.md", "operate/runbook.md"
	s := newSite(t)
	s.deploy()
	s.start()
	for _, heading := range []string{"Create a CA", "Give the nodes certificates", "Create the administrator", "Turn security on"} {
		s.followSection(security, heading, firstMachines...)
	}
	if _, ok := s.try("klamm topic list -b node1:9092 --timeout 2s"); ok {
		t.Error("a client without TLS and a login was served")
	}
	s.followSection("operate/access.md", "")

	// No recovery point is two hours old.
	s.configure(s.startBucket("--at 2h", "--at 0s", "2h ago", "0s ago"), firstMachines...)
	bucket := stepsOf(t, backup, "Give the brokers a bucket")
	s.configure(bucket[0].properties, firstMachines...)
	s.followSection(backup, "Keep a month", firstMachines...)
	s.rollingRestart()
	s.follow(bucket[1])
	s.followSection(backup, "Turn it on")
	s.followSection(backup, "Keep a copy of a broker's file")
	s.followSection(backup, "Restore")
	s.expectFirstRecord("orders-before")
	check.Contains(t, s.followSection(backup, "Protect and rehearse it"), " 0 broken")
	s.followSection("operate/tiered-storage.md", "")

	s.run("klamm topic delete orders --yes")
	s.followSection(runbook, "A deleted topic")
	s.expectFirstRecord("orders")

	s.install("node3")
	s.await("klamm cluster health", "see: klamm manual docs/operate/runbook.md#a-dead-node")
	s.giveCertificate("node3")
	s.followSection(runbook, "A dead node")
	s.run("ssh node1 systemctl stop klamm; klamm topic create needs-node3 -r 2; ssh node1 systemctl start klamm; klamm cluster health --wait 2m")

	s.followSection(security, "Create a CA") // it must keep the one that exists
	s.followSection(security, "Give the nodes certificates")
	s.await("ssh node3 journalctl -u klamm", "reloaded the TLS stores")
	check.Contains(t, s.followSection("operate/credentials.md", "Certificates"), "expires")

	s.followSection(runbook, "A lost metadata log")
	s.followSection("operate/upgrading.md", "The procedure")
	s.expectFirstRecord("orders")

	s.run(`STORE=$(klamm backup status | awk '/^store ID/ { print $3 }')`)
	for _, machine := range firstMachines {
		s.newMachine(machine)
		s.configure(string(check.ReadFile(t, filepath.Join(s.dir, "server.properties"))), machine)
	}
	s.followSection(security, "Give the nodes certificates")
	for _, machine := range firstMachines {
		s.run(on(machine, `sudo -u klamm klamm storage format -t ANewClusterHasANewID0w -c `+serverProperties+` --add-scram 'SCRAM-SHA-512=[name=admin,password=`+answer+`]'; systemctl start klamm`))
	}
	s.run("klamm cluster health --wait 2m")
	s.followSection(runbook, "A lost cluster")
	s.run("klamm topic consume orders --exit-at-end -b node1:9092 --tls-ca ca.pem --username alice", "first")
}

func TestManualGrowsShrinksAndRecoversThreeMachines(t *testing.T) {
	const nodes, runbook = "operate/nodes.md", "operate/runbook.md"
	s := newSite(t)
	s.deploy()
	s.start()
	s.install("node4")
	s.followSection(nodes, "Add a broker", "node4")
	s.run("klamm cluster health --wait 2m", "running brokers 1,2,3,4 active", "voters 1,2,3 topics")
	s.install("node5")
	s.followSection(nodes, "Add a voter", "node5")
	s.await("klamm cluster health", "see: klamm manual docs/operate/nodes.md#add-a-voter")
	s.followSection(nodes, "Remove a node")
	s.examples = strings.NewReplacer("decommission 5", "decommission 4", "node5", "node4")
	s.followSection(nodes, "Remove a node")
	if health := s.run("klamm cluster health --wait 2m", "running brokers 1,2,3 active", "voters 1,2,3 topics"); strings.Contains(health, "no vote") {
		t.Errorf("health takes a removed node for a controller:\n%s", health)
	}

	s.install("node2")
	s.install("node3")
	s.await("klamm cluster health --timeout 10s", "see: klamm manual docs/operate/runbook.md#a-lost-quorum")
	check.Contains(t, s.followSection(runbook, "A lost quorum"), "Nothing was changed", "is the only voter of a new quorum now")
	replace := stepsOf(t, runbook, "A dead node")[1]
	s.follow(replace)
	s.examples = strings.NewReplacer("node3", "node2")
	s.follow(replace)
	s.await("klamm partition recover --all --yes; klamm topic consume orders --exit-at-end --timeout 5s", "first")
	s.await("klamm partition acknowledge --all --yes; klamm cluster health | tr -s ' '", "healthy true\nrunning brokers 1,2,3\n")
	s.await("klamm cluster health | tr -s ' '", "voters 1,2,3\n")
}

func TestManualSecuresThreeMachinesWithoutDowntime(t *testing.T) {
	const security = "operate/security.md"
	s := newSite(t)
	s.deploy()
	s.start()
	s.followSection(security, "Create a CA")
	s.followSection(security, "Give the nodes certificates")
	s.followSection(security, "Create the administrator")
	finished := stepsOf(t, security, "Turn security on")[0].properties
	linesOf := func(prefixes string) string {
		return strings.Join(regexp.MustCompile(`(?m)^(`+prefixes+`)\..*\n`).FindAllString(finished, -1), "")
	}
	s.configure(linesOf("ssl|sasl"), firstMachines...)
	for _, st := range stepsOf(t, security, "Secure a cluster without downtime") {
		if st.properties == "" {
			s.await("klamm cluster quorum status | grep -c QUORUM://", "3")
			s.follow(st)
			continue
		}
		s.configure(st.properties, firstMachines...)
		s.rollingRestart()
	}
	s.configure(linesOf("authorizer|super"), firstMachines...)
	s.rollingRestart()
	s.expectFirstRecord("orders")
	s.run("klamm acl explain User:alice read topic:orders || true", "DENIED")

	// A lost password of the administrator is replaced with a node's certificate.
	s.run(on("node1", "cat >node.properties <<END\nsecurity.protocol=SSL\n"+linesOf(`ssl\.keystore|ssl\.truststore`)+"END\n"+
		"echo other | klamm user set admin -b node1:9091 --command-config node.properties"))
	s.await("KLAMM_PASSWORD=other klamm topic list -b node2:9094 --username admin --tls-ca ca.pem", "orders")
}

func TestManualInstallsOneNodeFromTheDeb(t *testing.T) {
	s := newSite(t)
	s.run("new_machine node1; ssh node1 mkdir dist; scp dist/klamm_linux_amd64.deb node1:dist")
	s.run(on("node1", "make() { :; }\n"+stepsOf(t, "start/install.md", "Debian and Ubuntu")[0].script), "healthy true")
}

func TestStaticQuorumSwitchesToManagedVotes(t *testing.T) {
	s := newSite(t)
	s.examples = strings.NewReplacer("klamm.quorum.controllers", "controller.quorum.voters")
	s.deploy()
	s.start()
	s.examples = strings.NewReplacer()
	for _, machine := range firstMachines {
		s.run(on(machine, "sed -i s/controller.quorum.voters/klamm.quorum.controllers/ "+serverProperties))
	}
	s.rollingRestart()
	s.install("node3")
	s.followSection("operate/runbook.md", "A dead node")
	s.expectFirstRecord("orders")
}
