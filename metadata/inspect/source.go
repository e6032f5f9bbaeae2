package inspect

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// Source is a metadata log with its checkpoints, in files or on a running node. An error
// that matches fs.ErrNotExist means that the node has removed something since Extent.
type Source interface {
	// String names the source in errors.
	String() string
	// Extent says what the source holds now. It is called before the other methods.
	Extent() (Extent, error)
	// ReadCheckpoint passes the records of a checkpoint to each.
	ReadCheckpoint(id snapshot.ID, each func(record.Record) error) (snapshot.Header, error)
	// ReadLog passes batches to each, from the one that holds the offset or an earlier one,
	// up to the end of the log. A batch is valid only during the call.
	ReadLog(from int64, each func(batch.Batch) error) error
}

// Selective is a Source that needs only some topics. ReadImage, ReadHistory, ReadExplanation and a
// Follower skip the partitions of the others, which saves most of the memory.
type Selective interface {
	WantsPartitionsOf(topic string) bool
}

// Extent describes the contents of a Source.
type Extent struct {
	// Start is the first offset of the log, or -1 if there are only checkpoints.
	Start int64
	// Checkpoints are sorted, oldest first. NewestOnly is set if the node may have
	// older ones that it does not offer.
	Checkpoints []snapshot.ID
	NewestOnly  bool
}

// Files returns the source at a path: a directory as Dump takes it, a checkpoint, or the
// first segment.
func Files(path string) Source { return FileSet(path) }

// FileSet returns the source that consists of checkpoints and segments of one log, in any order. They
// must have their original names. For a single path, it is the same as Files. Reading several
// files fails if the epoch falls from one offset to a later one, which cannot happen within one log.
func FileSet(paths ...string) Source { return &files{paths: paths} }

type files struct {
	paths          []string
	checkpoints    []snapshot.ID // oldest first
	checkpointDirs map[snapshot.ID]string
	segments       []string
}

func (f *files) String() string { return strings.Join(f.paths, ",") }

// list returns the paths of the checkpoints and the segments, each sorted by offset.
func (f *files) list() ([]string, error) {
	if len(f.paths) == 1 {
		return filesOf(f.paths[0])
	}
	all := slices.Clone(f.paths)
	slices.SortStableFunc(all, func(a, b string) int { return strings.Compare(filepath.Base(a), filepath.Base(b)) })
	all = slices.Compact(all)
	for i, path := range all {
		if _, err := os.Stat(path); err != nil {
			return nil, err
		}
		if _, isCheckpoint := snapshot.ParseFileName(filepath.Base(path)); !isCheckpoint && !isSegment(path) {
			return nil, fmt.Errorf("%s is not named like a segment or a checkpoint; give one directory, or files of one log with their original names", path)
		}
		if i > 0 && filepath.Base(all[i-1]) == filepath.Base(path) {
			return nil, fmt.Errorf("%s and %s have the same offset; give the files of one log", all[i-1], path)
		}
	}
	return all, nil
}

func (f *files) Extent() (Extent, error) {
	all, err := f.list()
	if err != nil {
		return Extent{}, err
	}
	extent := Extent{Start: -1}
	f.checkpointDirs, f.segments = map[snapshot.ID]string{}, nil
	for _, file := range all {
		if id, ok := snapshot.ParseFileName(filepath.Base(file)); ok {
			extent.Checkpoints = append(extent.Checkpoints, id)
			f.checkpointDirs[id] = filepath.Dir(file)
		} else {
			f.segments = append(f.segments, file)
		}
	}
	if len(f.segments) > 0 {
		extent.Start = baseOf(f.segments[0])
	}
	f.checkpoints = extent.Checkpoints
	if len(f.paths) > 1 {
		err = f.checkCheckpointEpochs()
	}
	return extent, err
}

