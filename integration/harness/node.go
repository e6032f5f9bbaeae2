//go:build integration

package harness

import (
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
	"github.com/klamm/klamm/integration/internal/freeport"
	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/integration/internal/watchdog"
)

// startTimeout bounds a start. klamm needs far less than a second and Kafka a few, but several
// Kafka nodes on a busy machine can need a minute.
const startTimeout = 3 * time.Minute

// stopTimeout bounds the time from a signal to the exit. A broker first hands over its leaderships,
// which is slow on a busy machine.
const stopTimeout = 2 * time.Minute

// ClusterID is the cluster ID with which all nodes are formatted.
const ClusterID = "aGFybmVzcy1vZi1jbGllbnRz"

// Node is a broker, a controller or a combined node, and its directory, which outlives its
// processes. One goroutine at a time may call its methods.
type Node struct {
	// Address and Controller are the addresses of the broker's and the controller's listeners. Each
	// is empty if the node lacks that role.
	Address, Controller string
	// Kind is the node's implementation. If it is empty, KLAMM_NODE decides.
	Kind Kind

	t       *testing.T
	id      int32
	dir     string   // holds server.properties, data and log
	binary  string   // of klamm; "" means the one under test
	options []string // of storage format
	storage []string // the command line of the storage tool
	command []string // the command line of the node
	cmd     *exec.Cmd
	done    chan struct{} // closed when the process has ended
	err     error         // of the process, once done
	shared  bool          // the process outlives t

	watched     *nodelog.Log // nil until the first process starts
	filesAtStop uint64       // their digest, from a shutdown until the next start; otherwise 0

	production *production // nil outside the production profile
	bound      string      // in that profile, the address of the listener behind Address or Controller
}

// Kind is the implementation that a node runs.
type Kind string

// The kinds of nodes.
const (
	Klamm Kind = "klamm"
	Kafka Kind = "kafka"
	// Kafka39 is the last release of Kafka 3.
	Kafka39 Kind = "kafka-3.9"
	// kafka21 needs ZooKeeper, with which package mirrortest starts it.
	kafka21 Kind = "kafka-2.1"
)

// kafkaMainClass is the Java class that runs a Kafka node.
const kafkaMainClass = "kafka.Kafka"

// Start formats and starts a combined node. The settings are additional lines of server.properties.
// The process ends with the test.
func Start(t *testing.T, settings ...string) *Node {
	t.Helper()
	n := New(t, settings...)
	n.Restart()
	return n
}

// New is like Start, but does not start the node.
func New(t *testing.T, settings ...string) *Node {
	t.Helper()
	n := Configured(t, "", settings...)
	n.Format()
	return n
}

// Configured is like New, but does not format the node's directory.
func Configured(t *testing.T, kind Kind, settings ...string) *Node {
	t.Helper()
	if kind == Klamm {
		NotInProduction(t, "combined nodes") // these tests format the node, or give it to Kafka
	}
	if p := productionFor(t, settings, kind); p != nil {
		return splitCluster(t, p, make([]Kind, 1), make([]Kind, 1), slices.Concat(singleReplicas, settings)).Nodes[0]
	}
	n := single(t, kind, t.TempDir(), settings)
	n.endWithTest(1)
	return n
}

// single configures a one-node cluster in a directory.
func single(t *testing.T, kind Kind, dir string, settings []string) *Node {
	t.Helper()
	ports := freeport.Several(t, 2)
	n := &Node{t: t, dir: dir, Kind: kind, Address: "localhost:" + ports[0], Controller: "localhost:" + ports[1]}
	n.configure(1, slices.Concat([]string{"controller.quorum.voters=1@" + n.Controller}, singleReplicas, settings))
	return n
}

// singleReplicas lets one broker hold the internal topics.
var singleReplicas = []string{
	"offsets.topic.replication.factor=1",
	"transaction.state.log.replication.factor=1",
	"transaction.state.log.min.isr=1",
	"share.coordinator.state.topic.replication.factor=1",
	"share.coordinator.state.topic.min.isr=1",
}

