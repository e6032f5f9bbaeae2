package inspect

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol/batch"
)

// Options control the output.
type Options struct {
	// JSON prints one object per record and nothing else, or a summary as one object.
	JSON bool
	// Secrets makes Dump and Show print passwords and SCRAM keys.
	Secrets bool
	// NoDigest makes Show omit the digest. The digest of an image without its secrets differs from
	// that on the nodes.
	NoDigest bool
	// Format selects what Dump prints.
	Format Format
	// Units makes Show add the unit to durations and sizes in a list of configs, as in 3600000 (1h).
	Units bool
}

// Format is a format of Dump.
type Format int

// The formats.
const (
	// KafkaFormat is that of kafka-dump-log.
	KafkaFormat Format = iota
	// CompactFormat has one line of words per record. It has no JSON form.
	CompactFormat
	// SummaryFormat counts the records and their bytes by type.
	SummaryFormat
)

// visible returns the record as it may be printed.
func (o Options) visible(rec record.Record) record.Record {
	if o.Secrets {
		return rec
	}
	return metadata.Redacted(rec)
}

// Dump prints a segment, a checkpoint, or all segments and checkpoints in a directory. The
// directory is the metadata log's, or the log directory that holds it. Dump reports damage where
// it finds it, and continues with the next batch or file that it can read. It returns the first
// such error at the end, with its file and position.
func Dump(w io.Writer, path string, opts Options) error {
	return DumpMatching(w, path, opts, Filter{})
}

// DumpMatching is Dump of the records that a filter selects. It fails if a type or the
// topic of the filter occurs in no record. For an unknown topic in intact files, it prints nothing.
func DumpMatching(w io.Writer, path string, opts Options, filter Filter) error {
	return DumpFiles(w, []string{path}, nil, opts, filter)
}

// DumpFiles is DumpMatching for several paths. If stdin is not nil, the path "-" stands for it. Nothing
// is printed if a path does not exist.
//
// Like kafka-dump-log, DumpFiles keeps the order of the paths. With an object or in another format, the
// checkpoints come first as in a directory, because they have the names of the topics.
func DumpFiles(w io.Writer, paths []string, stdin io.Reader, opts Options, filter Filter) error {
	checkpointsFirst := filter.Topic != "" || opts.Format != KafkaFormat
	var first, rest []*part
	for _, path := range paths {
		if path == "-" && stdin != nil {
			open := func() (io.ReadCloser, error) { return io.NopCloser(stdin), nil }
			rest = append(rest, &part{path: "standard input", open: open, startsPath: true})
			continue
		}
		switch parts, err := partsOf(path); {
		case err != nil:
			return err
		case checkpointsFirst && len(parts) == 1 && parts[0].isCheckpoint:
			first = append(first, parts...)
		default:
			rest = append(rest, parts...)
		}
	}
	return dump(w, append(first, rest...), opts, filter)
}

// printer prints the parts of a dump. It leaves write errors to the dumper.
type printer interface {
	begin(p *part)
	// batch precedes the batch's first selected record.
	batch(b batch.Batch, position int64)
	record(b batch.Batch, e record.Entry)
	trouble(position int64, err error)
	end()
}

// dumpBufferSize is the capacity of a pipe on Linux.
const dumpBufferSize = 64 << 10

// heldWriter keeps the headers of files back while the name in a filter may yet turn out to be unknown.
type heldWriter struct {
	w       io.Writer
	held    bytes.Buffer
	holding bool
}

func (h *heldWriter) Write(p []byte) (int, error) {
	if h.holding {
		return h.held.Write(p)
	}
	if err := h.flush(); err != nil {
		return 0, err
	}
	return h.w.Write(p)
}

func (h *heldWriter) flush() error {
	_, err := h.held.WriteTo(h.w)
	return err
}

type dumper struct {
	sink    *heldWriter // below out
	out     *bufio.Writer
	opts    Options
	matcher *matcher
	names   *dumpNames // nil if nothing needs them, so that memory stays constant
	printer printer
	order   order
	first   error // the first damage
}

func newDumper(w io.Writer, opts Options, filter Filter) *dumper {
	sink := &heldWriter{w: w, holding: filter.Topic != ""}
	d := &dumper{sink: sink, out: bufio.NewWriterSize(sink, dumpBufferSize), opts: opts}
	if filter.Topic != "" || opts.Format == CompactFormat {
		d.names = newDumpNames()
	}
	d.matcher = newMatcher(filter, d.names)
	switch {
	case opts.Format == SummaryFormat:
		d.printer = &summaryPrinter{out: d.out, asJSON: opts.JSON}
	case opts.JSON:
		d.printer = &jsonPrinter{out: d.out}
	case opts.Format == CompactFormat:
		d.printer = &compactPrinter{out: d.out, names: d.names}
	default:
		d.printer = &textPrinter{out: d.out}
	}
	return d
}

func dump(w io.Writer, parts []*part, opts Options, filter Filter) error {
	d := newDumper(w, opts, filter)
	for _, p := range parts {
		if p.startsPath {
			d.order = order{}
		}
		src, err := p.open()
		if err != nil {
			d.order = order{}
			// A running node may have removed the file since it was listed.
			if !p.listed || !errors.Is(err, fs.ErrNotExist) {
				d.first = cmp.Or(d.first, err)
			}
			continue
		}
		d.scan(p, src)
		_ = src.Close() // it was only read
	}
	if d.sink.holding && !d.matcher.seen {
		return cmp.Or(d.first, d.matcher.unused())
	}
	d.printer.end()
	if err := cmp.Or(d.out.Flush(), d.sink.flush()); err != nil {
		return errors.Join(d.first, err)
	}
	return cmp.Or(d.first, d.matcher.unused())
}

// scan prints a part up to its end, or to damage behind which no batch can be found.
func (d *dumper) scan(p *part, src io.Reader) {
	r := p.newReader(src, &d.order)
	fail := func(err error) {
		err = fmt.Errorf("position %d: %w", r.position(), err)
		d.sink.holding = false
		d.printer.trouble(r.position(), err)
		if !errors.Is(err, errUnfinished) {
			d.first = cmp.Or(d.first, fmt.Errorf("%s: %w", p.path, err))
		}
	}
	d.printer.begin(p)
	for d.writable() {
		b, err := r.next()
		if err == io.EOF {
			return
		}
		if err != nil {
			fail(err)
		}
		if b == nil {
			return
		}
		if err := d.batch(b, r.position(), p.isCheckpoint); err != nil {
			fail(err)
		}
	}
}

// writable reports whether all writes so far have succeeded.
func (d *dumper) writable() bool {
	_, err := d.out.Write(nil)
	return err == nil
}

func (d *dumper) batch(b batch.Batch, position int64, inCheckpoint bool) error {
	begun := d.matcher.selectsAll()
	if begun {
		d.printer.batch(b, position)
	}
	return record.Each(b, func(e record.Entry) error {
		d.names.learn(e.Record)
		if !d.matcher.matches(e, inCheckpoint) {
			return nil
		}
		d.sink.holding = false
		if !begun {
			d.printer.batch(b, position)
			begun = true
		}
		e.Record = d.opts.visible(e.Record)
		d.printer.record(b, e)
		return nil
	})
}
