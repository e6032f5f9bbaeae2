// Package kept saves a copy of a node's metadata log before records leave it that may exist
// nowhere else, and lists those copies.
//
// A copy is a subdirectory of __cluster_metadata-0, where Kafka tolerates unknown directories. It
// holds the segments and checkpoints under their own names, so "klamm metadata dump" and the other
// offline commands read it like a log. Only an operator deletes a copy.
package kept

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	prefix     = "kept-"
	timeLayout = "20060102T150405.000000Z"
	// unfinished is the name of a copy until it is complete. The log has not changed by then.
	unfinished = "unfinished-copy"
)

// Copy is one saved metadata log.
type Copy struct {
	Path   string    `json:"path"`
	Reason string    `json:"reason"`
	Time   time.Time `json:"time"`
	Bytes  int64     `json:"bytes"`
}

// Save durably copies the log in dir, which ends at the offset end and must not change meanwhile.
// It leaves out checkpoints beyond that end, which have come from another node.
func Save(fsys vfs.FS, dir string, end int64, reason string, now time.Time) (path string, err error) {
	work := filepath.Join(dir, unfinished)
	path = filepath.Join(dir, prefix+now.UTC().Format(timeLayout))
	if err = fill(fsys, dir, work, end, reason); err == nil {
		err = fsys.Rename(work, path)
	}
	if err == nil {
		err = fsys.SyncDir(dir)
	}
	if err != nil {
		return "", fmt.Errorf("keep a copy of the metadata log in %s: %w", path, errors.Join(err, fsys.RemoveAll(work)))
	}
	return path, nil
}

func fill(fsys vfs.FS, dir, work string, end int64, reason string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	if err := errors.Join(fsys.RemoveAll(work), fsys.Mkdir(work)); err != nil {
		return err
	}
	for _, e := range entries {
		id, isCheckpoint := snapshot.ParseFileName(e.Name)
		if e.IsDir || (isCheckpoint && id.Offset > end) || (!isCheckpoint && filepath.Ext(e.Name) != ".log") {
			continue
		}
		// A checkpoint may be deleted at any time, once newer ones exist.
		if err := copyFile(fsys, filepath.Join(dir, e.Name), filepath.Join(work, e.Name)); err != nil && !(isCheckpoint && errors.Is(err, fs.ErrNotExist)) {
			return err
		}
	}
	if err := writeFile(fsys, sidefile.KeptReason.Path(work), strings.NewReader(reason+"\n")); err != nil {
		return err
	}
	return fsys.SyncDir(work)
}

func copyFile(fsys vfs.FS, from, to string) error {
	f, err := fsys.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	return writeFile(fsys, to, io.NewSectionReader(f, 0, size))
}

func writeFile(fsys vfs.FS, path string, content io.Reader) error {
	f, err := fsys.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(f, 0), content)
	return errors.Join(err, f.Sync(), f.Close())
}

// List returns the copies in a log directory, oldest first. One without a metadata log has none.
func List(logDir string) ([]Copy, error) {
	fsys, dir := vfs.OS(), filepath.Join(logDir, protocol.MetadataTopic+"-0")
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var copies []Copy
	for _, e := range entries {
		at, err := time.Parse(prefix+timeLayout, e.Name)
		if err != nil || !e.IsDir {
			continue
		}
		c := Copy{Path: filepath.Join(dir, e.Name), Time: at}
		if err := c.describe(fsys); err != nil {
			return nil, err
		}
		copies = append(copies, c)
	}
	return copies, nil
}

func (c *Copy) describe(fsys vfs.FS) error {
	files, err := fsys.ReadDir(c.Path)
	if err != nil {
		return err
	}
	for _, f := range files {
		info, err := fsys.Stat(filepath.Join(c.Path, f.Name))
		if err != nil {
			return err
		}
		c.Bytes += info.Size
	}
	reason, err := sidefile.KeptReason.Read(fsys, c.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	c.Reason = strings.TrimSpace(string(reason))
	return err
}
