package snapshot

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// Store keeps Raft's snapshots as checkpoints. It implements raftlog.SnapshotStore.
type Store struct {
	fs    vfs.FS
	dir   string // __cluster_metadata-0
	log   zerolog.Logger
	parts atomic.Int64 // numbers the temporary files
}

var _ raftlog.SnapshotStore = (*Store)(nil)

// OpenStore opens the store of a metadata directory, and removes the temporary files that an
// earlier process left behind.
func OpenStore(fsys vfs.FS, dir string, log zerolog.Logger) (*Store, error) {
	if err := RemoveUnfinished(fsys, dir); err != nil {
		return nil, fmt.Errorf("open snapshots: %w", err)
	}
	return &Store{fs: fsys, dir: dir, log: log.With().Str("component", "snapshot").Logger()}, nil
}

// List returns the snapshots, highest index first. An unreadable sidecar or a missing checkpoint is
// an error. Raft's log may have been trimmed up to that snapshot, so omitting it would leave a gap.
func (s *Store) List() ([]raftlog.SnapshotMeta, error) {
	sidecars, err := s.sidecars()
	if err != nil {
		return nil, err
	}
	var metas []raftlog.SnapshotMeta
	for _, sc := range sidecars {
		path := filepath.Join(s.dir, sc.Checkpoint)
		info, err := s.fs.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("checkpoint of snapshot %s: %w", snapshotID(sc.Index, sc.Term), err)
		}
		if info.Size != sc.Size {
			return nil, fmt.Errorf("checkpoint %s has %d bytes, its snapshot %s has %d",
				path, info.Size, snapshotID(sc.Index, sc.Term), sc.Size)
		}
		metas = append(metas, sc.meta())
	}
	return metas, nil
}

// sidecars reads all sidecars, highest index first.
func (s *Store) sidecars() ([]*sidecar, error) {
	entries, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	return sidecarsAmong(s.fs, s.dir, entries)
}

func sidecarsAmong(fsys vfs.FS, dir string, entries []vfs.Entry) ([]*sidecar, error) {
	var all []*sidecar
	for _, e := range slices.Backward(entries) { // sorted by name: by index, then term
		if e.IsDir || !IsSidecar(e.Name) {
			continue
		}
		sc, err := readSidecar(fsys, filepath.Join(dir, e.Name))
		if err != nil {
			return nil, err
		}
		all = append(all, sc)
	}
	return all, nil
}

// Newest returns Raft's newest snapshot in a directory, and its checkpoint. ok is false if there is
// none. It changes nothing.
func Newest(fsys vfs.FS, dir string) (meta raftlog.SnapshotMeta, id ID, ok bool, err error) {
	sidecars, err := (&Store{fs: fsys, dir: dir}).sidecars()
	if err != nil || len(sidecars) == 0 {
		return meta, id, false, err
	}
	id, _ = ParseFileName(sidecars[0].Checkpoint) // decodeSidecar has checked it
	return sidecars[0].meta(), id, true, nil
}

// Open returns a snapshot as a stream for Restore or for a peer's sink. It verifies the whole
// checkpoint first, because Raft tries an older snapshot if Open fails, but not if a read fails.
func (s *Store) Open(id string) (raftlog.SnapshotMeta, io.ReadCloser, error) {
	sc, err := readSidecar(s.fs, filepath.Join(s.dir, id+sidecarSuffix))
	if err != nil {
		return raftlog.SnapshotMeta{}, nil, err
	}
	path := filepath.Join(s.dir, sc.Checkpoint)
	f, err := s.fs.Open(path)
	if err != nil {
		return raftlog.SnapshotMeta{}, nil, fmt.Errorf("open checkpoint: %w", err)
	}
	if err := verify(f, path, sc.Size); err != nil {
		return raftlog.SnapshotMeta{}, nil, errors.Join(err, f.Close())
	}
	src, err := reader(f)
	if err != nil {
		return raftlog.SnapshotMeta{}, nil, errors.Join(err, f.Close())
	}
	checkpoint, _ := ParseFileName(sc.Checkpoint) // decodeSidecar has checked it
	stream := io.MultiReader(strings.NewReader(string(appendPreamble(nil, checkpoint))), src)
	return sc.meta(), &openSnapshot{Reader: stream, file: f}, nil
}

type openSnapshot struct {
	io.Reader
	file vfs.File
}

func (o *openSnapshot) Close() error { return o.file.Close() }

// Create starts a snapshot, which becomes visible only when its sink is closed.
func (s *Store) Create(meta raftlog.SnapshotMeta) (raftlog.SnapshotSink, error) {
	id := snapshotID(meta.Index, meta.Term)
	part := filepath.Join(s.dir, fmt.Sprintf("%s.%d%s%s", id, s.parts.Add(1), checkpointSuffix, partSuffix))
	f, err := s.fs.Create(part)
	if err != nil {
		return nil, fmt.Errorf("create snapshot: %w", err)
	}
	return &sink{store: s, id: id, meta: meta, part: part, file: f, out: newFileWriter(f)}, nil
}

// reap removes Raft's old snapshots. It durably removes the sidecars first, so that no
// sidecar is ever without its checkpoint.
func (s *Store) reap() error {
	entries, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	sidecars, err := sidecarsAmong(s.fs, s.dir, entries)
	if err != nil || len(sidecars) <= retain {
		return err
	}
	for _, sc := range sidecars[retain:] {
		path := filepath.Join(s.dir, snapshotID(sc.Index, sc.Term)+sidecarSuffix)
		if err := s.fs.Remove(path); err != nil {
			return fmt.Errorf("remove an old snapshot: %w", err)
		}
	}
	if err := s.fs.SyncDir(s.dir); err != nil {
		return fmt.Errorf("remove old snapshots: %w", err)
	}
	oldest, _ := ParseFileName(sidecars[retain-1].Checkpoint)
	return removeCheckpoints(s.fs, s.dir, entries, func(id ID) bool { return id.compare(oldest) >= 0 })
}

// verify reads a checkpoint from end to end. Its errors name file and position.
func verify(f vfs.File, path string, size int64) error {
	if got, err := f.Size(); err != nil || got != size {
		return errors.Join(fmt.Errorf("checkpoint %s has %d bytes, want %d", path, got, size), err)
	}
	src, err := reader(f)
	if err == nil {
		err = scan(src, func(batch.Batch) error { return nil })
	}
	if err != nil {
		return fmt.Errorf("checkpoint %s: %w", path, err)
	}
	return nil
}
