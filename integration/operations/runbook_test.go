//go:build integration

package operations

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

// TestRunbook causes the fault of each entry that has commands, and runs all of them.
func TestRunbook(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "combined nodes")
	t.Parallel()
	faults := map[string]func(*testing.T, *runbook){
		"A full disk": fullDisk, "A dead disk": deadDisk, "An offline partition": offlinePartition, "Lost records": lostRecords, "A stuck consumer": stuckConsumer,
	}
	// integration/install follows the entries that replace whole machines, integration/power a power loss,
	// and integration/failover a slow disk.
	onMachines := string(check.ReadFile(t, checkout.Path(t, "integration/install/manual_machines_test.go")))
	elsewhere := string(check.ReadFile(t, checkout.Path(t, "integration/power/runbook_test.go"))) +
		string(check.ReadFile(t, checkout.Path(t, "integration/failover/slow_disk_test.go")))
	for _, entry := range strings.Split(string(check.ReadFile(t, checkout.Path(t, "docs/operate/runbook.md"))), "\n## ")[1:] {
		title, text, _ := strings.Cut(entry, "\n")
		book, fault := &runbook{title: title, text: text, blocks: check.Blocks(text, "sh")}, faults[title]
		delete(faults, title)
		if len(book.blocks) > 0 {
			check.Contains(t, text, "**Symptom.**", "**Commands.**", "**Check.**")
		}
		if fault != nil {
			t.Run(title, func(t *testing.T) {
				fault(t, book)
				check.Equal(t, "blocks that were not run", len(book.blocks), 0)
			})
		} else if len(book.blocks) > 0 && !strings.Contains(onMachines, `followSection(runbook, "`+title+`")`) &&
			!strings.Contains(elsewhere, `"`+title+`"`) {
			t.Errorf("no test runs the commands of %q", title)
		}
	}
	check.Equal(t, "faults without an entry", len(faults), 0)
}

// runbook is an entry of the page, with the blocks that have yet to run.
type runbook struct {
	title, text string
	blocks      []string
}

// awaitSymptom waits until health prints the entry's first quotation, and points to the entry.
func (b *runbook) awaitSymptom(s shell, more ...string) {
	s.T.Helper()
	anchor := strings.ReplaceAll(strings.ToLower(b.title), " ", "-")
	s.await(1, "cluster health", append(more, strings.Split(b.text, `"`)[1], "see: klamm manual docs/operate/runbook.md#"+anchor+"\n")...)
}

// next runs the next block in a node's directory, and answers its questions with yes. Every command
// must succeed, and together they must print the parts. The test itself starts and stops the node.
func (b *runbook) next(s shell, n *harness.Node, parts ...string) {
	s.T.Helper()
	if len(b.blocks) == 0 {
		s.T.Fatal("the entry has no further block")
	}
	block := b.blocks[0]
	b.blocks = b.blocks[1:]
	cmd := exec.CommandContext(s.Within(), "bash", "-euc", `klamm() { timeout 2m "$KLAMM" "$@" <<<y; }; systemctl() { :; }`+"\n"+
		strings.NewReplacer("sudo -u klamm ", "", "sudo ", "", "/etc/klamm/server.properties", n.Config(), "q1Sh9yTnRaO3vXk0bWm2Zw", harness.ClusterID).Replace(block))
	cmd.Dir = filepath.Dir(n.Config())
	cmd.Env = slices.Concat(os.Environ(), s.env, []string{"KLAMM=" + harness.Binary(s.T)})
	out, err := cmd.CombinedOutput()
	s.T.Logf("\n%s%s", block, out)
	if err != nil || !(result{stdout: string(out)}).has(parts...) {
		s.T.Fatalf("the block ended with %v; want success and %q", err, parts)
	}
}

// startWithOrders starts three combined nodes with a dynamic quorum, and a topic on all of them.
func startWithOrders(t *testing.T, settings ...string) shell {
	t.Parallel()
	c := harness.ConfiguredCluster(t, harness.Klamm, 3, append(settings, "min.insync.replicas=2")...)
	var servers, voters []string
	for i, n := range c.Nodes {
		servers, voters = append(servers, n.Controller), append(voters, fmt.Sprintf("%d@%s:%s", i+1, n.Controller, protocol.NewUUID()))
	}
	for _, n := range c.Nodes {
		n.Configure("controller.quorum.voters=", "controller.quorum.bootstrap.servers="+strings.Join(servers, ","))
		n.Format("--initial-controllers", strings.Join(voters, ","))
	}
	c.Restart()
	s := newShell(harness.NewWorld(t, c))
	s.CreateOn("orders", []int32{3, 1, 2})
	s.typing(numbers(1, 100)).expect(0, "topic produce orders")
	s.expect(0, "cluster health --wait 2m")
	return s
}

