package storage

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// A file system may take different names for equal. That of a Mac ignores case, so the path of the partition
// Orders-0 leads to the directory of orders-0. Only a listing shows the name that a directory really has.

// checkOwnName returns an error unless the existing path of a partition in a log directory leads to an entry with
// exactly the partition's name. The error wraps errNameConflict if the entry has another name. The caller holds changing.
func (s *Store) checkOwnName(d *Dir, tp protocol.TopicPartition) error {
	name := tp.String()
	entries, err := s.fs.ReadDir(d.path)
	if err != nil {
		return fmt.Errorf("%w: look for %s: %w", protocol.ErrKafkaStorageError, name, err)
	}
	if slices.ContainsFunc(entries, func(e vfs.Entry) bool { return e.Name == name }) {
		return nil
	}
	other := "another directory"
	if i := slices.IndexFunc(entries, func(e vfs.Entry) bool { return strings.EqualFold(e.Name, name) }); i >= 0 {
		other = entries[i].Name
	}
	return fmt.Errorf("the log directory %s cannot hold %s beside %s, because %w. Delete whichever of the two topics you do not need, "+
		"or keep their replicas on different volumes; if a move has brought them together, cancel it", d.path, name, other, errNameConflict)
}

const errNameConflict = unopenedError("its volume does not tell the two names apart")

// checkNoConflict returns an error if a directory of another name is in the way of a partition. It leaves a disk
// that fails to the write that follows.
func (s *Store) checkNoConflict(d *Dir, tp protocol.TopicPartition) error {
	if _, err := s.fs.Stat(filepath.Join(d.path, tp.String())); err != nil {
		return nil
	}
	return s.checkOwnName(d, tp)
}
