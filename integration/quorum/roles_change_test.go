//go:build integration

package quorum

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// roleChanger is a node that has a port for each role.
type roleChanger struct {
	*harness.Node
	w                  *harness.World
	id                 int
	broker, controller string
}

func newRoleChanger(w *harness.World, id int) *roleChanger {
	n := w.Node(int32(id))
	return &roleChanger{
		Node: n, w: w, id: id,
		broker: cmp.Or(n.Address, "localhost:"+harness.FreePort(w.T)), controller: cmp.Or(n.Controller, "localhost:"+harness.FreePort(w.T)),
	}
}

// configure gives the stopped node these roles, and their listeners.
func (n *roleChanger) configure(roles string) {
	var listeners []string
	n.Address, n.Controller = "", ""
	if strings.Contains(roles, "broker") {
		n.Address, listeners = n.broker, append(listeners, "PLAINTEXT://"+n.broker)
	}
	if strings.Contains(roles, "controller") {
		n.Controller, listeners = n.controller, append(listeners, "CONTROLLER://"+n.controller)
	}
	n.Configure("process.roles="+roles, "listeners="+strings.Join(listeners, ","))
}

// become restarts the node with other roles. Right after that start, it kills the node and starts it again.
func (n *roleChanger) become(roles string) {
	n.w.T.Helper()
	n.Stop()
	n.configure(roles)
	n.Restart()
	n.Kill()
	n.Restart()
}

func (n *roleChanger) vote(what string, others ...*harness.Node) {
	n.w.T.Helper()
	servers := []string{n.controller}
	for _, other := range others {
		servers = append(servers, other.Controller)
	}
	harness.MustRun(n.w.T, "quorum", what, strconv.Itoa(n.id), "--bootstrap-controller", strings.Join(servers, ","), "--timeout", "60s")
}

// A killed broker can register again once its session has ended.
var shortSessions = []string{"broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=300"}

// One directory goes through all six changes of roles. Each of its terms as a broker sees a new epoch.
func TestEveryChangeOfRoles(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := harness.NewWorld(t, harness.StartDynamic(t, 1, 0, 2, shortSessions...))
	first, n := w.Controllers[0], newRoleChanger(w, 2)
	w.CreateOn("t", []int32{2})
	w.Produce("t", "record")
	asBroker := func() {
		n.become("broker")
		first.Stop()
		first.Restart()
		w.SameMetadata(first, n.Node)
		w.MustHave("t", []string{"record"})
	}
	leave := func() {
		n.vote("remove", first)
		w.SameMetadata(first, n.Node)
	}

	n.become("broker,controller")
	n.vote("add", first)
	n.become("controller")
	n.become("broker,controller")
	w.MustHave("t", []string{"record"})
	n.Stop()
	n.configure("broker")
	check.Contains(t, n.Refuses("a voter without the controller role"), "klamm cluster quorum remove")
	n.configure("broker,controller")
	n.Restart()
	leave()
	asBroker()
	n.become("controller")
	n.vote("add", first)
	leave()
	asBroker()

	// The node takes over the quorum, and the first controller ends for ever.
	n.become("broker,controller")
	n.vote("add", first)
	harness.MustRun(t, "quorum", "remove", "101", "--bootstrap-controller", first.Controller+","+n.controller)
	first.Kill()
	n.Kill()
	n.Restart()
	harness.MustRun(t, "topic", "create", "after", "-b", n.broker)
	w.MustHave("t", []string{"record"})
}

