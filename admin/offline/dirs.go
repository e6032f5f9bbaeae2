package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/logfile/dirname"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// DirKind classifies a log directory.
type DirKind int

// The kinds of directories.
const (
	DirEmpty     DirKind = iota // missing, or nothing in it
	DirFormatted                // has a meta.properties
	DirForeign                  // something else is in it
)

// DirState is what a log directory looks like before anything is opened.
type DirState struct {
	Kind   DirKind
	Meta   storage.MetaProperties // of a formatted directory
	Sample string                 // some of the names in a foreign directory
	// NoRaftStore is set if there is a metadata log without raft.db, as on a broker or under Kafka.
	NoRaftStore bool
	// Unused is set if a formatted directory holds nothing but what a format writes.
	Unused bool
}

// InspectDir classifies a directory. It changes nothing.
func InspectDir(dir string) (DirState, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return DirState{Kind: DirEmpty}, nil
	}
	if err != nil {
		return DirState{}, err
	}
	var names []string
	for _, entry := range entries {
		switch entry.Name() {
		case "meta.properties":
			meta, err := storage.ReadMetaProperties(vfs.OS(), dir)
			if err != nil {
				return DirState{}, err
			}
			other, err := lacksRaftStore(dir)
			return DirState{Kind: DirFormatted, Meta: meta, NoRaftStore: other, Unused: isUnused(dir, entries)}, err
		case "meta.properties.tmp":
			// A format was killed.
		case MetadataLogDir:
			begun, err := hasLog(filepath.Join(dir, MetadataLogDir))
			if err != nil {
				return DirState{}, err
			}
			if begun {
				names = append(names, entry.Name())
			}
		default:
			// Hidden files, such as .gitkeep, are not data.
			isHiddenFile := strings.HasPrefix(entry.Name(), ".") && !entry.IsDir()
			if !isHiddenFile && !dirname.OfFileSystem(entry.Name()) {
				names = append(names, entry.Name())
			}
		}
	}
	if len(names) == 0 {
		return DirState{Kind: DirEmpty}, nil
	}
	if len(names) > 3 {
		names = append(names[:3], "…")
	}
	return DirState{Kind: DirForeign, Sample: strings.Join(names, ", ")}, nil
}

func isUnused(dir string, entries []os.DirEntry) bool {
	return !slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		if e.Name() == MetadataLogDir {
			begun, err := hasLog(filepath.Join(dir, MetadataLogDir))
			return begun || err != nil
		}
		return e.Name() != "meta.properties" && !dirname.OfFileSystem(e.Name())
	})
}

// MetadataLogDir is the name of the metadata log's directory within metadata.log.dir.
const MetadataLogDir = protocol.MetadataTopic + "-0"

// hasLog reports whether a metadata directory holds more than what a format writes.
func hasLog(metadata string) (bool, error) {
	entries, err := os.ReadDir(metadata)
	if slices.ContainsFunc(entries, showsLog) {
		return true, nil
	}
	return false, err
}

func showsLog(entry os.DirEntry) bool {
	id, isCheckpoint := snapshot.ParseFileName(entry.Name())
	return entry.Name() == sidefile.RaftStore.Name || filepath.Ext(entry.Name()) == ".log" || (isCheckpoint && id.Offset > 0) || entry.IsDir()
}

// lacksRaftStore reports whether a metadata log exists without raft.db. A first start that fails
// before Raft opens leaves an empty log and no trace of a vote, which does not count.
func lacksRaftStore(dir string) (bool, error) {
	metadata := filepath.Join(dir, MetadataLogDir)
	if _, err := os.Stat(sidefile.RaftStore.Path(metadata)); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	entries, err := os.ReadDir(metadata)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if !slices.ContainsFunc(entries, showsLog) {
		return false, err
	}
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		return (showsLog(e) && !isEmptyFirstSegment(e)) || e.Name() == sidefile.QuorumState.Name || raftlog.IsStoreFile(e.Name())
	}), err
}

func isEmptyFirstSegment(entry os.DirEntry) bool {
	info, err := entry.Info()
	return err == nil && info.Size() == 0 && entry.Name() == "00000000000000000000.log"
}

// InvalidError is a mistake in the options or the configuration that the caller gave.
type InvalidError struct{ error }

// Unwrap returns the cause.
func (e *InvalidError) Unwrap() error { return e.error }

func invalidf(format string, args ...any) error { return &InvalidError{fmt.Errorf(format, args...)} }

// Lock locks a log directory as a node does, so that neither klamm nor Kafka starts on it.
func Lock(dir string) (unlock func(), err error) {
	path := filepath.Join(dir, sidefile.LockName)
	lock, err := vfs.OS().Lock(path)
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("a process holds %s: stop its node first", dir)
	} else if err != nil {
		return nil, err
	}
	return func() {
		// A lock file that remains does no harm.
		_ = os.Remove(path)
		_ = lock.Close()
	}, nil
}
