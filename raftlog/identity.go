package raftlog

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
)

// A server ID is the node ID in a static quorum, and NODE:DIRECTORY in a dynamic one. In a dynamic
// quorum a wiped disk is therefore a different server, which is not expected to have the old
// server's votes and entries. A voter keeps its original server ID when a static quorum becomes
// dynamic, until it is removed. The pins then identify its directory.

// serverID returns a node's server ID in a static quorum. The server address is the same string, so
// a voter that moves to another endpoint stays the same voter. It also lets the preface check that
// a connection reached the intended server, which the library does not check.
func serverID(id protocol.NodeID) raft.ServerID {
	return raft.ServerID(strconv.FormatInt(int64(id), 10))
}

// server returns a peer's server ID.
func (p peerID) server() raft.ServerID {
	if p.Directory == protocol.ZeroUUID {
		return serverID(p.Node)
	}
	return serverID(p.Node) + ":" + raft.ServerID(p.Directory.String())
}

// peerOf is the inverse of server. It returns NoNode for a malformed ID.
func peerOf(id raft.ServerID) peerID {
	none := peerID{Node: protocol.NoNode}
	node, directory, dynamic := strings.Cut(string(id), ":")
	n, err := strconv.ParseInt(node, 10, 32)
	if err != nil || n < 0 {
		return none
	}
	p := peerID{Node: protocol.NodeID(n)}
	if dynamic {
		if p.Directory, err = protocol.ParseUUID(directory); err != nil || p.Directory == protocol.ZeroUUID {
			return none
		}
	}
	return p
}

func nodeOf(id raft.ServerID) protocol.NodeID { return peerOf(id).Node }

func (v Voter) peer() peerID { return peerID{Node: v.ID, Directory: v.DirectoryID} }

// keyServer holds this store's server ID. A store without it was created when server IDs were
// always node IDs.
const keyServer = "Server"

// openServer returns this node's server ID, and records it in a new store.
func openServer(cfg *Config, logs *logStore) (raft.ServerID, error) {
	raw, err := logs.db.Get([]byte(keyServer))
	switch {
	case err == nil:
		id := raft.ServerID(raw)
		if p := peerOf(id); p.Node != cfg.NodeID || (p.Directory != protocol.ZeroUUID && p.Directory != cfg.DirectoryID) {
			return "", fmt.Errorf("%s belongs to Raft server %q, but this is node %d, directory %s", sidefile.RaftStore.Name, id, cfg.NodeID, cfg.DirectoryID)
		}
		return id, nil
	case !isNotFound(err):
		return "", fmt.Errorf("raft store: read the server id: %w", err)
	}
	_, err = logs.db.Get([]byte(keyIdentity))
	if err != nil && !isNotFound(err) {
		return "", fmt.Errorf("raft store: read its owner: %w", err)
	}
	id := serverID(cfg.NodeID)
	if isNew := err != nil; isNew && !cfg.static() {
		id = cfg.serverByDirectory()
	}
	return id, storeServer(logs, id)
}

// errReadmitted ends the session of a node that must change its server ID.
var errReadmitted = errors.New("this node was added again, under its directory ID")

// isReadmitted reports whether a former static voter, which was removed, has been added again. Like
// any new member it is then known by its directory. Under its old ID it could never lead.
func (s *session) isReadmitted() bool {
	_, asOwn := s.member(s.own)
	_, byDirectory := s.member(s.e.cfg.serverByDirectory())
	return byDirectory && !asOwn
}

func (c *Config) serverByDirectory() raft.ServerID {
	return peerID{Node: c.NodeID, Directory: c.DirectoryID}.server()
}

func storeServer(logs *logStore, id raft.ServerID) error {
	return logs.write("set the server id", func() error { return logs.db.Set([]byte(keyServer), []byte(id)) })
}

// keyStore holds the ID of this store. Running the same format command on an empty disk reproduces
// the directory ID, but the new raft.db lacks the old votes and entries, and gets a different store
// ID.
const keyStore = "Store"

// openStoreID returns the store's ID, and generates one for a new store.
func openStoreID(logs *logStore) (id protocol.UUID, err error) {
	raw, err := logs.db.Get([]byte(keyStore))
	switch {
	case err == nil && len(raw) == len(id):
		return protocol.UUID(raw), nil
	case err == nil:
		return id, fmt.Errorf("raft store: its id has %d bytes", len(raw))
	case !isNotFound(err):
		return id, fmt.Errorf("raft store: read its id: %w", err)
	}
	id = protocol.NewUUID()
	return id, logs.write("set the store's id", func() error { return logs.db.Set([]byte(keyStore), id[:]) })
}

var errLostStore = errors.New(sidefile.RaftStore.Name + " is gone or new, and " +
	sidefile.RaftMark.Name + " shows that one existed: its votes are lost. " +
	"Restore it from a copy, or format another directory and let it join")
