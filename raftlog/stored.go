package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
)

// Stored is the state in the Raft store of a stopped node.
type Stored struct {
	Term  uint64
	Voted protocol.NodeID // the vote in Term, or NoNode
	// LastIndex and LastTerm describe the last entry, or the newest snapshot if no entry follows
	// it. The entry may be uncommitted.
	LastIndex, LastTerm uint64
	Voters              []protocol.NodeID // from the newest membership
	// HasChangedMembers is set if a leader has appended a membership since the snapshot, which needs a dynamic quorum.
	HasChangedMembers bool
}

// ErrInUse is returned for the store of a running node.
var ErrInUse = errors.New("a node is running on it")

// IsStoreFile reports whether a file belongs to the Raft store, not counting snapshots. Without
// these files, a node creates a new store from the metadata log.
func IsStoreFile(name string) bool {
	return name == sidefile.RaftStore.Name || name == sidefile.RaftMark.Name
}

// ReadStored reads a store without changing it. newest is the directory's newest snapshot, or zero.
// each is called with the proposals after that snapshot. The error is fs.ErrNotExist if there is no
// store, as in a directory of Apache Kafka or of a node that is not a controller.
func ReadStored(dir string, newest SnapshotMeta, each func(Entry) error) (*Stored, error) {
	path := sidefile.RaftStore.Path(dir)
	if err := checkStored(path); err != nil {
		return nil, err
	}
	db, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: storedOptions()})
	if err != nil {
		return nil, storedError(path, err)
	}
	defer db.Close()
	s, err := readStored(db, newest, each)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

func storedOptions() *bbolt.Options {
	o := boltOptions("") // Nothing is written, so the path does not matter.
	o.ReadOnly, o.Timeout = true, 100*time.Millisecond
	return o
}

// checkStored checks that a store can be read, without changing it. It holds Bolt's lock while it
// checks the pages, because pages that a node is writing can look damaged.
func checkStored(path string) error {
	if _, err := os.Stat(path); err != nil {
		return err
	}
	if isInterruptedCreation(path) {
		return fmt.Errorf("%s is empty: %w", path, fs.ErrNotExist)
	}
	db, err := bbolt.Open(path, 0o600, storedOptions())
	if err != nil {
		return storedError(path, err)
	}
	defer db.Close()
	if err := checkBolt(path); err != nil {
		return damagedBolt(path, err)
	}
	return db.View(func(tx *bbolt.Tx) error {
		if tx.Bucket([]byte("logs")) == nil || tx.Bucket([]byte("conf")) == nil {
			return fmt.Errorf("%s is empty: %w", path, fs.ErrNotExist)
		}
		return nil
	})
}

func storedError(path string, err error) error {
	switch {
	case errors.Is(err, berrors.ErrTimeout):
		return fmt.Errorf("%s: %w", path, ErrInUse)
	case errors.Is(err, berrors.ErrInvalid) || errors.Is(err, berrors.ErrChecksum) || errors.Is(err, berrors.ErrVersionMismatch):
		return damagedBolt(path, err)
	}
	return fmt.Errorf("open %s: %w", path, err)
}

func readStored(db Store, newest SnapshotMeta, each func(Entry) error) (*Stored, error) {
	s := &Stored{Voted: protocol.NoNode, LastIndex: newest.Index, LastTerm: newest.Term}
	var err error
	if s.Term, err = db.GetUint64([]byte(keyCurrentTerm)); err != nil && !isNotFound(err) {
		return nil, err
	}
	vote, err := db.Get([]byte(keyVote))
	if err != nil && !isNotFound(err) {
		return nil, err
	}
	if len(vote) > 8 && binary.BigEndian.Uint64(vote) == s.Term {
		s.Voted = nodeOf(raft.ServerID(vote[8:]))
	}
	var members raft.Configuration
	if newest.Index > 0 {
		if members, err = decodeConfiguration(newest.Configuration); err != nil {
			return nil, err
		}
	}
	first, err := db.FirstIndex()
	if err != nil {
		return nil, err
	}
	last, err := db.LastIndex()
	if err != nil {
		return nil, err
	}
	for index := max(first, newest.Index+1); index <= last; index++ {
		var entry raft.Log
		if err := db.GetLog(index, &entry); err != nil {
			return nil, fmt.Errorf("entry %d: %w", index, err)
		}
		s.LastIndex, s.LastTerm = entry.Index, entry.Term
		switch entry.Type {
		case raft.LogConfiguration:
			s.HasChangedMembers = s.HasChangedMembers || isLeadersMembership(&entry)
			if members, err = decodeConfiguration(entry.Data); err != nil {
				return nil, fmt.Errorf("entry %d: %w", index, err)
			}
		case raft.LogCommand:
			if err := each(Entry{Index: entry.Index, Term: entry.Term, Data: entry.Data}); err != nil {
				return nil, fmt.Errorf("entry %d: %w", index, err)
			}
		}
	}
	for _, server := range members.Servers {
		if server.Suffrage == raft.Voter {
			s.Voters = append(s.Voters, nodeOf(server.ID))
		}
	}
	return s, nil
}
