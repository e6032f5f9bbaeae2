//go:build integration

package harness

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/delaylink"
	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/protocol"
)

// Network gives each node of a cluster its own host, which is a network namespace, and connects the
// hosts with a bridge. The test is on the bridge too, and reaches every host even while they are
// cut off from each other.
type Network struct {
	t      *testing.T
	number int32           // of this network in the process
	hosts  map[int32]*host // by node ID
	delays delaylink.Relay
}

// networks counts the networks that this process has created.
var networks atomic.Int32

// host is a network namespace, the process that keeps it alive, and its firewall rules.
type host struct {
	keeper   *exec.Cmd
	rules    []string
	attached bool // the host has a device of Network.delays
}

// The ports of every host.
const (
	BrokerPort     = 9092
	ControllerPort = 9093
)

// insideEnv tells the test's process that it is in its own network namespace.
const insideEnv = "KLAMM_TEST_INSIDE"

// noNetwork is the reason why Networks are unavailable, or empty.
var noNetwork = "the tests' process was not started by WithNetwork"

// WithNetwork is the TestMain of a package that uses Networks. It executes the test binary again in
// a new network namespace. The namespace ends with the process, so nothing is left behind.
func WithNetwork(m *testing.M) {
	if os.Getenv(insideEnv) != "" {
		noNetwork = ""
		// Tests without a Network use the loopback interface, which is down in a new namespace.
		if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "bring up the loopback interface (apt-get install iproute2): %v\n%s", err, out)
		}
		os.Exit(m.Run())
	}
	unshare, err := exec.LookPath("unshare")
	if err == nil {
		out, failed := exec.Command(unshare, "--net", "true").CombinedOutput()
		if err = failed; err != nil {
			err = errors.New(strings.TrimSpace(string(out)))
		}
	}
	if err == nil {
		args := append([]string{unshare, "--net"}, os.Args...)
		err = syscall.Exec(unshare, args, append(os.Environ(), insideEnv+"=1"))
	}
	noNetwork = "network namespaces need root: " + err.Error()
	os.Exit(m.Run())
}

// StartHosts is like StartCluster, with each node on its own host. It skips the test if network
// namespaces are unavailable.
func StartHosts(t *testing.T, count int, settings ...string) (*Cluster, *Network) {
	t.Helper()
	return Hosts{Brokers: count, Settings: settings}.Start(t)
}

// Hosts describes a cluster whose nodes have their own hosts.
type Hosts struct {
	Brokers     int
	Controllers int           // dedicated controllers; if 0, the brokers are combined nodes
	Dynamic     bool          // a dynamic quorum, as with StartDynamic
	Waiting     int           // additional controllers that are not voters yet
	Binary      string        // of all nodes; "" is the one under test
	Production  bool          // use the production profile, whatever KLAMM_PROFILE says
	RoundTrip   time.Duration // between every two nodes; see Network.SetRoundTrip
	Settings    []string
}

// Start formats and starts the nodes. Broker IDs count from 1, and those of dedicated controllers
// from 101.
func (h Hosts) Start(t *testing.T) (*Cluster, *Network) {
	t.Helper()
	n := newNetwork(t)
	p := productionFor(t, h.Settings)
	if h.Production {
		p = newProduction(t)
	}
	if p != nil {
		PrivateLoopback(t) // the test's clients connect to its own sidecars
		h.Controllers = cmp.Or(h.Controllers, 3)
	}
	c := &Cluster{}
	var quorum, voters []string
	node := func(id int32, broker, controller bool) *Node {
		n.add(id)
		node := &Node{t: t, dir: t.TempDir(), Kind: Klamm, binary: h.Binary}
		if broker {
			node.Address = fmt.Sprintf("%s:%d", n.address(id), BrokerPort)
		}
		if controller {
			node.Controller = fmt.Sprintf("%s:%d", n.address(id), ControllerPort)
			quorum = append(quorum, node.Controller)
			voters = append(voters, fmt.Sprintf("%d@%s", id, node.Controller))
		}
		return node
	}
	for i := range h.Controllers + h.Waiting {
		c.Controllers = append(c.Controllers, node(int32(i+101), false, true))
	}
	for i := range h.Brokers {
		c.Nodes = append(c.Nodes, node(int32(i+1), true, h.Controllers == 0))
	}
	if h.RoundTrip > 0 {
		n.setAllRoundTrips(h.RoundTrip)
	}
	known := "controller.quorum.voters=" + strings.Join(voters, ",")
	if h.Dynamic {
		known = "controller.quorum.bootstrap.servers=" + strings.Join(quorum, ",")
		for i := range voters {
			voters[i] += ":" + protocol.NewUUID().String()
		}
		nodes, count := c.Controllers, h.Controllers
		if count == 0 {
			nodes, count = c.Nodes, h.Brokers
		}
		for i, node := range nodes {
			node.options = []string{"--no-initial-controllers"}
			if i < count {
				node.options = []string{"--initial-controllers", strings.Join(voters[:count], ",")}
			}
		}
	}
	settings := append([]string{known}, h.Settings...)
	format := func(nodes []*Node, first int) {
		for i, node := range nodes {
			var own []string
			if p != nil {
				own = p.onHost(node, n.address(int32(first+i)), n.address(254))
			}
			node.format(first+i, append(own, settings...))
			node.command = append(n.hosts[int32(first+i)].enter(), node.command...)
		}
	}
	format(c.Controllers, 101)
	format(c.Nodes, 1)
	c.Restart()
	return c, n
}

func (n *Network) address(id int32) string { return fmt.Sprintf("10.73.%d.%d", n.number, id) }

// device returns a device name that is unique to this network.
func (n *Network) device(name string) string { return fmt.Sprint(name, "-", n.number) }