// The changing node, or the other voter, is killed and started again after each step of all six
// changes of roles.
func TestEachNodeStopsAtEachStepOfAChangeOfRoles(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	steps := []string{
		"broker,controller", "add", "controller", "broker,controller", "remove", "broker",
		"controller", "add", "remove", "broker",
	}
	for name, stopped := range map[string]int32{"the changing node": 2, "the other voter": 101} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := harness.NewWorld(t, harness.StartDynamic(t, 1, 0, 2, shortSessions...))
			first, n := w.Controllers[0], newRoleChanger(w, 2)
			w.CreateOn("t", []int32{2})
			w.Produce("t", "record")
			for i, step := range steps {
				if step == "add" || step == "remove" {
					n.vote(step, first)
				} else {
					n.Stop()
					n.configure(step)
					n.Launch() // the kill comes during this start
				}
				w.Node(stopped).Kill()
				w.Node(stopped).Restart()
				n.Await()
				w.CreateOn("after-"+strconv.Itoa(i), []int32{1})
				w.SameMetadata(first, n.Node)
				if n.Address != "" {
					w.MustHave("t", []string{"record"})
				}
			}
			awaitVoters(w, []int{101}, 101)
		})
	}
}

// This is how a cluster grows to three voters. Any of them may end for ever right afterwards.
func TestBrokersBecomeVoters(t *testing.T) {
	t.Parallel()
	for name, killed := range map[string]int32{"the first controller": 101, "the last broker": 2} {
		t.Run(name, func(t *testing.T) {
			if killed != 101 {
				harness.Soak(t)
			}
			t.Parallel()
			w := harness.NewWorld(t, harness.StartDynamic(t, 1, 0, 2, shortSessions...))
			w.CreateOn("t", []int32{1})
			w.Produce("t", "record")
			for _, id := range []int{1, 2} {
				n := newRoleChanger(w, id)
				n.become("broker,controller")
				n.vote("add", w.Controllers[0])
			}
			w.Node(killed).Kill()
			w.CreateOn("after", []int32{1})
			w.MustHave("t", []string{"record"})
			status := clustertest.Decode[voterStatus](t, "quorum", "status", "--json", "-b", w.Node(1).Address)
			if got := nodeIDs(status.Voters); !slices.Equal(got, []int{1, 2, 101}) {
				t.Errorf("the voters are %v", got)
			}
		})
	}
}

// The refusal names the steps. They also work on a directory that Kafka has used.
func TestBrokerOfAStaticQuorumBecomesAVoter(t *testing.T) {
	t.Parallel()
	for _, kind := range []harness.Kind{harness.Klamm, harness.Kafka} {
		t.Run(string(kind), func(t *testing.T) {
			if kind == harness.Kafka {
				harness.Soak(t)
			}
			t.Parallel()
			harness.NotInProduction(t, "a change of listeners")
			w := startSplit(t, []harness.Kind{harness.Klamm}, []harness.Kind{kind}, shortSessions...)
			first, n := w.Controllers[0], newRoleChanger(w, 1)
			w.CreateOn("t", []int32{1})
			w.Produce("t", "record")
			asBroker := check.ReadFile(t, n.Config())
			combine := func() {
				n.Stop()
				n.Become(harness.Klamm)
				n.configure("broker,controller")
			}
			combine()
			n.Configure("controller.quorum.voters=1@" + n.controller + ",101@" + first.Controller)
			check.Contains(t, n.Refuses("a new voter of a static quorum"), "#change-a-nodes-roles")
			n.Configure("controller.quorum.voters=", "controller.quorum.bootstrap.servers="+first.Controller)
			check.Contains(t, n.Refuses("a new controller while the quorum is static"), "#change-a-nodes-roles")

			check.WriteFile(t, n.Config(), asBroker)
			n.Become(kind)
			n.Restart()
			harness.MustRun(t, "feature", "upgrade", "kraft.version=1", "--yes", "--bootstrap-controller", first.Controller)
			w.CreateOn("dynamic", []int32{1})
			w.Produce("dynamic", "the broker has fetched the upgrade")
			combine()
			n.Configure("controller.quorum.voters=", "controller.quorum.bootstrap.servers="+first.Controller)
			n.Restart()
			n.vote("add", first)
			w.CreateOn("after", []int32{1})
			w.MustHave("t", []string{"record"})
		})
	}
}
