package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/klamm/klamm/protocol"
)

// RecoveryPlan says what a recovery does, or has done.
type RecoveryPlan struct {
	ClusterID   string     `json:"clusterId"`
	Directories []Survivor `json:"directories"`
	// Chosen has the longest log.
	Chosen Survivor `json:"chosen"`
	// LaterCopies are kept copies of metadata logs that end after it. A recovery does not use them.
	LaterCopies []string `json:"laterCopies,omitempty"`
	// Voters are those of the old quorum, and Missing those of them without a directory here.
	Voters  []protocol.NodeID `json:"voters"`
	Missing []protocol.NodeID `json:"missingVoters"`
	// Uncommitted counts the last records, which may never have been committed.
	Uncommitted int64 `json:"uncommittedRecords"`
	// Epoch is the first of the new quorum.
	Epoch   int32 `json:"epoch"`
	Dynamic bool  `json:"dynamic"`
	// Setting is the line that every node's configuration needs afterwards.
	Setting string   `json:"setting"`
	Applied bool     `json:"applied"`
	Backups []string `json:"backups"`
}

// Survivor is the metadata log of a surviving node.
type Survivor struct {
	Path       string    `json:"path"`
	Node       int32     `json:"node"`
	LastOffset int64     `json:"lastOffset"`
	LastEpoch  uint64    `json:"lastEpoch"`
	Written    time.Time `json:"lastWritten,omitzero"`
	// SnapshotEnd is the end offset of the newest snapshot, or 0.
	SnapshotEnd int64 `json:"snapshotEndOffset"`
	// Store is nil if there is no Raft store, or if StoreError says why it is not usable.
	Store      *RaftStore `json:"raftStore"`
	StoreError string     `json:"raftStoreError,omitempty"`
}

// RaftStore is the term and the last entry of a raft.db.
type RaftStore struct {
	Term      uint64 `json:"term"`
	LastIndex uint64 `json:"lastIndex"`
	LastTerm  uint64 `json:"lastTerm"`
}

func (s Survivor) String() string { return fmt.Sprintf("%s (node %d)", s.Path, s.Node) }

// Plan describes the directories and what Apply would do. It changes nothing.
func (r *Recovery) Plan() *RecoveryPlan {
	best := r.best
	p := &RecoveryPlan{
		ClusterID: best.q.Meta.ClusterID, Chosen: best.describe(), Uncommitted: best.q.Unapplied, Epoch: int32(r.epoch()), Dynamic: best.q.Dynamic,
		Voters: append([]protocol.NodeID{}, best.voters()...), Missing: []protocol.NodeID{}, Backups: []string{}, LaterCopies: r.laterCopies,
	}
	for _, n := range r.nodes {
		p.Directories = append(p.Directories, n.describe())
	}
	for _, id := range p.Voters {
		if !slices.ContainsFunc(r.nodes, func(n *survivor) bool { return n.q.Meta.NodeID == id && !r.isReplacement(n) }) {
			p.Missing = append(p.Missing, id)
		}
	}
	address := best.address(r.listener)
	if p.Dynamic {
		p.Setting = "controller.quorum.bootstrap.servers=" + address
	} else {
		p.Setting = fmt.Sprintf("controller.quorum.voters=%d@%s", p.Chosen.Node, address)
	}
	return p
}

func (l *survivor) describe() Survivor {
	q := l.q
	s := Survivor{Path: l.path, Node: int32(q.Meta.NodeID), LastOffset: q.EndOffset - 1, LastEpoch: l.lastTerm(), SnapshotEnd: q.Snapshot.Offset}
	if q.LastMs >= 0 {
		s.Written = time.UnixMilli(q.LastMs).UTC()
	}
	if q.Store != nil {
		s.Store = &RaftStore{Term: q.Store.Term, LastIndex: q.Store.LastIndex, LastTerm: q.Store.LastTerm}
	} else if !errors.Is(q.StoreErr, fs.ErrNotExist) {
		s.StoreError = q.StoreErr.Error()
	}
	return s
}