// StartDev starts a node in development mode, which formats its directory itself.
func StartDev(t *testing.T) *Node {
	t.Helper()
	NotInProduction(t, "development mode")
	n := &Node{t: t, id: 1, dir: t.TempDir(), Address: "localhost:" + FreePort(t)}
	n.command = []string{Binary(t), "server", "--dev", "--data", n.Data(), "--listen", n.Address}
	n.endWithTest(1)
	n.Restart()
	return n
}

// format configures the node and formats its directory.
func (n *Node) format(id int, settings []string) {
	n.t.Helper()
	n.configure(id, settings)
	n.endWithTest(id)
	if !n.isProductionController() {
		n.Format(n.options...)
	}
}

// configure writes the node's configuration, in which $NODE is its own directory.
func (n *Node) configure(id int, settings []string) {
	t := n.t
	t.Helper()
	n.id = int32(id)
	settings = withTier(t, n.Kind, filepath.Dir(n.dir), settings) // the nodes of a test share that directory
	var roles, listeners []string
	if n.Address != "" {
		roles, listeners = append(roles, "broker"), append(listeners, "PLAINTEXT://"+n.Address)
	}
	if n.Controller != "" {
		roles, listeners = append(roles, "controller"), append(listeners, "CONTROLLER://"+n.Controller)
	}
	has := func(key string) bool {
		return slices.ContainsFunc(settings, func(s string) bool { return strings.HasPrefix(s, key+"=") })
	}
	lines := []string{"process.roles=" + strings.Join(roles, ","), "node.id=" + strconv.Itoa(id)}
	if !has("listeners") {
		lines = append(lines, "listeners="+strings.Join(listeners, ","))
	}
	if !has("controller.listener.names") {
		lines = append(lines, "controller.listener.names=CONTROLLER")
	}
	lines = append(lines, n.ofOwnRole(settings)...)
	if !has("log.dirs") {
		lines = append(lines, "log.dirs="+n.Data())
	}
	if n.production != nil && slices.Contains(settings, WithMetrics) {
		lines = append(lines, metricsSettings...)
	}
	for i := range lines {
		lines[i] = strings.ReplaceAll(lines[i], "$NODE", n.dir)
	}
	check.WriteFile(t, n.Config(), strings.Join(withoutOverridden(lines), "\n")+"\n")
	n.Become(n.Kind)
}

// withoutOverridden drops each setting whose key a later line sets again, because a node warns of such a key.
func withoutOverridden(lines []string) (kept []string) {
	for i, line := range lines {
		key, _, isSetting := strings.Cut(line, "=")
		if !isSetting || !slices.ContainsFunc(lines[i+1:], func(later string) bool { return strings.HasPrefix(later, key+"=") }) {
			kept = append(kept, line)
		}
	}
	return kept
}

// defaultKind returns the implementation of the nodes for which a test selects none.
func defaultKind() Kind { return cmp.Or(Kind(os.Getenv("KLAMM_NODE")), Klamm) }

func (k Kind) orDefault() Kind { return cmp.Or(k, defaultKind()) }

// Become selects the implementation of a stopped node's next process.
func (n *Node) Become(kind Kind) {
	t := n.t
	t.Helper()
	n.Kind = kind
	switch kind = kind.orDefault(); kind {
	case Klamm:
		binary := cmp.Or(n.binary, Binary(t))
		n.storage = []string{binary, "storage"}
		n.command = []string{binary, "server", n.Config()}
	case Kafka, Kafka39, kafka21:
		java := []string{"env", "KAFKA_HEAP=" + cmp.Or(os.Getenv("KAFKA_HEAP"), "512M"), KafkaTools(t), "java" + strings.TrimPrefix(string(kind), string(Kafka))}
		n.storage = append(slices.Clip(java), "kafka.tools.StorageTool")
		n.command = append(slices.Clip(java), kafkaMainClass, n.Config())
	default:
		t.Fatalf("KLAMM_NODE=%s is not klamm, kafka or kafka-3.9", kind)
	}
}

