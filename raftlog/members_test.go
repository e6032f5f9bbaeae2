package raftlog

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/protocol"
)

// The membership follows the voters one change at a time. Additions come first, a removed leader
// resigns last, and a static quorum does not change.
func TestNextChange(t *testing.T) {
	dir := func(n byte) protocol.UUID { return protocol.UUID{n} }
	voter := func(id protocol.NodeID, d byte) Voter { return Voter{ID: id, DirectoryID: dir(d)} }
	member := func(v Voter, suffrage raft.ServerSuffrage) raft.Server {
		return raft.Server{Suffrage: suffrage, ID: v.peer().server()}
	}
	one, two, three, wiped := voter(1, 1), voter(2, 2), voter(3, 3), voter(2, 9)
	for _, tt := range []struct {
		name    string
		members []raft.Server
		voters  []Voter
		invited []Voter
		want    string
	}{
		{"as it is", []raft.Server{member(one, raft.Voter)}, []Voter{one}, nil, ""},
		{"an invited node is added as a non-voter", []raft.Server{member(one, raft.Voter)}, []Voter{one}, []Voter{two}, "0 of 2"},
		{"an invited node is not promoted", []raft.Server{member(one, raft.Voter), member(two, raft.Nonvoter)}, []Voter{one}, []Voter{two}, ""},
		{"an invited node is promoted once the log lists it", []raft.Server{member(one, raft.Voter), member(two, raft.Nonvoter)}, []Voter{one, two}, []Voter{two}, "1 of 2"},
		{"named and unknown", []raft.Server{member(one, raft.Voter)}, []Voter{one, two}, nil, "0 of 2"},
		{"given up", []raft.Server{member(one, raft.Voter), member(two, raft.Nonvoter)}, []Voter{one}, nil, "2 of 2"},
		{"removed", []raft.Server{member(one, raft.Voter), member(two, raft.Voter)}, []Voter{one}, nil, "2 of 2"},
		{"new before old", []raft.Server{member(one, raft.Voter), member(two, raft.Voter)}, []Voter{one, wiped}, nil, "0 of 2"},
		{"old once the new votes", []raft.Server{member(one, raft.Voter), member(two, raft.Voter), member(wiped, raft.Voter)}, []Voter{one, wiped}, nil, "2 of 2"},
		{"the leader itself", []raft.Server{member(one, raft.Voter), member(two, raft.Voter)}, []Voter{two}, nil, "3 of 1"},
		{"others before the leader", []raft.Server{member(one, raft.Voter), member(two, raft.Voter), member(three, raft.Voter)}, []Voter{two}, nil, "2 of 3"},
		{"static", []raft.Server{member(one, raft.Voter)}, []Voter{{ID: 1}, {ID: 2}}, nil, ""},
		{"the log lists no voters", []raft.Server{member(one, raft.Voter)}, nil, nil, ""},
	} {
		got := ""
		if next, ok := nextChange(func(v Voter) raft.ServerID { return v.peer().server() }, tt.members, tt.voters, tt.invited, one.peer().server()); ok {
			got = fmt.Sprintf("%d of %d", next.do, nodeOf(next.id))
		}
		if got != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}
