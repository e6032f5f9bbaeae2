package inspect

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// Options control the output.
type Options struct {
	// JSON prints one object per record and nothing else.
	JSON bool
	// Secrets makes Dump and Show print passwords and SCRAM keys.
	Secrets bool
	// NoDigest makes Show omit the digest. The digest of an image without its secrets differs from
	// that on the nodes.
	NoDigest bool
}

// visible returns the record as it may be printed.
func (o Options) visible(rec record.Record) record.Record {
	if o.Secrets {
		return rec
	}
	return metadata.Redacted(rec)
}

// Dump prints a segment, a checkpoint, or all segments and checkpoints in a directory. The
// directory is the metadata log's, or the log directory that holds it. If a record cannot be
// decoded, Dump says so and continues with the next batch. It returns the first such error at the
// end, with its file and position.
func Dump(w io.Writer, path string, opts Options) error {
	return DumpMatching(w, path, opts, Filter{})
}

// DumpMatching is Dump of the records that a filter selects. It fails if a type or the
// topic of the filter occurs in no record.
func DumpMatching(w io.Writer, path string, opts Options, filter Filter) error {
	files, err := filesOf(path)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(w)
	matcher := newMatcher(filter)
	var first error
	for i, file := range files {
		if i > 0 && !opts.JSON {
			fmt.Fprintln(out)
		}
		d := dumper{out: out, path: file, opts: opts, matcher: matcher, printer: newPrinter(out, file, opts)}
		err := d.dump()
		if errors.Is(err, fs.ErrNotExist) && file != path {
			continue // a running node has removed it since it was listed
		}
		if err != nil && first == nil {
			first = fmt.Errorf("%s: %w", file, err)
		}
	}
	return errors.Join(cmp.Or(first, matcher.unused()), out.Flush())
}

var segmentName = regexp.MustCompile(`^(\d{20})\.log$`)

// filesOf returns the files to dump, checkpoints first.
func filesOf(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	inner := filepath.Join(path, protocol.TopicPartition{Topic: protocol.MetadataTopic}.String())
	if info, err := os.Stat(inner); err == nil && info.IsDir() {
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
		case segmentName.MatchString(e.Name()):
			segments = append(segments, filepath.Join(path, e.Name()))
		}
	}
	if len(checkpoints)+len(segments) == 0 {
		return nil, fmt.Errorf("%s holds no segment and no checkpoint of a metadata log", path)
	}
	return append(checkpoints, segments...), nil
}

// printer prints one file.
type printer interface {
	begin(kind string)
	batch(b batch.Batch, position int64)
	record(b batch.Batch, e record.Entry)
	trouble(position int64, err error)
}

func newPrinter(out *bufio.Writer, path string, opts Options) printer {
	if opts.JSON {
		return &jsonPrinter{out: out, path: path}
	}
	return &textPrinter{out: out, path: path}
}

type dumper struct {
	out     *bufio.Writer
	path    string
	opts    Options
	matcher *matcher
	printer printer
}

func (d *dumper) dump() error {
	f, err := os.Open(d.path)
	if err != nil {
		return err
	}
	defer f.Close()
	name := filepath.Base(d.path)
	checkpoint, isCheckpoint := snapshot.ParseFileName(name)
	switch {
	case isCheckpoint:
		d.printer.begin(fmt.Sprintf("Snapshot end offset: %d, epoch: %d", checkpoint.Offset, checkpoint.Epoch))
	case segmentName.MatchString(name):
		base, _ := strconv.ParseInt(strings.TrimSuffix(name, ".log"), 10, 64)
		d.printer.begin(fmt.Sprintf("Log starting offset: %d", base))
	default:
		d.printer.begin("")
	}
	return d.scan(f, isCheckpoint)
}

func (d *dumper) scan(f io.Reader, isCheckpoint bool) error {
	s := record.NewScanner(bufio.NewReaderSize(f, 64<<10))
	var first error
	for {
		b, err := s.Next()
		if err == io.EOF {
			return first
		}
		if err != nil {
			err = fmt.Errorf("position %d: %w", s.Position(), err)
			d.printer.trouble(s.Position(), err)
			if errors.Is(err, batch.ErrIncomplete) && !isCheckpoint {
				return first // a node is writing here, or was killed during a write
			}
			return errors.Join(first, err)
		}
		header := sync.OnceFunc(func() { d.printer.batch(b, s.Position()) })
		if d.matcher.selectsAll() {
			header()
		}
		err = record.Each(b, func(e record.Entry) error {
			if !d.matcher.matches(e, isCheckpoint) {
				return nil
			}
			header()
			e.Record = d.opts.visible(e.Record)
			d.printer.record(b, e)
			return nil
		})
		if err != nil {
			err = fmt.Errorf("position %d: %w", s.Position(), err)
			d.printer.trouble(s.Position(), err)
			if first == nil {
				first = err
			}
		}
	}
}