func (f *files) ReadCheckpoint(id snapshot.ID, each func(record.Record) error) (snapshot.Header, error) {
	header, err := snapshot.Read(vfs.OS(), f.checkpointDirs[id], id, each)
	path := f.checkpointPath(id)
	if err != nil {
		if foreign := foreignFormat(firstBytes(path)); foreign != nil {
			err = fmt.Errorf("checkpoint %s: position 0: %w", path, foreign)
		}
	}
	return header, err
}

// firstBytes returns what foreignFormat needs, or nothing if the file cannot be read.
func firstBytes(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	start, _ := bufio.NewReader(f).Peek(magicPosition + 1)
	return start
}

func (f *files) ReadLog(from int64, each func(batch.Batch) error) error {
	if len(f.segments) == 1 && slices.Equal(f.segments, f.paths) {
		return readFile(f.paths[0], each)
	}
	if len(f.paths) > 1 {
		each = f.withEpochCheck(each)
	}
	for i, file := range f.segments {
		last := i+1 == len(f.segments)
		if !last && baseOf(f.segments[i+1]) <= from {
			continue
		}
		if err := readSegment(file, from, last, each); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	return nil
}

// readFile reads a file that the user has named, and which therefore can be anything.
func readFile(path string, each func(batch.Batch) error) error {
	parts, err := partsOf(path)
	if err != nil {
		return err
	}
	src, err := parts[0].open()
	if err != nil {
		return err
	}
	defer src.Close()
	for r := parts[0].newReader(src, &order{}); ; {
		b, err := r.next()
		if err == io.EOF || err == errUnfinished {
			return nil
		}
		if err == nil {
			err = each(b)
		}
		if err != nil {
			return fmt.Errorf("%s: position %d: %w", path, r.position(), err)
		}
	}
}

// readSegment reads a segment of a node's directory. Like the node when it starts, it accepts any
// incomplete batch at the end of the last segment, and skips what lies well before the wanted offset.
// So damage that a snapshot covers does not stand in the way of a recovery.
func readSegment(path string, from int64, last bool, each func(batch.Batch) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	start := indexedPosition(f, from)
	if start > 0 { // a pipe has no index, and cannot seek
		if _, err := f.Seek(start, io.SeekStart); err != nil {
			return err
		}
	}
	s := record.NewScanner(bufio.NewReaderSize(f, 64<<10))
	for {
		b, err := s.Next()
		if err == io.EOF || (errors.Is(err, batch.ErrIncomplete) && last) {
			return nil
		}
		if err == nil {
			err = each(b)
		}
		if err != nil {
			return fmt.Errorf("position %d: %w", start+s.Position(), err)
		}
	}
}

// indexedPosition returns the position of an intact batch that begins at or before an offset, as near
// to it as the segment's index allows. It returns 0 if the index is missing or wrong.
func indexedPosition(f *os.File, offset int64) (position int64) {
	base, path := baseOf(f.Name()), strings.TrimSuffix(f.Name(), segment.LogSuffix)+segment.IndexSuffix
	index, err := os.ReadFile(path)
	if err != nil {
		index, _ = os.ReadFile(path + segment.OpenSuffix) // without either, the segment is read whole
	}
	for ; len(index) >= segment.OffsetEntrySize; index = index[segment.OffsetEntrySize:] {
		entry := segment.DecodeEntry(index[:segment.OffsetEntrySize])
		if base+entry.Key >= offset {
			break
		}
		position = max(position, entry.Value) // Kafka's active index ends with zeros
	}
	if position == 0 {
		return 0
	}
	b, err := record.NewScanner(io.NewSectionReader(f, position, math.MaxInt64)).Next()
	if err != nil || b.BaseOffset() > offset {
		return 0
	}
	return position
}

// baseOf returns the offset in a segment's name, or 0 if the name has none.
func baseOf(path string) int64 {
	base, _ := strconv.ParseInt(strings.TrimSuffix(filepath.Base(path), ".log"), 10, 64)
	return base
}
