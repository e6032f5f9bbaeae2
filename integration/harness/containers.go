//go:build integration

package harness

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol"
)

// Containers describes a cluster as containers run it. Each node has a network namespace,
// binds 0.0.0.0 on the same ports as the others, and advertises the port mappings in
// front of them. Node ids count from 1 in the order of the fields.
type Containers struct {
	Voters    int    // combined nodes that vote from the start
	Observers int    // combined nodes without a vote
	Brokers   int    // nodes that are brokers only
	Static    bool   // the voters are in controller.quorum.voters
	Binary    string // of all nodes; "" is the one under test
	Settings  []string
}

// Ports are the mappings of a cluster's listeners, by node id.
type Ports struct{ Broker, Controller map[int32]*Mapping }

// Format formats the nodes and starts none. Their Address and Controller fields bypass
// the mappings. The package's TestMain must call WithNetwork.
func (c Containers) Format(t *testing.T) (*Cluster, Ports) {
	t.Helper()
	NotInProduction(t, "combined nodes")
	n := newNetwork(t)
	PrivateLoopback(t) // the test's own clients use the mappings too
	cluster, ports := &Cluster{}, Ports{make(map[int32]*Mapping), make(map[int32]*Mapping)}
	var servers, static, initial []string
	for i := range c.Voters + c.Observers + c.Brokers {
		id := int32(i + 1)
		n.add(id)
		node := &Node{t: t, dir: t.TempDir(), Kind: Klamm, binary: c.Binary, Address: fmt.Sprintf("%s:%d", n.address(id), BrokerPort)}
		cluster.Nodes = append(cluster.Nodes, node)
		ports.Broker[id] = mapAt(t, n.address(254)+":0", node.Address, nil)
		if i < c.Voters+c.Observers {
			node.Controller = fmt.Sprintf("%s:%d", n.address(id), ControllerPort)
			ports.Controller[id] = mapAt(t, n.address(254)+":0", node.Controller, nil)
			servers = append(servers, ports.Controller[id].Address)
		}
		if i < c.Voters {
			static = append(static, fmt.Sprintf("%d@%s", id, servers[i]))
			initial = append(initial, static[i]+":"+protocol.NewUUID().String())
		}
	}
	quorum := "controller.quorum.bootstrap.servers=" + strings.Join(servers, ",")
	if c.Static {
		quorum = "controller.quorum.voters=" + strings.Join(static, ",")
	}
	for i, node := range cluster.Nodes {
		switch {
		case c.Static || node.Controller == "":
		case i >= c.Voters:
			node.options = []string{"--no-initial-controllers"}
		case c.Voters == 1:
			node.options = []string{"--standalone"}
		default:
			node.options = []string{"--initial-controllers", strings.Join(initial, ",")}
		}
		node.configure(i+1, append([]string{quorum}, c.Settings...))
		node.Configure(ports.listeners(int32(i + 1))...)
		node.endWithTest(i + 1)
		node.Format(node.options...)
		node.command = append(n.hosts[int32(i+1)].enter(), node.command...)
	}
	return cluster, ports
}

func (p Ports) listeners(id int32) []string {
	bound := fmt.Sprintf("listeners=PLAINTEXT://0.0.0.0:%d", BrokerPort)
	advertised := "advertised.listeners=PLAINTEXT://" + p.Broker[id].Address
	if m, ok := p.Controller[id]; ok {
		bound += fmt.Sprintf(",CONTROLLER://0.0.0.0:%d", ControllerPort)
		advertised += ",CONTROLLER://" + m.Address
	}
	return []string{bound, advertised}
}
