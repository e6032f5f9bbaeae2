package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/klamm/klamm/internal/base/scratch"
	"github.com/klamm/klamm/internal/logfile/sidefile"
)

const (
	// compactAbove is the file size from which openBolt considers compaction.
	compactAbove = 32 << 20
	// lockTimeout is how long to wait for another process to unlock the file.
	lockTimeout = time.Second
)

func boltOptions(path string) *bbolt.Options {
	o := *bbolt.DefaultOptions
	o.Timeout = lockTimeout
	// Otherwise each commit rewrites the list of free pages, at 8 bytes per page. After a burst of
	// entries has been trimmed, that is most of the cost of a commit. The price is a scan of the
	// file when it is opened.
	o.NoFreelistSync = true
	o.FreelistType = bbolt.FreelistMapType
	o.NoSync = scratch.Contains(path)
	o.NoGrowSync = o.NoSync
	return &o
}

// openBoltStore passes NoSync twice, because raftboltdb overwrites the field of Bolt's options with its own.
func openBoltStore(path string) (*raftboltdb.BoltStore, error) {
	options := boltOptions(path)
	return raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options, NoSync: options.NoSync})
}

// boltStore is a store whose writes use the ballast on a full volume. Bolt rolls a transaction
// back if it cannot write its pages, so the transaction can be repeated.
type boltStore struct {
	*raftboltdb.BoltStore
	dir string
}

func (s *boltStore) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

func (s *boltStore) StoreLogs(logs []*raft.Log) error {
	return sidefile.WithBallast(s.dir, func() error { return s.BoltStore.StoreLogs(logs) })
}

func (s *boltStore) DeleteRange(lo, hi uint64) error {
	return sidefile.WithBallast(s.dir, func() error { return s.BoltStore.DeleteRange(lo, hi) })
}

func (s *boltStore) Set(key, value []byte) error {
	return sidefile.WithBallast(s.dir, func() error { return s.BoltStore.Set(key, value) })
}

func (s *boltStore) SetUint64(key []byte, value uint64) error {
	return sidefile.WithBallast(s.dir, func() error { return s.BoltStore.SetUint64(key, value) })
}

// openBolt opens or creates the store, and compacts it if most of its pages are free.
func openBolt(dir string) (*raftboltdb.BoltStore, error) {
	path := sidefile.RaftStore.Path(dir)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || isInterruptedCreation(path) {
		if err := createBolt(path); err != nil {
			return nil, fmt.Errorf("create %s: %w", path, err)
		}
		info, err = os.Stat(path)
	}
	if err != nil {
		return nil, err
	}
	if err := checkBolt(path); err != nil {
		return nil, damagedBolt(path, err)
	}
	if info.Size() >= compactAbove {
		// On a full disk, go on with the uncompacted file.
		if err := compactBolt(path); err != nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
			return nil, fmt.Errorf("compact %s: %w", path, err)
		}
	}
	db, err := openBoltStore(path)
	if errors.Is(err, berrors.ErrTimeout) {
		return nil, fmt.Errorf("%s is locked by another process", path)
	}
	if err != nil {
		return nil, storedError(path, err)
	}
	return db, nil
}

// damagedBolt returns the error for an unusable store, with advice for the operator.
func damagedBolt(path string, err error) error {
	return fmt.Errorf("%s is damaged: %w: if other controllers hold the metadata, see "+
		"docs/operate/runbook.md#a-lost-metadata-log; on the only voter, run klamm metadata recover", path, err)
}

// compactBolt copies the live pages into a new file if at least half of the pages are free, because
// Bolt never shrinks its file. A crash during compaction leaves the old file in place.
func compactBolt(path string) error {
	src, err := bbolt.Open(path, 0o600, boltOptions(path))
	if err != nil {
		return err
	}
	defer func() { _ = src.Close() }()
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	free := int64(src.Stats().FreePageN) * int64(src.Info().PageSize)
	if free < info.Size()/2 {
		return nil
	}
	tmp := path + ".compact"
	if err := os.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dst, err := bbolt.Open(tmp, 0o600, boltOptions(tmp))
	if err != nil {
		return err
	}
	err = bbolt.Compact(dst, src, 1<<20)
	if err == nil {
		err = dst.Sync()
	}
	cerr := dst.Close()
	if err == nil {
		err = cerr
	}
	if err != nil {
		_ = os.Remove(tmp)
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// syncDir makes a directory's entries durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = scratch.Sync(d)
	cerr := d.Close()
	if err == nil {
		err = cerr
	}
	if err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}
