package admin

import (
	"context"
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

func TestVotersThatRunAreNotBlamedForAMissingController(t *testing.T) {
	combined, dedicated := []int32{1, 2, 3}, []int32{101, 102, 103}
	fast := func(voters []int32) probe { return probe{report: &problem.Report{Voters: voters}} }
	slow := func(voters []int32) probe {
		return probe{report: &problem.Report{Voters: voters, Delays: problem.Delays{Disk: slowDisk}}}
	}
	down, stalled := probe{err: errDialRefused}, probe{err: context.DeadlineExceeded}
	const lost, slowCluster, start = "#a-lost-quorum", "#the-cluster-is-slow", "check that a majority of the voters is running"
	for name, tt := range map[string]struct {
		probes       [3]probe
		advice, help string
	}{
		"slow disks":              {[3]probe{slow(combined), slow(combined), fast(combined)}, "voters [1 2 3] are running; the disks of brokers [1 2] are slow", slowCluster},
		"no known cause":          {[3]probe{fast(combined), fast(combined), stalled}, "voters [1 2] are running; check their disks", lost},
		"a bare majority":         {[3]probe{fast(combined), fast(combined), down}, "reach each other, and start the other voters", lost},
		"disks that stall":        {[3]probe{slow(combined), stalled, stalled}, "check the voters' disks first", lost},
		"a slow survivor":         {[3]probe{slow(combined), down, down}, start, lost},
		"dedicated controllers":   {[3]probe{fast(dedicated), fast(dedicated), fast(dedicated)}, start, lost},
		"those and slow disks":    {[3]probe{slow(dedicated), slow(dedicated), slow(dedicated)}, "check the voters' disks first", lost},
		"brokers without reports": {[3]probe{}, start, lost},
	} {
		h := &Health{Stale: true, Brokers: []Broker{{ID: 1}, {ID: 2}, {ID: 3}}}
		h.addNoQuorum(map[int32]probe{1: tt.probes[0], 2: tt.probes[1], 3: tt.probes[2]})
		if !strings.Contains(h.Problems[0], tt.advice) || !strings.HasSuffix(h.Details[0].Help, tt.help) || h.Details[1].Help != h.Details[0].Help {
			t.Errorf("%s: got %+v", name, h.Details)
		}
	}
}
