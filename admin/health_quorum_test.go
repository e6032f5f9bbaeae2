package admin

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/wire/problem"
)

func TestOneCauseGetsOnePieceOfAdviceAboutTheVoters(t *testing.T) {
	replicas := func(ids ...int32) (all []QuorumReplica) {
		for _, id := range ids { // a negative ID lags
			all = append(all, QuorumReplica{Node: max(id, -id), DirectoryID: "dynamic", LagMs: int64(min(id, 0))})
		}
		return all
	}
	down := problem.New(problem.BrokerDown, "broker 3 is down").OnNode(3)
	for name, test := range map[string]struct {
		voters, observers []QuorumReplica
		found             []Problem
		kinds, want       string
	}{
		"three voters":         {replicas(1, 2, 3), nil, nil, "[]", ""},
		"one voter":            {replicas(1), replicas(2, 3), nil, "[]", ""},
		"a dead node":          {replicas(1, 2, -3), nil, []Problem{down}, "[broker_down voter_lagging]", "broker 3 is down"},
		"a dead controller":    {replicas(1, 2, -9), nil, nil, "[voter_lagging]", "if it is permanently lost, replace it"},
		"a replaced disk":      {replicas(1, 2, -3), replicas(3), nil, "[voter_lagging]", "run klamm cluster quorum replace 3"},
		"two voters":           {replicas(1, 2), replicas(3, -9), nil, "[even_voters]", "2 voters, and so tolerates no failure"},
		"four voters":          {replicas(1, 2, 3, 4), nil, nil, "[even_voters]", "no more failures than 3"},
		"a controller":         {replicas(1, 2), replicas(9), nil, "[controller_without_vote]", "tolerates no failure; run klamm cluster quorum add 9"},
		"a combined node":      {replicas(1, 2), replicas(3), []Problem{problem.WithoutVote(3, 2)}, "[controller_without_vote]", "klamm cluster quorum add 3"},
		"a surplus controller": {replicas(1, 2, 3), replicas(9), nil, "[controller_without_vote]", "remove its controller role"},
	} {
		h := &Health{Quorum: &Quorum{Leader: 1, Voters: test.voters, Observers: test.observers}, Brokers: []Broker{{ID: 1}, {ID: 2}, {ID: 3}}}
		for _, p := range test.found {
			h.add(p)
		}
		h.checkVoters()
		var kinds []problem.Kind
		for _, p := range h.Details {
			kinds = append(kinds, p.Kind)
		}
		lines := slices.Concat(h.Problems, h.Warnings)
		if fmt.Sprint(kinds) != test.kinds || len(lines) > 1 || !strings.Contains(strings.Join(lines, ""), test.want) {
			t.Errorf("%s: got %v with %q, want %s with %q", name, kinds, lines, test.kinds, test.want)
		}
	}
}

func TestStaleBrokerLeadsToTheLostQuorumOnlyWithoutAController(t *testing.T) {
	for isQuorumLost, want := range map[bool]string{true: "#a-lost-quorum", false: "#the-cluster-is-slow"} {
		h := &Health{Stale: isQuorumLost}
		if h.add(problem.New(problem.MetadataStale, "stale")); !strings.HasSuffix(h.Details[0].Help, want) {
			t.Errorf("got %s, want %s", h.Details[0].Help, want)
		}
	}
}
