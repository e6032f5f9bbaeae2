package durable

import (
	"slices"
	"strings"

	"github.com/klamm/klamm/storage/vfs"
)

// Staged is a file system on which WriteFile stops at an unsynced temporary file, so that many
// files can share their syncs. The caller syncs the volume, calls Publish, and syncs it again.
// Only one goroutine may use it at a time.
type Staged struct {
	vfs.FS
	pending []nameChange
}

// nameChange is a rename, or a removal if to is empty.
type nameChange struct{ from, to string }

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error { return nil }

// Create returns a file whose Sync does nothing.
func (s *Staged) Create(path string) (vfs.File, error) {
	// A second write of a file replaces the temporary file of the first.
	s.pending = slices.DeleteFunc(s.pending, func(c nameChange) bool { return c.from == path })
	f, err := s.FS.Create(path)
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

// OpenWrite returns a file whose Sync does nothing.
func (s *Staged) OpenWrite(path string) (vfs.File, error) {
	f, err := s.FS.OpenWrite(path)
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

// Rename takes effect in Publish.
func (s *Staged) Rename(from, to string) error {
	if strings.HasPrefix(from, to) {
		to = from[:len(to)] // halves the memory that a shutdown holds for each log
	}
	s.pending = append(s.pending, nameChange{from, to})
	return nil
}

// Remove takes effect in Publish, except for a temporary file.
func (s *Staged) Remove(path string) error {
	if strings.HasSuffix(path, TempSuffix) {
		return s.FS.Remove(path)
	}
	s.pending = append(s.pending, nameChange{from: path})
	return nil
}

// SyncFiles syncs the files that Publish will rename, in place of a sync of the volume.
func (s *Staged) SyncFiles() error {
	for _, c := range s.pending {
		if c.to == "" {
			continue
		}
		if err := SyncFile(s.FS, c.from); err != nil {
			return err
		}
	}
	return nil
}

// Publish applies the renames and removals in their order, up to the first that fails.
func (s *Staged) Publish() (err error) {
	for _, c := range s.pending {
		if c.to == "" {
			err = s.FS.Remove(c.from)
		} else {
			err = s.FS.Rename(c.from, c.to)
		}
		if err != nil {
			break
		}
	}
	s.pending = nil
	return err
}
