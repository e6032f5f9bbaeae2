package inspect

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// part is a segment or a checkpoint, in a file or in a Copy.
type part struct {
	path string
	open func() (io.ReadCloser, error)
	// listed is set if the file was found in a directory, and not named by the user.
	listed bool
	// startsPath is set for the first part at a path. The user may name segments that are not adjacent.
	startsPath bool
	// mayGrow is set for the last segment of a directory, to which a node may be appending.
	mayGrow bool
	// isCheckpoint follows from the name, or else from the first record once that has been read.
	isCheckpoint bool
}

var segmentName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(\d{20})\.log$`) })

func isSegment(path string) bool { return segmentName().MatchString(filepath.Base(path)) }

func (p *part) checkpointID() (snapshot.ID, bool) {
	return snapshot.ParseFileName(filepath.Base(p.path))
}

func filePart(path string) *part {
	p := &part{path: path, open: func() (io.ReadCloser, error) { return os.Open(path) }}
	_, p.isCheckpoint = p.checkpointID()
	return p
}

// partsOf returns the files at a path, checkpoints first.
func partsOf(path string) ([]*part, error) {
	files, err := filesOf(path)
	if err != nil {
		return nil, err
	}
	var parts []*part
	for _, file := range files {
		p := filePart(file)
		p.listed = file != path
		parts = append(parts, p)
	}
	parts[0].startsPath = true
	last := parts[len(parts)-1]
	last.mayGrow = isSegment(last.path) && (last.listed || !hasLaterSegment(path))
	return parts, nil
}

func hasLaterSegment(path string) bool {
	entries, _ := os.ReadDir(filepath.Dir(path)) // a directory that cannot be listed shows none
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return isSegment(e.Name()) && e.Name() > filepath.Base(path) })
}

// filesOf returns the paths of a metadata log's checkpoints, and then those of its segments. If path
// is a file, it returns only that.
func filesOf(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	if inner, ok := metadataLogIn(path); ok {
		path = inner
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	var checkpoints, segments []string
	for _, e := range entries { // sorted by name, which is by offset
		switch _, isCheckpoint := snapshot.ParseFileName(e.Name()); {
		case isCheckpoint:
			checkpoints = append(checkpoints, filepath.Join(path, e.Name()))
		case isSegment(e.Name()):
			segments = append(segments, filepath.Join(path, e.Name()))
		}
	}
	if len(checkpoints)+len(segments) == 0 {
		return nil, noLogError(path, entries)
	}
	return append(checkpoints, segments...), nil
}

// metadataLogIn returns the directory of the metadata log in a log directory, and whether it exists.
func metadataLogIn(logDir string) (string, bool) {
	dir := filepath.Join(logDir, protocol.TopicPartition{Topic: protocol.MetadataTopic}.String())
	info, err := os.Stat(dir)
	return dir, err == nil && info.IsDir()
}

// noLogError is the error for a directory without a metadata log. It names the subdirectories that have one.
func noLogError(dir string, entries []os.DirEntry) error {
	var logDirs []string
	for _, e := range entries {
		below := filepath.Join(dir, e.Name())
		if _, ok := metadataLogIn(below); ok {
			logDirs = append(logDirs, termsafe.Line(below))
		}
	}
	advice := ""
	if len(logDirs) > 0 {
		advice = "; use the log directory " + strings.Join(logDirs, " or ")
	}
	return fmt.Errorf("%s holds no segment and no checkpoint of a metadata log%s", dir, advice)
}

// RawSource is a Source that also offers its checkpoints undecoded.
type RawSource interface {
	Source
	// CheckpointBytes returns the contents of a checkpoint.
	CheckpointBytes(id snapshot.ID) io.Reader
}

// Copy holds what a node offers of its metadata log, in memory. Printing it cannot time out, and
// a download that is repeated after a failure prints nothing twice.
type Copy struct{ parts []*part }

// Download copies the checkpoints and the log of a RawSource. The copy has one segment, and its
// parts have the names that their files would have.
func Download(src Source) (*Copy, error) {
	raw, ok := src.(RawSource)
	if !ok {
		return nil, errors.New("the source does not offer the bytes of its checkpoints")
	}
	return again(func() (*Copy, error) {
		extent, err := src.Extent()
		if err != nil {
			return nil, err
		}
		c, from := &Copy{}, extent.Start
		for _, id := range extent.Checkpoints {
			data, err := io.ReadAll(raw.CheckpointBytes(id))
			if err != nil {
				return nil, fmt.Errorf("read the snapshot at offset %d: %w", id.Offset, err)
			}
			c.add(id.FileName(), [][]byte{data})
			if extent.NewestOnly && extent.Start > 0 {
				from = id.Offset
			}
		}
		if extent.NewestOnly {
			from = max(from, 1) // a controller cannot be asked for offset 0
		}
		return c, c.addLog(src, from)
	})
}

func (c *Copy) addLog(src Source, from int64) error {
	var batches [][]byte
	err := src.ReadLog(from, func(b batch.Batch) error {
		batches = append(batches, slices.Clone(b))
		return nil
	})
	if len(batches) > 0 {
		c.add(fmt.Sprintf("%020d.log", batch.Batch(batches[0]).BaseOffset()), batches)
	}
	return err
}

func (c *Copy) add(name string, pieces [][]byte) {
	p := &part{path: name, open: func() (io.ReadCloser, error) {
		readers := make([]io.Reader, len(pieces))
		for i, piece := range pieces {
			readers[i] = bytes.NewReader(piece)
		}
		return io.NopCloser(io.MultiReader(readers...)), nil
	}}
	_, p.isCheckpoint = p.checkpointID()
	c.parts = append(c.parts, p)
}

// Dump is DumpMatching for a copy.
func (c *Copy) Dump(w io.Writer, opts Options, filter Filter) error {
	var parts []*part
	for _, p := range c.parts {
		parts = append(parts, new(*p)) // reading modifies a part
	}
	return dump(w, parts, opts, filter)
}