// add makes a host and joins it to the bridge.
func (n *Network) add(id int32) {
	n.t.Helper()
	keeper := exec.Command("sleep", "infinity")
	keeper.SysProcAttr = linux.ChildInNewNetwork()
	check.NoError(n.t, keeper.Start())
	n.t.Cleanup(func() {
		_ = keeper.Process.Kill()
		_ = keeper.Wait()
	})
	h := &host{keeper: keeper}
	n.hosts[id] = h
	port := n.device(fmt.Sprint("port", id))
	n.run("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", strconv.Itoa(keeper.Process.Pid))
	// The kernel deletes the device with its namespace, but only after a delay.
	n.t.Cleanup(func() { n.run("ip", "link", "delete", port) })
	n.run("ip", "link", "set", port, "master", n.device("bridge"), "up")
	for _, args := range [][]string{
		{"ip", "link", "set", "lo", "up"},
		{"ip", "address", "add", n.address(id) + "/24", "dev", "eth0"},
		{"ip", "link", "set", "eth0", "up"},
	} {
		n.run(slices.Concat(h.enter(), args)...)
	}
}

// enter returns the words that run a command on the host.
func (h *host) enter() []string {
	return []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", h.keeper.Process.Pid)}
}

func (n *Network) run(args ...string) {
	n.t.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		n.t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// Drop drops every packet that one node sends to another.
func (n *Network) Drop(from, to int32) {
	n.t.Helper()
	n.rule(to, "ip saddr "+n.address(from)+" drop")
}

// DropTo drops the packets that one node sends to a port of another. Packets in the other direction
// arrive.
func (n *Network) DropTo(port int, from, to int32) {
	n.t.Helper()
	n.rule(to, fmt.Sprintf("ip saddr %s tcp dport %d drop", n.address(from), port))
}

// Cut drops every packet between two nodes.
func (n *Network) Cut(a, b int32) {
	n.t.Helper()
	n.Drop(a, b)
	n.Drop(b, a)
}

// Isolate cuts a node off from all others.
func (n *Network) Isolate(id int32) {
	n.t.Helper()
	for other := range n.hosts {
		if other != id {
			n.Cut(id, other)
		}
	}
}

// Reject responds with a TCP reset to every packet that other nodes send to a node's port, as if
// nothing listened there. Port 0 means all ports.
func (n *Network) Reject(port int, to int32) {
	n.t.Helper()
	which := "meta l4proto tcp"
	if port != 0 {
		which = fmt.Sprintf("tcp dport %d", port)
	}
	for other := range n.hosts {
		if other != to {
			n.rule(to, fmt.Sprintf("ip saddr %s %s reject with tcp reset", n.address(other), which))
		}
	}
}

// Lose drops a percentage of the packets that each node receives, at random.
func (n *Network) Lose(percent int) {
	n.t.Helper()
	for id := range n.hosts {
		n.LoseAt(id, percent)
	}
}

// LoseAt is like Lose for one node.
func (n *Network) LoseAt(id int32, percent int) {
	n.t.Helper()
	n.rule(id, fmt.Sprintf("iifname != lo numgen random mod 100 < %d drop", percent))
}

// Heal removes all firewall rules.
func (n *Network) Heal() {
	n.t.Helper()
	for _, h := range n.hosts {
		if len(h.rules) > 0 {
			h.rules = nil
			n.filter(h)
		}
	}
}

func (n *Network) rule(at int32, rule string) {
	n.t.Helper()
	nodelog.Fault(n.t)
	h := n.hosts[at]
	h.rules = append(h.rules, rule)
	n.filter(h)
}

// filter applies a host's firewall rules.
func (n *Network) filter(h *host) {
	n.t.Helper()
	n.load(h, "inet test", "chain input {\ntype filter hook input priority 0;\n"+strings.Join(h.rules, "\n")+"\n}")
}

// load replaces one of a host's nftables tables atomically.
func (n *Network) load(h *host, table, chains string) {
	n.t.Helper()
	enter := h.enter()
	cmd := exec.Command(enter[0], append(enter[1:], "nft", "-f", "-")...)
	cmd.Stdin = strings.NewReader(fmt.Sprintf("table %[1]s\ndelete table %[1]s\ntable %[1]s {\n%[2]s\n}\n", table, chains))
	if out, err := cmd.CombinedOutput(); err != nil {
		n.t.Fatalf("nft: %v\n%s", err, out)
	}
}

// newNetwork returns a bridge without hosts, or skips the test if there can be none.
func newNetwork(t *testing.T) *Network {
	t.Helper()
	if noNetwork != "" {
		check.SkipUnavailable(t, "%s", noNetwork)
	}
	Need(t, "ip", "apt-get install iproute2")
	Need(t, "nft", "apt-get install nftables")
	n := &Network{t: t, number: networks.Add(1), hosts: make(map[int32]*host)}
	t.Cleanup(func() { check.NoError(t, n.delays.Close()) })
	bridge := n.device("bridge")
	n.run("ip", "link", "add", bridge, "type", "bridge")
	t.Cleanup(func() { n.run("ip", "link", "delete", bridge) })
	n.run("ip", "address", "add", n.address(254)+"/24", "dev", bridge)
	n.run("ip", "link", "set", bridge, "up")
	return n
}

// PrivateLoopback lets a test use fixed ports on localhost, which no other process shares
// under WithNetwork. It skips the test if there is no network namespace.
func PrivateLoopback(t *testing.T) {
	t.Helper()
	if noNetwork != "" {
		check.SkipUnavailable(t, "%s", noNetwork)
	}
	Need(t, "ip", "apt-get install iproute2")
	(&Network{t: t}).run("ip", "link", "set", "lo", "up")
}
