//go:build integration

package harness

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/freeport"
)

// Cluster is the nodes of one cluster. Node i has the ID i+1.
type Cluster struct {
	// Nodes are the brokers. They are also the controllers, unless the cluster has dedicated ones.
	Nodes []*Node
	// Controllers are the dedicated controllers. Controller i has the ID i+101.
	Controllers []*Node
}

// StartCluster formats and starts count combined nodes. The settings are additional lines of
// server.properties. The processes end with the test.
func StartCluster(t *testing.T, count int, settings ...string) *Cluster {
	t.Helper()
	return ConfiguredCluster(t, "", count, settings...).start()
}

// ConfiguredCluster is like StartCluster, but neither formats nor starts the nodes.
func ConfiguredCluster(t *testing.T, kind Kind, count int, settings ...string) *Cluster {
	t.Helper()
	if p := productionFor(t, settings, kind); p != nil {
		return splitCluster(t, p, make([]Kind, min(count, 3)|1), make([]Kind, count), settings)
	}
	ports := freeport.Several(t, 2*count)
	c := &Cluster{}
	var voters []string
	for i := range count {
		n := &Node{t: t, dir: t.TempDir(), Kind: kind, Address: "localhost:" + ports[2*i], Controller: "localhost:" + ports[2*i+1]}
		c.Nodes = append(c.Nodes, n)
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, n.Controller))
	}
	for i, n := range c.Nodes {
		n.configure(i+1, append([]string{"controller.quorum.voters=" + strings.Join(voters, ",")}, settings...))
		n.endWithTest(i + 1)
	}
	return c
}

// StartSplit is like StartCluster, with dedicated controllers and brokers of the given kinds.
func StartSplit(t *testing.T, controllers, brokers []Kind, settings ...string) *Cluster {
	t.Helper()
	return splitCluster(t, productionFor(t, settings, slices.Concat(controllers, brokers)...), controllers, brokers, settings).start()
}

// start formats the brokers, and starts all nodes.
func (c *Cluster) start() *Cluster {
	for _, n := range c.Nodes {
		n.Format()
	}
	c.Restart()
	return c
}

// splitCluster configures nodes with one role each. It formats the controllers unless p is set.
func splitCluster(t *testing.T, p *production, controllers, brokers []Kind, settings []string) *Cluster {
	t.Helper()
	ports := freeport.Several(t, len(controllers)+len(brokers))
	c := &Cluster{}
	var voters []string
	for i, kind := range controllers {
		n := &Node{t: t, dir: t.TempDir(), Kind: kind, Controller: "localhost:" + ports[i]}
		c.Controllers = append(c.Controllers, n)
		voters = append(voters, fmt.Sprintf("%d@%s", i+101, n.Controller))
	}
	settingsOf := func(n *Node) []string {
		lines := []string{"controller.quorum.voters=" + strings.Join(voters, ",")}
		if p != nil {
			lines = append(lines, p.onLoopback(n)...)
		}
		return append(lines, settings...)
	}
	for i, n := range c.Controllers {
		n.format(i+101, settingsOf(n))
	}
	for i, kind := range brokers {
		n := &Node{t: t, dir: t.TempDir(), Kind: kind, Address: "localhost:" + ports[len(controllers)+i]}
		c.Nodes = append(c.Nodes, n)
		n.configure(i+1, settingsOf(n))
		n.endWithTest(i + 1)
	}
	return c
}

// StartLed is like StartCluster, but only node 1 is a controller, so a test may kill all the
// others.
func StartLed(t *testing.T, count int, settings ...string) *Cluster {
	t.Helper()
	if productionFor(t, settings) != nil {
		return StartSplit(t, make([]Kind, 1), make([]Kind, count), settings...)
	}
	ports := freeport.Several(t, count+1)
	c := &Cluster{}
	settings = append([]string{"controller.quorum.voters=1@localhost:" + ports[count]}, settings...)
	for i := range count {
		n := &Node{t: t, dir: t.TempDir(), Address: "localhost:" + ports[i]}
		if i == 0 {
			n.Controller = "localhost:" + ports[count]
		}
		c.Nodes = append(c.Nodes, n)
		n.format(i+1, settings)
	}
	c.Restart()
	return c
}

// Restart starts all nodes at once and waits until they serve.
func (c *Cluster) Restart() {
	for _, n := range c.All() {
		n.t.Helper()
		// A test of combined nodes does not know that the profile has added controllers.
		if n.production == nil || !n.runs() {
			n.Launch()
		}
	}
	for _, n := range c.All() {
		n.Await()
	}
}

// All returns the dedicated controllers and then the brokers.
func (c *Cluster) All() []*Node { return slices.Concat(c.Controllers, c.Nodes) }

// Bootstrap returns the addresses of all brokers.
func (c *Cluster) Bootstrap() []string {
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Address)
	}
	return addrs
}

// Node returns the node with an ID.
func (c *Cluster) Node(id int32) *Node {
	if id > 100 {
		return c.Controllers[id-101]
	}
	return c.Nodes[id-1]
}

// Others returns the IDs of all brokers except one.
func (c *Cluster) Others(id int32) (ids []int32) {
	for i := range c.Nodes {
		if other := int32(i + 1); other != id {
			ids = append(ids, other)
		}
	}
	return ids
}
