package migrate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol"
)

func offerOf(node protocol.NodeID, lastEpoch protocol.ControllerEpoch, end int64, epoch protocol.ControllerEpoch) status {
	return status{ClusterID: "c", Node: node, Voters: []voter{{ID: 1}, {ID: 2}, {ID: 3}}, Log: position{lastEpoch, end}, Epoch: epoch}
}

func TestChooseFollowsRaftsOrder(t *testing.T) {
	for _, c := range []struct {
		name   string
		offers []status
		want   plan
	}{
		{"the longest", []status{offerOf(1, 4, 10, 4), offerOf(2, 4, 12, 4), offerOf(3, 4, 11, 4)}, plan{Source: 2, Log: position{4, 12}, Epoch: 4}},
		{"a later epoch beats a deposed leader's tail", []status{offerOf(1, 4, 99, 4), offerOf(2, 5, 12, 5)}, plan{Source: 2, Log: position{5, 12}, Epoch: 5}},
		{"a tie, and a candidate's epoch", []status{offerOf(3, 4, 10, 70), offerOf(2, 4, 10, 4)}, plan{Source: 2, Log: position{4, 10}, Epoch: 70}},
	} {
		for range 2 {
			if got := choose(c.offers); got != c.want {
				t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
			}
			slices.Reverse(c.offers)
		}
	}
}

func TestAgreementNeedsEveryVoterToStageTheSamePlan(t *testing.T) {
	with := func(node protocol.NodeID, digest string) status {
		s := offerOf(node, 4, 10, 4)
		if digest != "" {
			s.Plan = &plan{Digest: digest}
		}
		return s
	}
	own, foreign, otherVoters := with(1, "a"), with(3, "a"), with(3, "a")
	foreign.ClusterID, otherVoters.Voters = "d", otherVoters.Voters[1:]
	for _, c := range []struct {
		name  string
		third func(*agreement)
		want  string // in the error; empty for success
	}{
		{"the same plan", func(a *agreement) { a.exchanged(own, with(3, "a")) }, ""},
		{"a voter that has finished", func(a *agreement) { a.failed(3, own, errRunsKlamm) }, ""},
		{"only an offer", func(a *agreement) { a.exchanged(own, with(3, "")) }, "waiting for the voters 3"},
		{"a voter that does not know of this node's plan", func(a *agreement) { a.exchanged(with(1, ""), with(3, "a")) }, "waiting for the voters 3"},
		{"Kafka", func(a *agreement) { a.failed(3, own, errRunsKafka) }, "waiting for the voters 3"},
		{"another cluster", func(a *agreement) { a.exchanged(own, foreign) }, "waiting for the voters 3"},
		{"another plan", func(a *agreement) { a.exchanged(own, with(3, "b")) }, "other metadata"},
		{"other voters", func(a *agreement) { a.exchanged(own, otherVoters) }, "has the voters 2,3"},
		{"klamm without this node", func(a *agreement) { a.own.Plan = nil; a.failed(3, a.own, errRunsKlamm) }, "runs klamm already"},
	} {
		a := newAgreement(own)
		a.exchanged(own, with(2, "a"))
		c.third(a)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := a.await(ctx, func(string) {}, a.isSettledLocked); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}
