//go:build integration

package storage

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// mistake changes a stopped node, whose server.properties is restored afterwards.
type mistake struct {
	name string
	// make returns what else undoes it, or nil.
	make func(t *testing.T, n *harness.Node) (undo func())
	// refusal is what every node with the mistake must say; empty if it may start.
	refusal string
	// needsPeers excludes the cluster of one node.
	needsPeers bool
	// gate names the layouts that run outside of make soak.
	gate []string
}

// set changes settings, in which $NODE is the node's directory.
func set(settings ...string) func(*testing.T, *harness.Node) func() {
	return func(t *testing.T, n *harness.Node) func() {
		replacer := strings.NewReplacer("$NODE", beside(n), "$ID", n.Meta("node.id"), "$BROKER", n.Address, "$CONTROLLER", n.Controller)
		for _, s := range settings {
			n.Configure(replacer.Replace(s))
		}
		return nil
	}
}

// setAndFormat also formats the new directories, as the refusal of an empty one suggests.
func setAndFormat(settings ...string) func(*testing.T, *harness.Node) func() {
	return func(t *testing.T, n *harness.Node) func() {
		set(settings...)(t, n)
		n.Format("--ignore-formatted")
		return nil
	}
}

var mistakes = []mistake{
	{name: "reorder log.dirs", make: set("log.dirs=$NODE/more,$NODE/data"), refusal: "found the metadata log in", gate: []string{"single node"}},
	{name: "add a first directory", make: setAndFormat("log.dirs=$NODE/new,$NODE/data,$NODE/more"), refusal: "found the metadata log in"},
	{name: "add a last directory", make: setAndFormat("log.dirs=$NODE/data,$NODE/more,$NODE/new")},
	{name: "add an unformatted directory", make: set("log.dirs=$NODE/data,$NODE/more,$NODE/new"), refusal: "is not formatted"},
	{name: "drop the first directory", make: set("log.dirs=$NODE/more"), refusal: "found the metadata log in"},
	{name: "drop the last directory", make: set("log.dirs=$NODE/data"), refusal: "is not in log.dirs, but holds", gate: []string{"single node"}},
	{name: "drop and unmount the first directory", refusal: "Starting would found an empty cluster", gate: []string{"single node"}, make: func(t *testing.T, n *harness.Node) func() {
		set("log.dirs=$NODE/more")(t, n)
		return unmount(t, n.Data())
	}},
	{name: "drop and unmount the last directory", gate: []string{"single node"}, make: func(t *testing.T, n *harness.Node) func() {
		set("log.dirs=$NODE/data")(t, n)
		return unmount(t, beside(n, "more"))
	}},
	{name: "leave the first volume unmounted", refusal: "a disk may not be mounted", make: func(t *testing.T, n *harness.Node) func() {
		return unmount(t, n.Data())
	}},
	{name: "leave the last volume unmounted", refusal: "a disk may not be mounted", make: func(t *testing.T, n *harness.Node) func() {
		return unmount(t, beside(n, "more"))
	}},
	{name: "leave all volumes unmounted", make: func(t *testing.T, n *harness.Node) func() {
		first, last := unmount(t, n.Data()), unmount(t, beside(n, "more"))
		return func() { first(); last() }
	}},
	{name: "set metadata.log.dir to a new directory", make: setAndFormat("metadata.log.dir=$NODE/new"), refusal: "found the metadata log in", gate: []string{"single node"}},
	{name: "set metadata.log.dir to another log directory", make: set("metadata.log.dir=$NODE/more"), refusal: "found the metadata log in"},
	{name: "change node.id", refusal: "belongs to node", make: func(t *testing.T, n *harness.Node) func() {
		return set("node.id=9", "controller.quorum.voters="+strings.Replace(voters(t, n), n.Meta("node.id")+"@", "9@", 1))(t, n)
	}},
	{name: "drop the broker role", make: set("process.roles=controller", "listeners=CONTROLLER://$CONTROLLER")},
	{name: "drop the controller role", refusal: "process.roles does not include controller", gate: []string{"single node"}, make: func(t *testing.T, n *harness.Node) func() {
		others := slices.DeleteFunc(strings.Split(voters(t, n), ","), func(v string) bool { return strings.HasSuffix(v, n.Controller) })
		if len(others) == 0 {
			others = []string{"9@localhost:" + harness.FreePort(t)}
		}
		return set("process.roles=broker", "listeners=PLAINTEXT://$BROKER", "controller.quorum.voters="+strings.Join(others, ","))(t, n)
	}},
	{name: "name only itself as a voter", make: set("controller.quorum.voters=$ID@$CONTROLLER"), refusal: "are not those of the metadata log", needsPeers: true},
	{name: "add a voter", refusal: "are not those of the metadata log", make: func(t *testing.T, n *harness.Node) func() {
		return set("controller.quorum.voters="+voters(t, n)+",9@localhost:"+harness.FreePort(t))(t, n)
	}},
	{name: "replace the voters by bootstrap servers", make: set("controller.quorum.voters=", "controller.quorum.bootstrap.servers=$CONTROLLER"), refusal: "controller.quorum.voters is empty"},
	{name: "restore an old copy", make: func(t *testing.T, n *harness.Node) func() {
		first, last := unmount(t, n.Data()), unmount(t, beside(n, "more"))
		check.NoError(t, os.CopyFS(n.Data(), os.DirFS(beside(n, "backup", "data"))))
		check.NoError(t, os.CopyFS(beside(n, "more"), os.DirFS(beside(n, "backup", "more"))))
		return func() { first(); last() }
	}},
}

func voters(t *testing.T, n *harness.Node) string {
	return regexp.MustCompile(`controller.quorum.voters=(.*)`).FindStringSubmatch(string(check.ReadFile(t, n.Config())))[1]
}

func TestEveryRecordIsBackAfterAMistake(t *testing.T) {
	t.Parallel()
	for _, layout := range []struct {
		name         string
		nodes, wrong int
	}{{"single node", 1, 1}, {"one of three", 3, 1}, {"all three", 3, 3}} {
		for _, m := range mistakes {
			if m.needsPeers && layout.nodes == 1 {
				continue
			}
			t.Run(fmt.Sprintf("%s/%s", layout.name, m.name), func(t *testing.T) {
				if !slices.Contains(m.gate, layout.name) {
					harness.Soak(t)
				}
				t.Parallel()
				m.play(t, layout.nodes, layout.wrong)
			})
		}
	}
}

func (m mistake) play(t *testing.T, count, wrong int) {
	w := withData(t, startFromEnvironment(t, count, twoDirs, quickStop))
	nodes := w.Nodes[:wrong]
	stop(nodes...)
	for _, n := range nodes {
		check.NoError(t, os.CopyFS(beside(n, "backup", "data"), os.DirFS(n.Data())))
		check.NoError(t, os.CopyFS(beside(n, "backup", "more"), os.DirFS(beside(n, "more"))))
	}
	restart(nodes...)
	w.produce(6)
	stop(nodes...)

	var undo []func()
	for _, n := range nodes {
		config := string(check.ReadFile(t, n.Config()))
		undo = append(undo, func() { check.NoError(t, os.WriteFile(n.Config(), []byte(config), 0o644)) })
		n.Configure(impatient)
		if u := m.make(t, n); u != nil {
			undo = append(undo, u)
		}
	}
	for _, log := range w.supervise(nodes...) {
		check.Contains(t, log, m.refusal)
	}
	for _, u := range undo {
		u()
	}
	restart(nodes...)
	w.mustHaveAll()
}
