package migrate

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// These directories are inside the metadata log's, where Kafka tolerates unknown names.
const (
	kafkaBackup = "migration-kafka"
	klammBackup = "migration-klamm"
	stagingDir  = "migration-staged"
)

// workspace is the locked directories of a stopped node.
type workspace struct {
	cfg     *config.Config
	dir     string // of the metadata log
	meta    storage.MetaProperties
	state   *state // nil unless a migration is in progress
	unlocks []func()
	// afterChange is called after each change on disk. Tests fail it to simulate a crash.
	afterChange func() error
}

func openWorkspace(cfg *config.Config, afterChange func() error) (_ *workspace, err error) {
	w := &workspace{cfg: cfg, dir: filepath.Join(cfg.Dirs.Metadata, offline.MetadataLogDir), afterChange: afterChange}
	if afterChange == nil {
		w.afterChange = func() error { return nil }
	}
	if w.meta, err = storage.ReadMetaProperties(vfs.OS(), cfg.Dirs.Metadata); err != nil {
		return nil, fmt.Errorf("%w; check log.dirs and metadata.log.dir in %s", err, cfg.File)
	}
	if w.meta.NodeID != cfg.Node.ID {
		return nil, fmt.Errorf("%s belongs to node %d, and %s says node.id=%d", cfg.Dirs.Metadata, w.meta.NodeID, cfg.File, cfg.Node.ID)
	}
	// Files that root creates would be read-only for the node.
	if info, err := os.Stat(w.dir); err == nil {
		if owner, ok := system.OwnerUnderRoot(info); ok {
			return nil, fmt.Errorf("%s belongs to the user with ID %d; run the command as that user, not as root", w.dir, owner)
		}
	}
	for _, dir := range cfg.Dirs.All() {
		unlock, err := offline.Lock(dir)
		if err != nil {
			w.close()
			return nil, err
		}
		w.unlocks = append(w.unlocks, unlock)
	}
	if w.state, err = readState(w.dir); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

func (w *workspace) close() {
	for _, unlock := range w.unlocks {
		unlock()
	}
}

func (w *workspace) path(names ...string) string {
	return filepath.Join(append([]string{w.dir}, names...)...)
}

// hasRaftStore reports whether the metadata log is that of a klamm controller.
func (w *workspace) hasRaftStore() (bool, error) {
	entries, err := os.ReadDir(w.dir)
	if err != nil {
		return false, fmt.Errorf("%w; the controller must have run in its quorum before", err)
	}
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return raftlog.IsStoreFile(e.Name()) }), nil
}

// describe returns the node's status and the addresses of the other voters, from its files.
func (w *workspace) describe() (*state, error) {
	q, err := inspect.LoadHeldQuorum(w.cfg.Dirs.Metadata)
	if err != nil {
		return nil, err
	}
	s := &state{Version: fenceVersion, Addresses: make(map[protocol.NodeID]string), Status: status{
		ClusterID: w.meta.ClusterID, Node: w.meta.NodeID, Log: position{q.LastEpoch, q.EndOffset}, Epoch: q.NewestEpoch(),
	}}
	for _, m := range q.Members {
		s.Status.Voters = append(s.Status.Voters, voter{m.ID, m.DirectoryID})
		for i, e := range m.Endpoints {
			if i == 0 || e.Name == w.cfg.Listeners.ControllerNames[0] {
				s.Addresses[m.ID] = e.Address()
			}
		}
	}
	if !q.Dynamic {
		for _, v := range w.cfg.Quorum.Voters {
			s.Status.Voters, s.Addresses[v.ID] = append(s.Status.Voters, voter{ID: v.ID}), v.Address()
		}
	}
	slices.SortFunc(s.Status.Voters, func(a, b voter) int { return cmp.Compare(a.ID, b.ID) })
	delete(s.Addresses, w.meta.NodeID)
	if s.Original, err = sidefile.QuorumState.Read(vfs.OS(), w.dir); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return s, err
}

// isVoter reports whether this node, with this directory, is among the voters.
func (w *workspace) isVoter() bool {
	voters := w.state.Status.Voters
	return slices.Contains(voters, voter{ID: w.meta.NodeID}) || slices.Contains(voters, voter{w.meta.NodeID, w.meta.DirectoryID})
}

// advance records that a phase is complete.
func (w *workspace) advance(to phase) error {
	w.state.Phase = to
	raw, err := json.Marshal(w.state)
	if err != nil {
		return err
	}
	return w.replaceState(raw)
}

func (w *workspace) replaceState(content []byte) error {
	if err := sidefile.QuorumState.Replace(vfs.OS(), w.dir, content); err != nil {
		return err
	}
	return w.afterChange()
}

// move moves the files of a directory that are selected by name into another, which it creates.
func (w *workspace) move(from, to string, selected func(name string) bool) error {
	entries, err := os.ReadDir(from)
	if err == nil {
		err = os.MkdirAll(to, 0o755)
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() || !selected(e.Name()) {
			continue
		}
		if err := errors.Join(os.Rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())), w.afterChange()); err != nil {
			return err
		}
	}
	return errors.Join(vfs.OS().SyncDir(to), vfs.OS().SyncDir(from))
}

// writeFile creates a file and syncs it.
func writeFile(path string, content io.Reader) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Sync(), f.Close())
}

// withLog recovers and replays the metadata log in dir, calls do, and syncs the log.
func withLog(dir string, do func(*replay.Replayer, *snapshot.Store) error) (err error) {
	log, err := storage.OpenLog(vfs.OS(), dir, storage.LogOptions{Config: storage.DefaultLogConfig(), TopicID: protocol.MetadataTopicID, Log: zerolog.Nop()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Flush(log.LEO()), log.Close()) }()
	replayer, err := replay.New(replay.Config{Log: log, FS: vfs.OS(), Dir: dir}, zerolog.Nop())
	if err != nil {
		return err
	}
	snapshots, err := snapshot.OpenStore(vfs.OS(), dir, zerolog.Nop())
	if err != nil {
		return err
	}
	return do(replayer, snapshots)
}
