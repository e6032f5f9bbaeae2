package raftlog

import (
	"bytes"
	"testing"

	"github.com/klamm/klamm/protocol"
)

func TestAdmissionOfAVoterWithAnEmptyLog(t *testing.T) {
	ids := func(ids ...protocol.NodeID) []protocol.NodeID { return ids }
	for name, c := range map[string]struct {
		census           census
		unattended, hand bool
	}{
		"all voters are empty":                   {census{voters: 3}, true, true},
		"one does not respond":                   {census{voters: 3, silent: ids(2)}, false, true},
		"one has other voters":                   {census{voters: 3, differing: ids(2)}, false, false},
		"one knew another disk":                  {census{voters: 3, refusing: ids(2), holding: ids(3), known: true}, false, false},
		"one with entries knows this disk":       {census{voters: 3, silent: ids(2), holding: ids(3), known: true}, true, true},
		"a minority has entries":                 {census{voters: 5, holding: ids(2, 3)}, false, true},
		"a majority has entries":                 {census{voters: 5, holding: ids(2, 3, 4)}, true, true},
		"a majority has entries, one is missing": {census{voters: 5, holding: ids(2, 3, 4), silent: ids(5)}, false, true},
	} {
		if unattended, hand := c.census.admits(true), c.census.admits(false); unattended != c.unattended || hand != c.hand {
			t.Errorf("%s: admitted if formatted unattended: %v, by hand: %v; want %v and %v", name, unattended, hand, c.unattended, c.hand)
		}
	}
}

func TestInquiryIsReadBack(t *testing.T) {
	want := hello{Cluster: "c", Caller: peerID{Node: 1, Directory: protocol.UUID{1}}, Want: peerID{Node: 2}, Store: protocol.UUID{2}, Inquiry: true}
	if got, err := readHello(bytes.NewReader(want.encode()[len(Preface):])); err != nil || got != want {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
