package storage

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// DumpOptions say what is printed.
type DumpOptions struct {
	// Records prints every record with its key and value below its batch.
	Records bool
	// JSON prints a JSON object for each line. Its "type" says what it describes.
	JSON bool
	// Texts print keys and values of topics whose records are not text; what one
	// does not know is printed as of any topic.
	Texts map[string]func(key, value []byte) (keyText, valueText string, ok bool)
	// Secret, if set, reports whether a record's value must not be printed. topic is
	// empty for a file outside of its partition's directory.
	Secret func(topic string, value []byte) bool

	topic string
}

// Dump prints the files of logs, ours or Apache Kafka's, in the lines of Kafka's
// own dump tool: a segment, an index, a snapshot of producers, or all of them in
// a replica's directory or in all replicas' of a log directory. Nothing is locked
// and nothing is changed. A batch that is not whole at the end of the last
// segment is reported, since a node may be writing it; other damage is too, and
// is returned after the rest was printed.
func Dump(w io.Writer, path string, opts DumpOptions) error {
	files, err := dumpFiles(path)
	if err != nil {
		return err
	}
	out := &dumpWriter{Writer: bufio.NewWriter(w), json: opts.JSON}
	var errs []error
	for i, file := range files {
		if i > 0 && !opts.JSON {
			fmt.Fprintln(out)
		}
		out.line("file", fields{"path": file}, "Dumping %s", file)
		if err := dumpFile(out, file, opts); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(append(errs, out.Flush())...)
}

// dumpSuffixes are the files that Dump knows, in the order of printing.
var dumpSuffixes = []string{segment.LogSuffix, segment.IndexSuffix, segment.TimeIndexSuffix, segment.TxnIndexSuffix, segment.SnapshotSuffix}

// dumpFiles returns the files to print.
func dumpFiles(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	var files []string
	for _, suffix := range dumpSuffixes {
		for _, e := range entries {
			if _, ok := segment.ParseFileName(e.Name(), suffix); ok && !e.IsDir() {
				files = append(files, filepath.Join(path, e.Name()))
			}
		}
	}
	if len(files) > 0 {
		return files, nil
	}
	for _, e := range entries {
		// The metadata log has a tool of its own, but it is a log too.
		if _, kind := parseDirName(e.Name()); e.IsDir() && kind != dirUnknown {
			inner, err := dumpFiles(filepath.Join(path, e.Name()))
			if err == nil {
				files = append(files, inner...)
			}
		}
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s contains no log segments, nor do its subdirectories", path)
	}
	return files, nil
}

func dumpFile(out *dumpWriter, path string, opts DumpOptions) error {
	suffix := filepath.Ext(path)
	base, _ := segment.ParseFileName(filepath.Base(path), suffix)
	if suffix == segment.LogSuffix {
		return dumpSegment(out, path, base, opts)
	}
	data, err := vfs.ReadFile(vfs.OS(), path)
	if err != nil {
		return err
	}
	switch suffix {
	case segment.IndexSuffix:
		err = dumpIndex(data, segment.OffsetEntrySize, func(e segment.Entry) {
			out.line("index", fields{"offset": base + e.Key, "position": e.Value}, "offset: %d position: %d", base+e.Key, e.Value)
		})
	case segment.TimeIndexSuffix:
		err = dumpIndex(data, segment.TimeEntrySize, func(e segment.Entry) {
			out.line("timeIndex", fields{"timestamp": e.Key, "offset": base + e.Value}, "timestamp: %d offset: %d", e.Key, base+e.Value)
		})
	case segment.TxnIndexSuffix:
		var aborted []producer.AbortedTxn
		aborted, err = producer.ParseAborted(data)
		for _, t := range aborted {
			out.line("abortedTransaction",
				fields{"producerId": t.ProducerID, "firstOffset": t.FirstOffset, "lastOffset": t.LastOffset, "lastStableOffset": t.LastStableOffset},
				"version: 0 producerId: %d firstOffset: %d lastOffset: %d lastStableOffset: %d",
				t.ProducerID, t.FirstOffset, t.LastOffset, t.LastStableOffset)
		}
	case segment.SnapshotSuffix:
		err = dumpSnapshot(out, data)
	default:
		err = fmt.Errorf("unknown file type, expected one of %s", strings.Join(dumpSuffixes, ", "))
	}
	if err != nil {
		out.error(err)
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// dumpIndex prints the entries of an index. A Kafka that runs, or was killed, has
// given the file its full size in advance: zeros behind the last entry.
func dumpIndex(data []byte, size int, print func(segment.Entry)) error {
	if len(data)%size != 0 {
		return fmt.Errorf("size %d is not a multiple of the entry size %d", len(data), size)
	}
	zeros := make([]byte, size)
	for n := len(data) - size; n >= 0 && bytes.Equal(data[n:], zeros); n -= size {
		data = data[:n]
	}
	for ; len(data) > 0; data = data[size:] {
		print(segment.DecodeEntry(data[:size]))
	}
	return nil
}

func dumpSnapshot(out *dumpWriter, data []byte) error {
	producers, err := producer.ParseSnapshot(data)
	for _, p := range producers {
		if out.json {
			out.producer(p)
			continue
		}
		txn := "OptionalLong.empty"
		if p.TxnFirstOffset != producer.NoTxn {
			txn = fmt.Sprintf("OptionalLong[%d]", p.TxnFirstOffset)
		}
		fmt.Fprintf(out, "producerId: %d producerEpoch: %d coordinatorEpoch: %d currentTxnFirstOffset: %s lastTimestamp: %d",
			p.ID, p.Epoch, p.CoordinatorEpoch, txn, p.LastTimestamp)
		if p.Count > 0 {
			b := p.Batches[p.Count-1]
			fmt.Fprintf(out, " firstSequence: %d lastSequence: %d lastOffset: %d offsetDelta: %d timestamp: %d",
				b.FirstSequence(), b.LastSequence, b.LastOffset, b.OffsetDelta, b.Timestamp)
		}
		fmt.Fprintln(out)
	}
	return err
}

func dumpSegment(out *dumpWriter, path string, base int64, opts DumpOptions) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	out.line("segment", fields{"baseOffset": base}, "Log starting offset: %d", base)
	if dir, err := filepath.Abs(filepath.Dir(path)); err == nil {
		tp, _ := parseDirName(filepath.Base(dir))
		opts.topic = tp.Topic
	}
	buf := segment.ScanBuffers.Get().(*[segment.ScanSize]byte)
	defer segment.ScanBuffers.Put(buf)
	walk := segment.Scanner{File: f, Dir: filepath.Dir(path), Base: base, End: info.Size(), Buffer: buf[:0]}
	var first error
	for {
		position := walk.Position
		var b batch.Batch
		stored, err := walk.Next()
		if err == nil {
			b, err = walk.Records(stored)
		}
		switch {
		case errors.Is(err, io.EOF):
			return first
		case segment.IsDamage(err):
			// What follows cannot be found.
			out.error(err)
			if first == nil && !torn(f, position, info.Size()) {
				first = err
			}
			return first
		case err != nil:
			return errors.Join(first, err)
		}
		if err := dumpBatch(out, stored, b, position, opts); err != nil {
			out.error(err)
			if first == nil {
				first = fmt.Errorf("%s: byte %d: %w", path, position, err)
			}
		}
	}
}

// torn tells whether what stands at a position may be the beginning of a batch
// that somebody is writing.
func torn(f io.ReaderAt, position, size int64) bool {
	var frame [batch.FrameSize]byte
	if n, _ := f.ReadAt(frame[:], position); n < len(frame) {
		return true
	}
	return position+int64(batch.FrameSize)+int64(int32(binary.BigEndian.Uint32(frame[8:]))) > size
}

// deleteHorizonBit says that a batch's base timestamp is the time from which the
// cleaner may take its tombstones.
const deleteHorizonBit = 1 << 6

// dumpBatch prints b. stored is its header in the file, which differs for magic 0 and 1.
func dumpBatch(out *dumpWriter, stored, b batch.Batch, position int64, opts DumpOptions) error {
	valid := b.CheckCRC() == nil
	timeName, horizon := "CreateTime", "OptionalLong.empty"
	if b.IsAppendTime() {
		timeName = "LogAppendTime"
	}
	if b.Attributes()&deleteHorizonBit != 0 {
		horizon = fmt.Sprintf("OptionalLong[%d]", b.BaseTimestamp())
	}
	out.line("batch", out.batchFields(stored, b, position, timeName, valid), "baseOffset: %d lastOffset: %d count: %d baseSequence: %d lastSequence: %d producerId: %d producerEpoch: %d "+
		"partitionLeaderEpoch: %d isTransactional: %t isControl: %t deleteHorizonMs: %s position: %d %s: %d size: %d magic: %d "+
		"compresscodec: %s crc: %d isvalid: %t",
		b.BaseOffset(), b.LastOffset(), b.RecordCount(), b.BaseSequence(), b.LastSequence(), b.ProducerID(), b.ProducerEpoch(),
		b.LeaderEpoch(), b.IsTransactional(), b.IsControl(), horizon, position, timeName, b.MaxTimestamp(), stored.Size(), stored.Magic(),
		codecNames[stored.Codec()], stored.CRC(), valid)
	if !valid {
		return errors.New("CRC mismatch")
	}
	if !opts.Records {
		return nil
	}
	return b.Each(func(r batch.Record) error {
		dumpRecord(out, b, r, timeName, opts)
		return nil
	})
}

var codecNames = map[batch.Codec]string{
	batch.CodecNone: "none", batch.CodecGzip: "gzip", batch.CodecSnappy: "snappy", batch.CodecLZ4: "lz4", batch.CodecZstd: "zstd",
}

func dumpRecord(out *dumpWriter, b batch.Batch, r batch.Record, timeName string, opts DumpOptions) {
	at, sequence := r.Timestamp, int32(-1)
	if b.IsAppendTime() {
		at = b.MaxTimestamp()
	}
	if first := b.BaseSequence(); first >= 0 {
		sequence = int32((int64(first) + int64(r.OffsetDelta)) & 0x7fffffff)
	}
	if out.json {
		out.record(b, r, fields{"timestamp": at, "sequence": sequence}, opts)
		return
	}
	var keys []string
	for h := range r.Headers.All() {
		keys = append(keys, termsafe.Line(h.Key))
	}
	fmt.Fprintf(out, "| offset: %d %s: %d keySize: %d valueSize: %d sequence: %d headerKeys: [%s]",
		b.BaseOffset()+int64(r.OffsetDelta), timeName, at, sizeOf(r.Key), sizeOf(r.Value), sequence, strings.Join(keys, ","))
	if marker, ok := controlMarker(b, r); ok {
		fmt.Fprintf(out, " %s\n", marker)
		return
	}
	if opts.Secret != nil && opts.Secret(opts.topic, r.Value) {
		fmt.Fprintln(out, " payload: (redacted)")
		return
	}
	if text := opts.Texts[opts.topic]; text != nil {
		if key, value, ok := text(r.Key, r.Value); ok {
			fmt.Fprintf(out, " key: %s payload: %s\n", key, value)
			return
		}
	}
	if r.Key != nil {
		fmt.Fprintf(out, " key: %s", printable(r.Key))
	}
	if r.Value != nil {
		fmt.Fprintf(out, " payload: %s", printable(r.Value))
	}
	fmt.Fprintln(out)
}

func sizeOf(field []byte) int {
	if field == nil {
		return -1
	}
	return len(field)
}

// controlMarker describes a record that ends a transaction.
func controlMarker(b batch.Batch, r batch.Record) (string, bool) {
	if !b.IsControl() {
		return "", false
	}
	if m, ok := producer.ParseMarker(b); ok {
		kind := "COMMIT"
		if m.Abort {
			kind = "ABORT"
		}
		return fmt.Sprintf("endTxnMarker: %s coordinatorEpoch: %d", kind, m.CoordinatorEpoch), true
	}
	return fmt.Sprintf("control: %x", r.Key), true
}

// printable is a key or value as one line of text: bytes that would break the
// line or are no text are written \xNN, so that nothing reaches the terminal as
// a command.
func printable(field []byte) string {
	quoted := fmt.Sprintf("%+q", field)
	plain := true
	for _, c := range field {
		plain = plain && c >= ' ' && c < 0x7f
	}
	if plain {
		return string(field)
	}
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}
