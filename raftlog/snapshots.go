package raftlog

import (
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/hashicorp/raft"
)

// errSnapshotLoop ends a session whose view of the log is out of date; see repairLog.
var errSnapshotLoop = errors.New("the Raft log conflicts with an installed snapshot")

// snapshotStore is the library's view of a SnapshotStore.
type snapshotStore struct {
	store SnapshotStore
	fail  *failure
}

// snapshotReader carries a snapshot's metadata to fsm.Restore, to which the library passes only a
// reader.
type snapshotReader struct {
	io.ReadCloser
	meta SnapshotMeta
}

func (s *snapshotStore) Create(
	_ raft.SnapshotVersion, index, term uint64, c raft.Configuration, configurationIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	return s.store.Create(SnapshotMeta{
		Index:              index,
		Term:               term,
		Configuration:      raft.EncodeConfiguration(c),
		ConfigurationIndex: configurationIndex,
	})
}

// List returns only the newest snapshot. Given several, the library would fall back to an older one
// if the newest is damaged, and would then lack the entries that were trimmed after the newest was
// taken. The node stops instead.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	metas, err := s.store.List()
	if err != nil || len(metas) == 0 {
		return nil, err
	}
	m, err := libraryMeta(metas[0])
	if err != nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{m}, nil
}

// Open opens a snapshot. Failing to open the newest one is fatal, because the node would stay
// leader and starve every follower that needs it (#522).
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, r, err := s.store.Open(id)
	if err != nil {
		err = fmt.Errorf("open snapshot %s: %w", id, err)
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
			return nil, nil, err // the snapshot is intact, and the library retries
		}
		if metas, lerr := s.store.List(); lerr != nil || (len(metas) > 0 && metas[0].ID == id) {
			s.fail.set(err)
		}
		return nil, nil, err
	}
	m, err := libraryMeta(meta)
	if err != nil {
		_ = r.Close()
		return nil, nil, err
	}
	return m, &snapshotReader{ReadCloser: r, meta: meta}, nil
}

func libraryMeta(m SnapshotMeta) (*raft.SnapshotMeta, error) {
	c, err := decodeConfiguration(m.Configuration)
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", m.ID, err)
	}
	return &raft.SnapshotMeta{
		Version:            raft.SnapshotVersionMax,
		ID:                 m.ID,
		Index:              m.Index,
		Term:               m.Term,
		Configuration:      c,
		ConfigurationIndex: m.ConfigurationIndex,
		Size:               m.Size,
	}, nil
}

// checkConnected refuses a log that does not continue the newest snapshot, as after a snapshot was
// removed by hand. The library would panic, or not notice.
func checkConnected(logs *logStore, snaps *snapshotStore) error {
	metas, err := snaps.store.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	var covered uint64
	if len(metas) > 0 {
		covered = metas[0].Index
	}
	last, err := logs.db.LastIndex()
	if err != nil {
		return fmt.Errorf("raft store: read the last index: %w", err)
	}
	if last <= covered {
		return nil
	}
	var entry raft.Log
	err = logs.db.GetLog(covered+1, &entry)
	if errors.Is(err, raft.ErrLogNotFound) {
		return fmt.Errorf("the Raft log goes to entry %d, but entry %d, the first after the newest snapshot, is missing", last, covered+1)
	}
	if err != nil {
		return fmt.Errorf("raft store: read entry %d: %w", covered+1, err)
	}
	return nil
}
