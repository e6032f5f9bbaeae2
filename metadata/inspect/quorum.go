package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// Quorum is the quorum state in the files of one node.
type Quorum struct {
	Dir string // the metadata log's directory, or the one file that was read
	// Meta identifies the log directory's owner, and Running reports whether a process has locked
	// it. They are nil and false if there is only the metadata log.
	Meta    *storage.MetaProperties
	Running bool

	raftlog.Election // from quorum-state
	// Dynamic reports whether the voters are in the log (kraft.version 1). Members then lists them.
	Dynamic bool
	Members []record.Voter

	// StartOffset and EndOffset are the bounds of the log, and LastEpoch is the epoch of its last
	// record. They include the records that Raft has stored but not applied, which Unapplied
	// counts.
	StartOffset, EndOffset int64
	LastEpoch              protocol.ControllerEpoch
	LastMs                 int64 // when the last record was written, or −1
	Unapplied              int64

	// Snapshot is the newest checkpoint. HasSnapshot is false if there is none.
	Snapshot     snapshot.ID
	SnapshotSize int64
	HasSnapshot  bool

	// Store is Raft's store. If it is nil, StoreErr says why: fs.ErrNotExist if the node has none,
	// or raftlog.ErrInUse if the node is running.
	Store    *raftlog.Stored
	StoreErr error
}

// NewestEpoch returns the newest epoch that the node has seen.
func (q *Quorum) NewestEpoch() protocol.ControllerEpoch {
	epoch := max(q.Election.Epoch, q.LastEpoch)
	if q.Store != nil {
		epoch = max(epoch, protocol.ControllerEpoch(q.Store.Term))
	}
	return epoch
}

// LoadQuorum reads the quorum state from a log directory, the metadata log's directory, or a single
// file.
func LoadQuorum(path string) (*Quorum, error) {
	return again(func() (*Quorum, error) { return loadQuorum(path, false) })
}

// LoadHeldQuorum is like LoadQuorum, for a caller that has locked the directory itself.
func LoadHeldQuorum(path string) (*Quorum, error) { return loadQuorum(path, true) }

func loadQuorum(path string, held bool) (*Quorum, error) {
	files, err := filesOf(path)
	if err != nil {
		return nil, err
	}
	q := &Quorum{Dir: filepath.Dir(files[0]), LastMs: -1, StoreErr: fs.ErrNotExist}
	q.Leader, q.Voted = protocol.NoNode, protocol.NoNode
	if files[0] == path {
		q.Dir = path
		return q, q.readLog(files)
	}
	if err := q.readOwner(); err != nil {
		return nil, err
	}
	q.Running = q.Running && !held
	if q.Election, _, err = raftlog.ReadElection(q.Dir); err != nil {
		return nil, err
	}
	if err := q.readLog(files); err != nil {
		return nil, err
	}
	q.readStore()
	return q, nil
}

// readOwner reads the log directory that contains the metadata log.
func (q *Quorum) readOwner() error {
	above := filepath.Dir(q.Dir)
	meta, err := storage.ReadMetaProperties(vfs.OS(), above)
	if errors.Is(err, storage.ErrNotFormatted) {
		return nil
	}
	if err != nil {
		return err
	}
	q.Meta = &meta
	q.Running, err = storage.Held(above)
	return err
}

// readLog finds the bounds of the log and the voters.
func (q *Quorum) readLog(files []string) error {
	var segments []string
	var newest string // the bootstrap checkpoint, if there is no other
	for _, file := range files {
		if _, isCheckpoint := snapshot.ParseFileName(filepath.Base(file)); isCheckpoint {
			newest = file
		} else {
			segments = append(segments, file)
		}
	}
	kraft, err := q.readCheckpoint(newest)
	if err != nil {
		return err
	}
	q.EndOffset, q.LastEpoch = q.Snapshot.Offset, q.Snapshot.Epoch
	if len(segments) > 0 {
		q.StartOffset = baseOf(segments[0])
		q.EndOffset = max(q.EndOffset, baseOf(segments[len(segments)-1]))
	}
	for i, file := range segments {
		if i+1 < len(segments) && baseOf(segments[i+1]) <= q.Snapshot.Offset {
			continue
		}
		if err := q.readSegment(file, &kraft); err != nil {
			return err
		}
	}
	if q.Dynamic = kraft.Version > 0; q.Dynamic && kraft.Voters != nil {
		q.Members = kraft.Voters.Voters
	}
	return nil
}

// readCheckpoint describes a checkpoint and returns its voters. An empty path means no checkpoint.
func (q *Quorum) readCheckpoint(path string) (snapshot.Quorum, error) {
	id, ok := snapshot.ParseFileName(filepath.Base(path))
	if !ok {
		return snapshot.Quorum{}, nil
	}
	header, err := snapshot.Read(vfs.OS(), filepath.Dir(path), id, func(record.Record) error { return nil })
	if err != nil || id.Offset == 0 {
		return header.KRaft, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return header.KRaft, err
	}
	q.Snapshot, q.SnapshotSize, q.HasSnapshot = id, info.Size(), true
	q.LastMs = header.LastTimestampMs
	return header.KRaft, nil
}

func (q *Quorum) readSegment(path string, kraft *snapshot.Quorum) error {
	err := readSegment(path, q.Snapshot.Offset, true, func(b batch.Batch) error {
		if b.NextOffset() <= q.Snapshot.Offset {
			return nil
		}
		q.EndOffset, q.LastEpoch, q.LastMs = b.NextOffset(), protocol.ControllerEpoch(b.LeaderEpoch()), b.MaxTimestamp()
		if !b.IsControl() {
			return nil
		}
		return record.Each(b, func(e record.Entry) error {
			switch c := e.Control.(type) {
			case *record.KRaftVersion:
				kraft.Version = c.Version
			case *record.Voters:
				kraft.Voters = c
			}
			return nil
		})
	})
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// readStore reads Raft's store, and counts the records that are yet to be applied.
func (q *Quorum) readStore() {
	if q.Running {
		q.StoreErr = raftlog.ErrInUse
		return
	}
	newest, id, _, err := snapshot.Newest(vfs.OS(), q.Dir)
	if err != nil {
		q.StoreErr = err
		return
	}
	end, epoch, ms := id.Offset, id.Epoch, int64(-1)
	q.Store, q.StoreErr = raftlog.ReadStored(q.Dir, newest, func(e raftlog.Entry) error {
		b, _, err := batch.Next(e.Data)
		if err != nil {
			return err
		}
		if uint64(b.LeaderEpoch()) == e.Term { // replay skips the other batches
			end, epoch, ms = end+b.NextOffset()-b.BaseOffset(), protocol.ControllerEpoch(e.Term), b.MaxTimestamp()
		}
		return nil
	})
	if q.StoreErr == nil && end > q.EndOffset {
		q.Unapplied = end - q.EndOffset
		q.EndOffset, q.LastEpoch, q.LastMs = end, epoch, ms
	}
	if q.StoreErr == nil && end < q.EndOffset {
		q.StoreErr, q.Store = fmt.Errorf("out of date: it ends at offset %d, and the metadata log at offset %d", end, q.EndOffset), nil
	}
}
