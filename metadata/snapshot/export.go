package snapshot

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/storage/vfs"
)

// Export writes a checkpoint for an operator into any directory, and returns its size. The file
// has the mode 0600, and gets its name only when it is complete and synced. If the name is taken,
// Export changes nothing, and the error matches fs.ErrExist.
func Export(dir string, id ID, h Header, recs iter.Seq[record.Record]) (int64, error) {
	path := filepath.Join(dir, id.FileName())
	f, err := os.CreateTemp(dir, "."+id.FileName()+".*"+partSuffix)
	if err != nil {
		return 0, fmt.Errorf("create %s: %w", path, errors.Unwrap(err)) // without the temporary name
	}
	defer os.Remove(f.Name())
	out := bufio.NewWriterSize(f, 64<<10)
	size, err := Encode(out, id.Epoch, h, recs)
	if err == nil {
		err = errors.Join(out.Flush(), f.Sync())
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = nameExclusively(f.Name(), path)
	}
	if err == nil {
		err = vfs.OS().SyncDir(dir)
	}
	if err != nil {
		return 0, fmt.Errorf("write %s: %w", path, err)
	}
	return size, nil
}

// nameExclusively gives a file a name that nothing has yet.
func nameExclusively(from, to string) error {
	if os.Link(from, to) == nil {
		return nil
	}
	// Either the name is taken, or the file system has no hard links. An empty file reserves it.
	reserved, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fs.ErrExist
	}
	if err != nil {
		return err
	}
	if err := errors.Join(reserved.Close(), os.Rename(from, to)); err != nil {
		return errors.Join(err, os.Remove(to))
	}
	return nil
}
