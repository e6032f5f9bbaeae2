package snapshot

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/klamm/klamm/storage/vfs"
)

// Writer writes a checkpoint without a Raft sidecar: an observer's own, or one that it fetches.
type Writer struct {
	fs   vfs.FS
	dir  string
	id   ID
	part string
	file vfs.File // nil once closed
	out  *fileWriter
	size int64
}

// Create starts a checkpoint, which becomes visible only at Close.
func Create(fsys vfs.FS, dir string, id ID) (*Writer, error) {
	if id == bootstrapID {
		return nil, errors.New("create checkpoint: the log is empty")
	}
	part := filepath.Join(dir, id.FileName()+partSuffix)
	f, err := fsys.Create(part)
	if err != nil {
		return nil, fmt.Errorf("create checkpoint: %w", err)
	}
	return &Writer{fs: fsys, dir: dir, id: id, part: part, file: f, out: newFileWriter(f)}, nil
}

// Size returns the number of bytes written.
func (w *Writer) Size() int64 { return w.size }

// Write appends to the file.
func (w *Writer) Write(p []byte) (int, error) {
	n, err := w.out.Write(p)
	w.size += int64(n)
	if err != nil {
		err = fmt.Errorf("write checkpoint %s: %w", w.part, err)
	}
	return n, err
}

// Close verifies the checkpoint and publishes it. After an error it does not exist, unless it
// existed before.
func (w *Writer) Close() error {
	err := w.out.flush()
	if err == nil {
		err = verify(w.file, w.part, w.size)
	}
	if err == nil {
		err = freeze(w.file)
	}
	if err != nil {
		return errors.Join(err, w.Cancel())
	}
	f := w.file
	w.file = nil
	if err := f.Close(); err != nil {
		return fmt.Errorf("close checkpoint %s: %w", w.part, err)
	}
	return publish(w.fs, w.part, filepath.Join(w.dir, w.id.FileName()))
}

// Cancel discards what was written.
func (w *Writer) Cancel() error {
	if w.file == nil {
		return nil
	}
	f := w.file
	w.file = nil
	return errors.Join(f.Close(), w.fs.Remove(w.part))
}

// RemoveUnfinished removes the temporary files that an earlier process left behind.
func RemoveUnfinished(fsys vfs.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir || !strings.HasSuffix(e.Name, partSuffix) {
			continue
		}
		if err := fsys.Remove(filepath.Join(dir, e.Name)); err != nil {
			return fmt.Errorf("remove an unfinished snapshot: %w", err)
		}
	}
	return nil
}
