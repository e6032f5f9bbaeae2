//go:build integration

package groups

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
)

// report has the JSON fields that users rely on.
type report struct {
	Group       string `json:"group"`
	Coordinator int32  `json:"coordinator"`
	Type        string `json:"type"`
	State       string `json:"state"`
	Rebalances  []struct {
		Events []struct {
			Cause  string    `json:"cause"`
			Member *identity `json:"member"`
		} `json:"events"`
	} `json:"rebalances"`
	Waiting []struct {
		Member *identity `json:"member"`
	} `json:"waiting"`
}

type identity struct {
	ID string `json:"id"`
}

// events returns "MEMBER CAUSE" for the events that members caused.
func (r report) events() (all []string) {
	for _, rebalance := range r.Rebalances {
		for _, e := range rebalance.Events {
			if e.Member != nil {
				all = append(all, e.Member.ID+" "+e.Cause)
			}
		}
	}
	return all
}

// waitsFirstFor returns the ID of the first member that the group waits for.
func (r report) waitsFirstFor() string {
	for _, wait := range r.Waiting {
		if wait.Member != nil {
			return wait.Member.ID
		}
	}
	return ""
}

// explain runs klamm group explain, and checks its exit code and that its output, with
// runs of spaces collapsed, contains the texts.
func (w *observed) explain(args []string, code int, texts ...string) string {
	w.T.Helper()
	stdout, stderr := clustertest.Expect(w.T, "", slices.Concat([]string{"group", "explain"}, args, w.flags), code, texts...)
	return stdout + stderr
}

func (w *observed) report(group string) (r report) {
	w.T.Helper()
	check.NoError(w.T, json.Unmarshal([]byte(w.explain([]string{group, "--json"}, 0)), &r))
	return r
}

func TestExplainNamesWhoJoinedWhoLeftAndWhoHoldsTheGroupUp(t *testing.T) {
	t.Parallel()
	w := newObserved(t, harness.StartLed(t, 2, lagSettings...))
	w.CreateOn("orders", []int32{1}, []int32{2})
	for _, groupType := range grouptest.Types {
		kind := string(groupType)
		first := grouptest.Join(w.World, groupType, kind, "first", "orders")
		grouptest.Settle(assignable(groupType), first)
		second := grouptest.Join(w.World, groupType, kind, "second", "orders")
		if groupType != grouptest.Share { // share groups hand over nothing
			w.Await("the group to wait for its first member", func() bool {
				second.Heartbeat()
				return w.report(kind).waitsFirstFor() == "first"
			})
			w.explain([]string{kind}, 0, "state Reconciling", "in progress", "The group is waiting for member first (client kgo at ")
		}
		grouptest.Settle(assignable(groupType), first, second)
		second.Leave()
		grouptest.Settle(assignable(groupType), first)

		r := w.report(kind)
		want := []string{"first joined", "second joined", "second left"}
		if r.Group != kind || r.Type != kind || r.Coordinator != 1 || r.State != "Stable" || len(r.Waiting) > 0 || !slices.Equal(r.events(), want) {
			t.Errorf("%+v has the events %q, want a stable %s group with %q", r, r.events(), kind, want)
		}
		w.explain([]string{kind}, 0, "type "+kind, "coordinator broker 1", "cause left second")
	}
}

func TestExplainSaysThatSessionTimedOut(t *testing.T) {
	t.Parallel()
	w := startNode(t, "group.consumer.session.timeout.ms=1000")
	grouptest.Join(w.World, grouptest.Consumer, "billing", "silent", "orders")
	w.Await("the session to time out", func() bool { return slices.Contains(w.report("billing").events(), "silent session timed out") })
	w.explain([]string{"billing"}, 0, "state Empty", "session timed out silent")
}

func TestExplainClassicGroupKeepsClientsTextHarmless(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	const group = "bill\x1b[2Jing"
	slow := grouptest.JoinClassic(w.World, group, "orders").ID
	joined := make(chan struct{})
	ctx, cancel := context.WithCancel(w.Within())
	defer func() { cancel(); <-joined }()
	go func(client kmsg.Requestor) {
		defer close(joined)
		_, _ = client.Request(ctx, &kmsg.JoinGroupRequest{
			Group: group, InstanceID: new("eager"), SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: 300_000,
			ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
		})
	}(w.NewClient())
	w.Await("the group to wait for its first member", func() bool { return w.report(group).waitsFirstFor() == slow })
	w.explain([]string{group}, 0, "type classic", "state PreparingRebalance", "(instance eager,", "waiting for member "+slow)

	harness.Ask[*kmsg.LeaveGroupResponse](w.World, &kmsg.LeaveGroupRequest{
		Group: group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: slow, Reason: new("deploy\x1b[2J\nstate Stable")}},
	})
	if text := w.explain([]string{group}, 0, "left "+slow, "deploy"); strings.Contains(text, "\x1b") || strings.Contains(text, "\nstate Stable") {
		t.Errorf("the output has a client's control characters: %q", text)
	}
}

func TestExplainRefusals(t *testing.T) {
	t.Parallel()
	security := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	n := security.Start(slices.Concat(lagSettings, harness.Authorizer)...)
	w := newObserved(t, &harness.Cluster{Nodes: []*harness.Node{n}}, security.Options("admin")...)
	grouptest.JoinClassic(w.World, "billing", "orders")
	w.explain(nil, 2, "takes one group ID")
	w.flags = append(w.flags, "--command-config", security.CommandConfig("alice", harness.Password("alice")))
	w.explain([]string{"billing"}, 1, "GROUP_AUTHORIZATION_FAILED", "needs Describe on the group")

	w.allow("alice", kmsg.ACLResourceTypeGroup, "*", kmsg.ACLOperationDescribe)
	w.CreateOn("later", []int32{1}) // the broker applies the ACL before it knows this topic
	w.AwaitISR("later", 1)
	w.explain([]string{"billing"}, 0, "cause joined")
	w.explain([]string{"missing"}, 1, `group "missing" does not exist`)
}

func TestExplainSaysThatOtherCoordinatorsKeepNoHistory(t *testing.T) {
	harness.Soak(t)
	kafka, released := harness.Configured(t, harness.Kafka, lagSettings...), harness.Configured(t, harness.Klamm)
	released.Use(harness.Released(t))
	for _, n := range []*harness.Node{released, kafka} {
		n.Format()
		n.Restart()
		w := newObserved(t, &harness.Cluster{Nodes: []*harness.Node{n}})
		grouptest.JoinClassic(w.World, "classic", "orders")
		w.explain([]string{"classic"}, 1, "a Kafka broker or an older klamm")
		w.explain([]string{"missing"}, 1, `group "missing" does not exist`)
		if n == kafka {
			grouptest.Join(w.World, grouptest.Consumer, "consumer", "only", "orders")
			w.explain([]string{"consumer"}, 1, "a Kafka broker or an older klamm")
		}
	}
}
