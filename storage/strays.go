package storage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// Stray is a log that was set aside because it does not belong on its node any
// more: <topic>-<partition>.<id>-stray. Nothing serves it unless RestoreStray brings it
// back, and only RemoveStray removes it.
type Stray struct {
	// TopicPartition is what the directory's name says; a very long topic name is
	// cut there.
	protocol.TopicPartition
	Path    string
	TopicID protocol.UUID // zero where the log had not got it yet
	Bytes   int64         // of all its files
	Written time.Time     // when the last of its records came; zero without any
	// RecordBytes is the size of its segments.
	RecordBytes int64
	// Loss is set if this is not a whole log, but the record of a loss (kept.go).
	Loss *Loss
	// MayLackTombstones is set for the future replica of a cancelled move, which can have keys that were deleted since.
	MayLackTombstones bool
	// Err is set by Store.Strays if the directory cannot be read. Only its name is known then.
	Err error
}

// Strays lists what was set aside in a log directory. It changes nothing, and a
// node may be at work there.
func Strays(fsys vfs.FS, dir string) ([]Stray, error) {
	strays, err := listStrays(fsys, dir)
	for _, s := range strays {
		if s.Err != nil {
			return nil, s.Err
		}
	}
	return strays, err
}

func listStrays(fsys vfs.FS, dir string) ([]Stray, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	var strays []Stray
	for _, e := range entries {
		if tp, kind := parseDirName(e.Name); e.IsDir && kind == dirStray {
			s := Stray{TopicPartition: tp, Path: filepath.Join(dir, e.Name)}
			if err := s.look(fsys); errors.Is(err, fs.ErrNotExist) {
				continue // it is being removed
			} else if err != nil {
				s = Stray{TopicPartition: tp, Path: s.Path, Err: err}
			}
			strays = append(strays, s)
		}
	}
	return strays, nil
}

// Strays lists the strays of all online log directories. One that cannot be read is listed
// with its Err, so that it does not hide the others.
func (s *Store) Strays() (all []Stray, err error) {
	for _, d := range s.dirs {
		if d.Err() == nil {
			strays, dirErr := listStrays(s.fs, d.path)
			all, err = append(all, strays...), errors.Join(err, dirErr)
		}
	}
	return all, err
}

// RestoreStray makes a stray log the log of a partition that has none. It does nothing if
// a directory has the partition's name, or the stray has been removed.
func (s *Store) RestoreStray(tp protocol.TopicPartition, stray Stray) error {
	s.changing.lock(tp)
	defer s.changing.unlock(tp)
	s.creating.Lock()
	defer s.creating.Unlock()
	var home *Dir
	for _, d := range s.dirs {
		if d.Err() != nil {
			continue
		}
		isHome := filepath.Clean(d.path) == filepath.Dir(stray.Path)
		_, err := s.fs.Stat(filepath.Join(d.path, tp.String()))
		if err == nil {
			err = s.checkOwnName(d, tp)
		}
		isConflictElsewhere := errors.Is(err, errNameConflict) && !isHome
		if !errors.Is(err, fs.ErrNotExist) && !isConflictElsewhere {
			return err
		}
		if isHome {
			home = d
		}
	}
	if _, err := s.fs.Stat(stray.Path); home == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := s.forget(home, tp); err != nil {
		return err
	}
	// Its records were not synced when it was set aside, and it has missed all that came since.
	if err := sidefile.Incomplete.CreateUnsynced(s.fs, stray.Path); err != nil {
		return fmt.Errorf("restore %s: %w", stray.Path, err)
	}
	opts := s.options(home, tp)
	path := filepath.Join(home.path, tp.String())
	if err := errors.Join(s.fs.SyncDir(stray.Path), s.fs.Rename(stray.Path, path)); err != nil {
		return fmt.Errorf("restore %s: %w", stray.Path, err)
	}
	err := home.syncNames()
	var l *Log
	if err == nil {
		l, err = OpenLog(s.fs, path, opts)
	}
	if err != nil {
		// Under its own name, Create would take it for the remains of a failed creation.
		return errors.Join(fmt.Errorf("restore %s: %w", stray.Path, err), s.fs.Rename(path, stray.Path))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logs[tp], s.logCounts = l, nil
	wait.Signal(s.logsChanged)
	s.log.Info().Str("topic", tp.Topic).Int32("partition", tp.Partition).Str("path", stray.Path).Int64("end", l.LEO()).
		Msg("restored a stray log, because its partition is assigned to this broker again")
	return nil
}

// look reads sizes, times and the topic's id.
func (s *Stray) look(fsys vfs.FS) error {
	entries, err := fsys.ReadDir(s.Path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir {
			continue
		}
		path := filepath.Join(s.Path, e.Name)
		info, err := fsys.Stat(path)
		if err != nil {
			return err
		}
		s.Bytes += info.Size
		if _, ok := segment.ParseFileName(e.Name, segment.LogSuffix); ok && info.Size > 0 {
			s.RecordBytes += info.Size
			if info.Modified.After(s.Written) {
				s.Written = info.Modified
			}
		}
		if e.Name == sidefile.Loss.Name {
			data, err := vfs.ReadFile(fsys, path)
			if errors.Is(err, fs.ErrNotExist) {
				return err
			}
			if s.Loss = new(Loss); err != nil || json.Unmarshal(data, s.Loss) != nil {
				*s.Loss = Loss{Reason: sidefile.Loss.Name + " is unreadable", Time: info.Modified}
			}
		}
		if e.Name == sidefile.Move.Name {
			data, err := vfs.ReadFile(fsys, path)
			if err != nil {
				return err
			}
			s.MayLackTombstones = parseMoveID(data) == staleMoveID
		}
		if e.Name == checkpoint.PartitionMetadataFile {
			data, err := vfs.ReadFile(fsys, path)
			if err != nil {
				return err
			}
			// What can not be read is no topic's: zero.
			s.TopicID, _ = checkpoint.ParsePartitionMetadata(data)
		}
	}
	return nil
}

// RemoveStray removes a log that was set aside, and refuses everything else. A
// crash may leave part of it, still under its name.
func RemoveStray(fsys vfs.FS, path string) error {
	if _, kind := parseDirName(filepath.Base(path)); kind != dirStray {
		return fmt.Errorf("%s is not a stray log directory", path)
	}
	if err := fsys.RemoveAll(path); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}
