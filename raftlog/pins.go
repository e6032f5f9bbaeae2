package raftlog

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
)

// pins remembers the first directory ID seen for each voter whose server ID has none, and refuses
// any other. Another directory ID means a disk that lacks the voter's votes and entries.
type pins struct {
	logs *logStore
	// respondToInquiry responds to a voter with an empty log, based on these pins.
	respondToInquiry func(hello) welcome

	mu   sync.Mutex
	seen map[protocol.NodeID]protocol.UUID
}

func pinKey(id protocol.NodeID) []byte { return fmt.Appendf(nil, "Directory/%d", id) }

func openPins(logs *logStore, voters []Voter) (*pins, error) {
	p := &pins{logs: logs, seen: make(map[protocol.NodeID]protocol.UUID)}
	for _, v := range voters {
		raw, err := logs.db.Get(pinKey(v.ID))
		if err != nil {
			if isNotFound(err) {
				continue
			}
			return nil, fmt.Errorf("raft store: read the directory id of node %d: %w", v.ID, err)
		}
		if len(raw) != 16 {
			return nil, fmt.Errorf("raft store: the directory id of node %d has %d bytes", v.ID, len(raw))
		}
		p.seen[v.ID] = protocol.UUID(raw)
	}
	return p, nil
}

// of returns the directory id pinned for a node, or zero.
func (p *pins) of(id protocol.NodeID) protocol.UUID {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.seen[id]
}

// check pins a peer's directory ID on first contact, and later refuses any other.
func (p *pins) check(who peerID) error {
	if who.Directory == protocol.ZeroUUID {
		return fmt.Errorf("node %d has no directory id", who.Node)
	}
	p.mu.Lock()
	pinned, ok := p.seen[who.Node]
	if !ok {
		p.seen[who.Node], pinned = who.Directory, who.Directory
	}
	p.mu.Unlock()
	if !ok {
		err := p.logs.write("pin a directory id", func() error {
			return p.logs.db.Set(pinKey(who.Node), who.Directory[:])
		})
		if err != nil {
			return err
		}
	}
	if pinned != who.Directory {
		return fmt.Errorf("node %d has directory %s, expected %s: a wiped or foreign disk may not take a voter's place",
			who.Node, who.Directory, pinned)
	}
	return nil
}

func endpointKey(id protocol.NodeID) []byte { return fmt.Appendf(nil, "Endpoint/%d", id) }

// lastEndpoint returns where a node was when the metadata log last listed it as a voter.
func (p *pins) lastEndpoint(id protocol.NodeID) (string, bool) {
	raw, err := p.logs.db.Get(endpointKey(id))
	return string(raw), err == nil
}

func (p *pins) recordEndpoint(v Voter) error {
	if known, _ := p.lastEndpoint(v.ID); known == v.Endpoint {
		return nil
	}
	return p.logs.write("record an endpoint", func() error { return p.logs.db.Set(endpointKey(v.ID), []byte(v.Endpoint)) })
}

func storeKey(id raft.ServerID) []byte { return []byte("Store/" + string(id)) }

// checkStore pins a member's store ID on first contact. It refuses a voter with another store ID,
// because that voter's disk was wiped, whatever its directory ID. A non-voter has no votes to lose,
// so its pin is replaced. Non-members are not pinned, because callers can invent any number of IDs.
func (p *pins) checkStore(id raft.ServerID, store protocol.UUID, member, votes bool) error {
	if !member {
		return nil
	}
	raw, err := p.logs.db.Get(storeKey(id))
	known := err == nil && len(raw) == len(store)
	switch {
	case err != nil && !isNotFound(err):
		return fmt.Errorf("raft store: read the store of server %s: %w", id, err)
	case known && protocol.UUID(raw) == store:
		return nil
	case known && votes:
		return fmt.Errorf("voter %s has an empty or foreign %s: a wiped disk may not take a voter's place; "+
			"format it with --no-initial-controllers, then run klamm cluster quorum replace", id, sidefile.RaftStore.Name)
	}
	return p.logs.write("pin a store", func() error { return p.logs.db.Set(storeKey(id), store[:]) })
}

// replace pins a voter's directory and store, whatever was pinned before.
func (p *pins) replace(who peerID, id raft.ServerID, store protocol.UUID) error {
	byNode := peerOf(id).Directory == protocol.ZeroUUID
	if byNode && p.of(who.Node) != who.Directory {
		err := p.logs.write("pin a directory id", func() error { return p.logs.db.Set(pinKey(who.Node), who.Directory[:]) })
		if err != nil {
			return err
		}
		p.mu.Lock()
		p.seen[who.Node] = who.Directory
		p.mu.Unlock()
	}
	return p.checkStore(id, store, true, false)
}

// standingOf compares the caller of an inquiry with the pins, without changing them.
func (p *pins) standingOf(h hello) (standing, error) {
	if pinned := p.of(h.Caller.Node); !h.ByDirectory && pinned != protocol.ZeroUUID && pinned != h.Caller.Directory {
		return standingReplaced, nil
	}
	switch raw, err := p.logs.db.Get(storeKey(h.server())); {
	case isNotFound(err):
		return standingUnknown, nil
	case err != nil:
		return "", fmt.Errorf("raft store: read the store of server %s: %w", h.server(), err)
	case bytes.Equal(raw, h.Store[:]):
		return standingKnown, nil
	}
	return standingReplaced, nil
}