// expectOrders checks that the topic of startWithOrders has all its records, and takes another.
func (s shell) expectOrders() {
	s.T.Helper()
	s.typing("101\n").expect(0, "topic produce orders")
	s.prints("topic consume orders -e", numbers(1, 101))
}

func fullDisk(t *testing.T, book *runbook) {
	t.Parallel()
	n := harness.New(t)
	n.MountVolume(256 << 20)
	n.Restart()
	s := newShell(n.World())
	s.expect(0, "topic create orders -c compression.type=uncompressed")
	s.typing(strings.Repeat(strings.Repeat("x", 100_000)+"\n", 500)).expect(0, "topic produce orders")
	n.Fill(12 << 20) // just below the reserve, where producers would have left it
	book.awaitSymptom(s)
	book.next(s, n, n.Data(), "orders", " MiB")
	book.next(s, n)
	book.next(s, n, "healthy true")
	s.typing("again\n").expect(0, "topic produce orders")
}

func deadDisk(t *testing.T, book *runbook) {
	s := startWithOrders(t, "log.dirs=$NODE/data,$NODE/data2", "replica.high.watermark.checkpoint.interval.ms=100")
	n := s.Node(3)
	disk := n.Data() + "2"
	s.expect(0, "disk move orders/0 --broker 3 --yes --to "+disk)
	nodelog.Fault(t)
	check.NoError(t, os.Rename(disk, filepath.Join(t.TempDir(), "dead")))
	book.awaitSymptom(s)
	book.next(s, n, disk+" offline")
	n.Stop()
	check.NoError(t, os.Mkdir(disk, 0o755))
	book.next(s, n)
	n.Restart()
	book.next(s, n, "healthy true", "orders-0: ")
	s.expectOrders()
}

// startOffline starts a cluster in which only a dead broker has the last record of a partition.
func startOffline(t *testing.T) (shell, *harness.Node) {
	t.Parallel()
	s := newShell(harness.NewWorld(t, harness.StartLed(t, 3, "min.insync.replicas=1")))
	s.CreateOn("orders", []int32{3, 2})
	s.typing("survives\n").expect(0, "topic produce orders")
	n := s.Node(2)
	n.Stop()
	s.typing("vanishes\n").expect(0, "topic produce orders")
	s.Node(3).Kill()
	s.await(1, "cluster health", "broker 3 is down")
	n.Restart()
	s.await(1, "cluster health", "offline partitions", "brokers [3]")
	return s, n
}

func offlinePartition(t *testing.T, book *runbook) {
	s, n := startOffline(t)
	book.awaitSymptom(s)
	book.next(s, n, "only on broker 3 will be lost")
	book.next(s, n)
	book.next(s, n, "survives\n", "\n0 2 ")
	s.typing("again\n").expect(0, "topic produce orders")
	s.prints("topic consume orders -e", "survives\nagain\n")
}

func lostRecords(t *testing.T, book *runbook) {
	s, n := startOffline(t)
	s.await(0, "partition recover orders/0 --yes")
	s.Node(3).Restart()
	book.awaitSymptom(s, "on broker 3, ")
	book.next(s, n, s.Node(3).Data())
	book.next(s, n)
	s.expect(0, "cluster health --wait 2m")
}

func TestBundleOfAClusterWithoutAQuorum(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "combined nodes")
	s := startWithOrders(t)
	for _, n := range s.Nodes[1:] {
		n.Kill()
	}
	s.await(1, "cluster health", "the metadata is stale")
	files := s.bundle(1, "--timeout 15s -c "+s.Node(1).Config())
	check.Contains(t, files["cluster/health.json"], "no_quorum")
	check.Contains(t, files["cluster/metadata.txt"], "orders")
}

func stuckConsumer(t *testing.T, book *runbook) {
	s := startNode(t)
	n := s.Node(1)
	s.expect(0, "topic create orders")
	s.typing(numbers(0, 39)).expect(0, "topic produce orders")
	txntest.New(s.World, "payments-1", txntest.V2).Init(10*time.Minute).Send("orders", 0, "40")
	s.typing("41\npoison\n43\n").expect(0, "topic produce orders")
	const application = "topic consume orders -g billing --read-committed"
	s.prints(application+" -n 40", numbers(0, 39))
	s.prints("topic consume orders --from 40 --read-committed -e", "")
	s.expect(0, "cluster health --wait 2m")
	book.next(s, n, "lag 4\n", "Ongoing payments-1", "orders 0 40 4\n")
	book.next(s, n, "aborted")
	s.prints(application+" -n 1", "41\n")
	book.next(s, n, "orders 0 42 43")
	check.Contains(t, string(check.ReadFile(t, filepath.Join(filepath.Dir(n.Config()), "skipped.json"))), "poison")
	s.prints(application+" -n 1", "43\n")
	book.next(s, n, "lag 1\n") // the abort marker
}