// Use selects the klamm binary of the node's next process.
func (n *Node) Use(binary string) {
	n.t.Helper()
	if i := slices.Index(n.command, cmp.Or(n.binary, Binary(n.t))); i >= 0 {
		n.command[i] = binary // the words before it enter the node's host
	}
	if len(n.storage) > 0 && n.storage[0] == cmp.Or(n.binary, Binary(n.t)) {
		n.storage[0] = binary
	}
	n.binary = binary
}

// Wrap runs the node's next processes under a command that executes its arguments,
// such as prlimit.
func (n *Node) Wrap(command ...string) { n.command = slices.Concat(command, n.command) }

// World returns the single node with a client.
func (n *Node) World(opts ...kgo.Opt) *World {
	n.t.Helper()
	return NewWorld(n.t, &Cluster{Nodes: []*Node{n}}, opts...)
}

// endWithTest kills the process when the test ends, and prints the end of its log if the test has
// failed.
func (n *Node) endWithTest(id int) {
	n.t.Cleanup(func() {
		n.Kill()
		if n.t.Failed() {
			n.t.Logf("the end of the log of node %d:\n%s", id, n.logTail())
		}
	})
}

// Format runs storage format on the node's directory, with more options, and returns its output.
func (n *Node) Format(options ...string) string {
	n.t.Helper()
	out, err := n.TryFormat(options...)
	if err != nil {
		n.t.Fatalf("format: %v\n%s", err, out)
	}
	return out
}

// TryFormat is like Format, but returns a failure.
func (n *Node) TryFormat(options ...string) (string, error) {
	if n.isProductionBroker() {
		n.production.formatControllers(options)
	}
	args := slices.Concat(n.storage, []string{"format", "-t", ClusterID, "-c", n.Config()}, options, n.profileOptions())
	out, err := check.Command(n.t, args[0], args[1:]...).CombinedOutput()
	return string(out), err
}

// profileOptions are the options of storage format that the production profile needs.
func (n *Node) profileOptions() []string {
	if !n.isProductionController() {
		return nil
	}
	return n.production.formatOptions()
}

// Binary returns the path of the klamm binary under test.
func Binary(t *testing.T) string {
	t.Helper()
	path, err := filepath.Abs(cmp.Or(os.Getenv("KLAMM"), checkout.Path(t, "bin", "klamm")))
	check.NoError(t, err)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("no binary (make build): %v", err)
	}
	return path
}

// Restart starts the node's process and waits until its port accepts connections, which means that
// the node serves.
func (n *Node) Restart() {
	n.t.Helper()
	n.Launch()
	n.Await()
}

