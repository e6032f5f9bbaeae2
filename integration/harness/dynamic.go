//go:build integration

package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/freeport"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/protocol"
)

// StartDynamic is like StartSplit, with a dynamic quorum. The first controllers are the initial
// voters. The waiting ones are formatted without voters, and a test may add them.
func StartDynamic(t *testing.T, voters, waiting, brokers int, settings ...string) *Cluster {
	t.Helper()
	NotInProduction(t, "dynamic quorum on the loopback interface")
	count := voters + waiting
	ports := freeport.Several(t, count+brokers)
	c := &Cluster{}
	var servers, initial []string
	for i := range count {
		n := &Node{t: t, dir: t.TempDir(), Controller: "localhost:" + ports[i]}
		c.Controllers = append(c.Controllers, n)
		servers = append(servers, n.Controller)
		if i < voters {
			initial = append(initial, fmt.Sprintf("%d@%s:%s", i+101, n.Controller, protocol.NewUUID()))
		}
	}
	settings = append([]string{"controller.quorum.bootstrap.servers=" + strings.Join(servers, ",")}, settings...)
	for i, n := range c.Controllers {
		n.options = []string{"--no-initial-controllers"}
		if i < voters {
			n.options = []string{"--initial-controllers", strings.Join(initial, ",")}
		}
		n.format(i+101, settings)
	}
	for i := range brokers {
		n := &Node{t: t, dir: t.TempDir(), Address: "localhost:" + ports[count+i]}
		c.Nodes = append(c.Nodes, n)
		n.format(i+1, settings)
	}
	if defaultKind() == Klamm {
		c.Restart()
	} else {
		c.startControllersFirst(t, strings.Join(servers, ","))
	}
	return c
}

// startControllersFirst starts the brokers once the quorum has a leader. Kafka's brokers may never
// register if they start together with a new dynamic quorum of Kafka's controllers.
func (c *Cluster) startControllersFirst(t *testing.T, servers string) {
	t.Helper()
	(&Cluster{Controllers: c.Controllers}).Restart()
	var failure string
	if !check.Poll(t, startTimeout, 200*time.Millisecond, func() (ok bool) {
		_, failure, ok = Run(t, "quorum", "status", "--bootstrap-controller", servers)
		return ok
	}) {
		t.Fatalf("the controllers form no quorum within %s: %s", startTimeout, failure)
	}
	(&Cluster{Nodes: c.Nodes}).Restart()
}

// WipeDynamic replaces a stopped controller's disk by an empty one, which has to be
// added to the quorum.
func (n *Node) WipeDynamic() { n.wipe("--no-initial-controllers") }

// WipeAlike replaces a stopped controller's disk by an empty one, formatted with the original
// options.
func (n *Node) WipeAlike() { n.wipe(n.options...) }

func (n *Node) wipe(options ...string) {
	n.t.Helper()
	nodelog.Fault(n.t)
	cluster := n.Meta("cluster.id")
	for _, dir := range n.LogDirs() {
		check.NoError(n.t, os.RemoveAll(dir))
	}
	MustRun(n.t, slices.Concat([]string{"storage", "format", "-t", cluster, "-c", n.Config()}, options, n.profileOptions())...)
}

// Meta returns a value from the node's meta.properties.
func (n *Node) Meta(key string) string {
	n.t.Helper()
	text := check.ReadFile(n.t, filepath.Join(n.Data(), "meta.properties"))
	for line := range strings.Lines(string(text)) {
		if k, v, ok := strings.Cut(strings.TrimSpace(line), "="); ok && k == key {
			return v
		}
	}
	n.t.Fatalf("%s is not in meta.properties", key)
	return ""
}

// Foreign launches a controller of another cluster. The function voters returns its initial voters,
// given its address.
func Foreign(t *testing.T, cluster string, id int, voters func(address string) string) *Node {
	t.Helper()
	n := &Node{t: t, dir: t.TempDir(), Controller: "localhost:" + FreePort(t)}
	n.options = []string{"--initial-controllers", voters(n.Controller), "-t", cluster}
	n.format(id, []string{"controller.quorum.bootstrap.servers=" + n.Controller})
	n.Launch()
	return n
}

// Move configures a stopped controller to listen on another port.
func (n *Node) Move() {
	n.t.Helper()
	n.Controller = "localhost:" + FreePort(n.t)
	n.Configure("listeners=CONTROLLER://" + n.Controller)
}

// WipeStandalone replaces a stopped controller's disk by one that is a quorum of its own.
func (n *Node) WipeStandalone() { n.wipe("--standalone") }
