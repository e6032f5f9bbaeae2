package console

import (
	"cmp"
	"context"
	"slices"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/wire/problem"
)

// nodeStates has one word for each node that has a problem. All pages take it from here, so that
// they agree with each other and with the messages of the health check.
type nodeStates map[int32]string

// maxSilence is how long a voter may go without fetching before it is called down.
const maxSilence = 10 * time.Second

func statesOf(h *admin.Health, now time.Time) nodeStates {
	has := func(kind problem.Kind, node int32) bool {
		return slices.ContainsFunc(h.Details, func(p admin.Problem) bool { return p.Kind == kind && p.Node != nil && *p.Node == node })
	}
	states := nodeStates{}
	for _, b := range h.Brokers {
		if b.Fenced {
			states[b.ID] = choose(has(problem.BrokerFenced, b.ID), "fenced", "down")
		} else if slices.Contains(h.Unreachable, b.ID) {
			states[b.ID] = "unreachable"
		} else if has(problem.Evicted, b.ID) {
			states[b.ID] = "evicted"
		} else if has(problem.BrokerSlow, b.ID) || has(problem.Overloaded, b.ID) || has(problem.DiskHanging, b.ID) {
			states[b.ID] = "slow"
		}
	}
	for _, v := range cmp.Or(h.Quorum, new(admin.Quorum)).Voters {
		if states[v.Node] == "" && has(problem.VoterLagging, v.Node) {
			states[v.Node] = choose(now.Sub(time.UnixMilli(v.LastFetchMs)) > maxSilence, "down", "lagging")
		}
	}
	return states
}

// badge returns the state of a node that has a problem, and otherwise the given badge.
func (s nodeStates) badge(node int32, otherwise g.Node) g.Node {
	return choose(s[node] == "", otherwise, pill(choose(s[node] == "slow", warn, bad), s[node]))
}

// brokerBadges is for pages that have no health check of their own. If the check fails, a broker that is not
// fenced is called no more than that.
func (v *viewer) brokerBadges(ctx context.Context, brokers []admin.Broker) func(id int32) g.Node {
	h, err := v.cluster.Health(ctx)
	otherwise := pill(good, "up")
	if err != nil {
		h, otherwise = &admin.Health{Brokers: brokers}, pill(neutral, "unfenced")
	}
	states := statesOf(h, time.Now())
	return func(id int32) g.Node { return states.badge(id, otherwise) }
}
