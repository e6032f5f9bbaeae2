// Package dump prints the files of a log in the format of kafka-dump-log, or as JSON.
package dump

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

// Options are those of storage.Options.
type Options struct {
	Records, JSON bool
	Texts         map[string]func(key, value []byte) (keyText, valueText string, ok bool)
	Secret        func(topic string, value []byte) bool
	// TopicOf returns the topic of a directory's name, and whether it may hold a log.
	TopicOf func(dir string) (topic string, ok bool)

	topic string // of the segment that is being printed
}

// Print implements storage.Dump.
func Print(w io.Writer, path string, opts Options) error {
	files, err := listFiles(path, opts)
	if err != nil {
		return err
	}
	out := &writer{Writer: bufio.NewWriter(w), json: opts.JSON}
	var errs []error
	for i, file := range files {
		if i > 0 && !opts.JSON {
			fmt.Fprintln(out)
		}
		out.line("file", fields{"path": file}, "Dumping %s", file)
		if err := printFile(out, file, opts); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(append(errs, out.Flush())...)
}

// Suffixes are the known file types, in the order of printing.
var Suffixes = []string{segment.LogSuffix, segment.IndexSuffix, segment.TimeIndexSuffix, segment.TxnIndexSuffix, segment.SnapshotSuffix}

// listFiles returns the files to print.
func listFiles(path string, opts Options) ([]string, error) {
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
	for _, suffix := range Suffixes {
		for _, e := range entries {
			if _, ok := parseName(e.Name(), suffix); ok && !e.IsDir() {
				files = append(files, filepath.Join(path, e.Name()))
			}
		}
	}
	if len(files) > 0 {
		return files, nil
	}
	for _, e := range entries {
		// This includes the metadata log, although that has its own tool.
		if _, ok := opts.TopicOf(e.Name()); e.IsDir() && ok {
			inner, err := listFiles(filepath.Join(path, e.Name()), opts)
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

// parseName returns the base offset in a file's name. That of an uploaded segment is BASE.EPOCH-N.log.
func parseName(name, suffix string) (base int64, ok bool) {
	var epoch, upload uint64
	_, err := fmt.Sscanf(name, "%d.%d-%d", &base, &epoch, &upload)
	if err == nil && name == fmt.Sprintf("%020d.%d-%d%s", base, epoch, upload, suffix) {
		return base, base >= 0
	}
	return segment.ParseFileName(name, suffix)
}

func printFile(out *writer, path string, opts Options) error {
	suffix := filepath.Ext(path)
	base, _ := parseName(filepath.Base(path), suffix)
	if suffix == segment.LogSuffix {
		return printSegment(out, path, base, opts)
	}
	data, err := vfs.ReadFile(vfs.OS(), path)
	if err != nil {
		return err
	}
	switch suffix {
	case segment.IndexSuffix:
		err = printIndex(data, segment.OffsetEntrySize, func(e segment.Entry) {
			out.line("index", fields{"offset": base + e.Key, "position": e.Value}, "offset: %d position: %d", base+e.Key, e.Value)
		})
	case segment.TimeIndexSuffix:
		err = printIndex(data, segment.TimeEntrySize, func(e segment.Entry) {
			out.line("timeIndex", fields{"timestamp": e.Key, "offset": base + e.Value}, "timestamp: %d offset: %d", e.Key, base+e.Value)
		})
	case segment.TxnIndexSuffix:
		var aborted []producer.AbortedTxn
		aborted, err = producer.ParseAborted(data)
		for _, t := range aborted {
			out.line("abortedTransaction",
				fields{
					"producerId":       t.ProducerID,
					"firstOffset":      t.FirstOffset,
					"lastOffset":       t.LastOffset,
					"lastStableOffset": t.LastStableOffset,
				},
				"version: 0 producerId: %d firstOffset: %d lastOffset: %d lastStableOffset: %d",
				t.ProducerID, t.FirstOffset, t.LastOffset, t.LastStableOffset)
		}
	case segment.SnapshotSuffix:
		err = printSnapshot(out, data)
	default:
		err = fmt.Errorf("unknown file type, expected one of %s", strings.Join(Suffixes, ", "))
	}
	if err != nil {
		out.error(err)
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// printIndex prints the entries of an index. It omits the zeros after the last entry, which a
// running or killed Kafka has preallocated.
func printIndex(data []byte, size int, print func(segment.Entry)) error {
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

func printSnapshot(out *writer, data []byte) error {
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

func printSegment(out *writer, path string, base int64, opts Options) error {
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
		opts.topic, _ = opts.TopicOf(filepath.Base(dir))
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
			// The position of the next batch is unknown.
			out.error(err)
			if first == nil && !torn(f, position, info.Size()) {
				first = err
			}
			return first
		case err != nil:
			return errors.Join(first, err)
		}
		if err := printBatch(out, stored, b, position, opts); err != nil {
			out.error(err)
			if first == nil {
				first = fmt.Errorf("%s: byte %d: %w", path, position, err)
			}
		}
	}
}

// torn reports whether the bytes at a position may be a batch that is still being written.
func torn(f io.ReaderAt, position, size int64) bool {
	var frame [batch.FrameSize]byte
	if n, _ := f.ReadAt(frame[:], position); n < len(frame) {
		return true
	}
	return position+int64(batch.FrameSize)+int64(int32(binary.BigEndian.Uint32(frame[8:]))) > size
}

// deleteHorizonBit is set if a batch's base timestamp is the time from which the cleaner may
// remove its tombstones.
const deleteHorizonBit = 1 << 6

// printBatch prints b. stored is its header in the file, which differs for magic 0 and 1.
func printBatch(out *writer, stored, b batch.Batch, position int64, opts Options) error {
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
		printRecord(out, b, r, timeName, opts)
		return nil
	})
}

var codecNames = map[batch.Codec]string{
	batch.CodecNone: "none", batch.CodecGzip: "gzip", batch.CodecSnappy: "snappy", batch.CodecLZ4: "lz4", batch.CodecZstd: "zstd",
}

func printRecord(out *writer, b batch.Batch, r batch.Record, timeName string, opts Options) {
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

// printable returns a key or value as one line of text. It escapes all bytes other than printable
// ASCII, so that no control sequence reaches the terminal.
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