// Launch starts the process without waiting, because a node of a cluster cannot serve until others
// run.
func (n *Node) Launch() {
	n.t.Helper()
	if n.isProductionBroker() {
		n.production.prepare()
		if n.Kind == Kafka {
			n.production.admitKafka()
		}
	}
	log, err := os.OpenFile(n.logPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	check.NoError(n.t, err)
	defer log.Close()
	n.watchLog()
	cmd := exec.Command(n.command[0], n.command[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = n.dir, log, log
	check.NoError(n.t, cmd.Start())
	done := make(chan struct{})
	n.cmd, n.done = cmd, done
	if !n.shared {
		watchdog.OnExpiry(n.t, func() { _ = cmd.Process.Kill() })
	}
	go func() {
		n.err = cmd.Wait()
		close(done)
	}()
}

// Await waits until the node's port accepts connections.
func (n *Node) Await() {
	n.t.Helper()
	address := cmp.Or(n.bound, n.Address, n.Controller)
	if !check.Poll(n.t, startTimeout, 5*time.Millisecond, func() bool {
		select {
		case <-n.done:
			n.t.Fatalf("the node ended while it was started: %v\n%s", n.err, n.logTail())
		default:
		}
		return rawconn.Accepts(address)
	}) {
		n.t.Fatalf("%s takes no connections after %s\n%s", address, startTimeout, n.logTail())
	}
}

// runs reports whether the node has a running process.
func (n *Node) runs() bool {
	select {
	case <-n.done:
		return false
	default:
		return n.cmd != nil
	}
}

// Refuses starts the process, which must exit with an error, and returns what that process has
// logged.
func (n *Node) Refuses(why string) string {
	n.t.Helper()
	nodelog.Fault(n.t)
	before, err := os.ReadFile(n.logPath())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		n.t.Fatal(err)
	}
	n.Launch()
	select {
	case <-n.done:
	case <-time.After(startTimeout):
		n.Kill()
		n.t.Errorf("%s: the node was started", why)
		return ""
	}
	if n.err == nil {
		n.t.Errorf("%s: the node has ended as if all were well", why)
	}
	return n.Log()[len(before):]
}

// Kill ends the process with SIGKILL.
func (n *Node) Kill() {
	if n.cmd != nil {
		n.End(syscall.SIGKILL)
	}
}

// Signal sends a signal, such as SIGSTOP or SIGCONT. After SIGSTOP it waits until the process has
// stopped. On a busy machine that takes a while, during which the node could still handle the
// test's next request.
func (n *Node) Signal(s syscall.Signal) {
	n.t.Helper()
	n.declareSignal(s)
	check.NoError(n.t, n.cmd.Process.Signal(s))
	if s != syscall.SIGSTOP {
		return
	}
	if err := linux.AwaitStop(n.cmd.Process.Pid); err != nil {
		n.t.Fatalf("wait for the node to stand still: %v", err)
	}
}

// Stop sends SIGTERM, and fails the test unless the node shuts down cleanly.
func (n *Node) Stop() {
	n.t.Helper()
	n.End(syscall.SIGTERM)
	var exit *exec.ExitError
	if errors.As(n.err, &exit) && exit.ExitCode() == 128+int(syscall.SIGTERM) {
		return // how Java ends after its shutdown hooks
	}
	if n.err != nil {
		n.t.Errorf("a stop by SIGTERM ended with %v\n%s", n.err, n.logTail())
	}
}

// End sends a signal and waits for the end of the process.
func (n *Node) End(s syscall.Signal) {
	n.t.Helper()
	n.declareSignal(s)
	_ = n.cmd.Process.Signal(s) // fails only if it has exited
	select {
	case <-n.done:
	case <-time.After(stopTimeout):
		n.t.Errorf("%v has not ended the node after %s", s, stopTimeout)
		_ = n.cmd.Process.Kill()
		<-n.done
	}
	if s != syscall.SIGKILL {
		n.filesAtStop = n.digestFiles()
	}
}

// Data is the node's first log directory, or a file in it. A path that starts with a replica's
// directory is in the log directory that has it.
func (n *Node) Data(elem ...string) string {
	dirs := n.LogDirs()
	if len(elem) > 0 && len(dirs) > 1 {
		if _, err := os.Stat(filepath.Join(dirs[0], elem[0])); err != nil {
			if _, err := os.Stat(filepath.Join(dirs[1], elem[0])); err == nil {
				dirs = dirs[1:]
			}
		}
	}
	return filepath.Join(append(dirs[:1], elem...)...)
}

// LogDirs are the log directories that the harness has given the node.
func (n *Node) LogDirs() []string {
	dirs := []string{filepath.Join(n.dir, "data")}
	if n.isProductionBroker() {
		dirs = append(dirs, filepath.Join(n.dir, "data2"))
	}
	return dirs
}

// Log returns what the node's processes have logged.
func (n *Node) Log() string {
	n.t.Helper()
	text := check.ReadFile(n.t, n.logPath())
	return string(text)
}

func (n *Node) logPath() string { return filepath.Join(n.dir, "log") }

func (n *Node) logTail() string {
	text, err := os.ReadFile(n.logPath())
	if err != nil {
		return err.Error()
	}
	return string(text[max(0, len(text)-4000):])
}
