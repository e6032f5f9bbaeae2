package raftlog

import (
	"slices"
	"sync"

	"github.com/klamm/klamm/protocol"
)

// voters tracks the voters and their endpoints, as well as invited nodes. The voters come from the
// metadata log once it lists them, and from the configuration before that.
type voters struct {
	configured []Voter
	log        func() []Voter // nil or empty in a static quorum

	mu      sync.Mutex
	invited []Voter // nodes that this leader replicates to, so that they can become voters
}

// dynamic reports whether the voters are in the log.
func (v *voters) dynamic() bool {
	list := v.list()
	return len(list) > 0 && list[0].DirectoryID != protocol.ZeroUUID
}

// list returns the voters, without invited nodes. The caller must not modify the result.
func (v *voters) list() []Voter {
	if v.log != nil {
		if known := v.log(); len(known) > 0 {
			return known
		}
	}
	return v.configured
}

// endpoint returns a server's endpoint. A peerID without a directory matches any directory of the
// node.
func (v *voters) endpoint(who peerID) (string, bool) {
	is := func(o Voter) bool {
		return o.ID == who.Node && (who.Directory == protocol.ZeroUUID || o.DirectoryID == who.Directory)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, known := range [][]Voter{v.list(), v.invited} {
		if i := slices.IndexFunc(known, is); i >= 0 {
			return known[i].Endpoint, true
		}
	}
	return "", false
}

func (v *voters) invite(node Voter) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.invited = append(v.invited, node)
}

func (v *voters) uninvite(node Voter) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.invited = slices.DeleteFunc(v.invited, func(o Voter) bool { return o.peer() == node.peer() })
}

func (v *voters) invitedList() []Voter {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clone(v.invited)
}
