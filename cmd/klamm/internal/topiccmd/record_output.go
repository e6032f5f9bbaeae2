package topiccmd

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
)

// recordFormat says how records are printed as text.
type recordFormat struct{ separator, layout string }

// printer returns a function that has written its records when it returns. A pipe or file gets
// keys and values unchanged.
func (f recordFormat) printer(out io.Writer, asJSON bool) (func([]admin.Record) error, error) {
	terminal := cli.IsTerminal(out)
	if !terminal && !asJSON {
		out = termsafe.Unwrap(out)
	}
	w := bufio.NewWriterSize(out, 64<<10)
	write, err := f.writer(w, asJSON, terminal)
	return func(records []admin.Record) error {
		for i := range records {
			if err := write(&records[i]); err != nil {
				return err
			}
		}
		return w.Flush()
	}, err
}

func (f recordFormat) writer(w *bufio.Writer, asJSON, terminal bool) (func(*admin.Record) error, error) {
	switch {
	case f.layout != "" && (asJSON || f.separator != ""):
		return nil, cli.Usagef("--format excludes --json and --key-separator")
	case f.layout != "":
		return formatWriter(w, f.layout)
	case asJSON:
		encoder := json.NewEncoder(w)
		encoder.SetEscapeHTML(false)
		return func(r *admin.Record) error {
			size := len(r.Key) + len(r.Value) + len(r.DecodedKey) + len(r.DecodedValue) + headersSize(r.Headers)
			if size > pieceBytes {
				return writeLargeJSON(w, r)
			}
			return encoder.Encode(r)
		}, nil
	}
	// A bufio.Writer keeps its first error, so only the last write is checked.
	write := func(b []byte) { w.Write(b) }
	if terminal {
		write = func(b []byte) {
			for piece := range textPieces(b) {
				w.WriteString(termsafe.Line(string(piece)))
			}
		}
	}
	separator := grammar.Escapes(f.separator)
	return func(r *admin.Record) error {
		if separator != "" {
			write(r.ReadableKey())
			w.WriteString(separator)
		}
		write(r.ReadableValue())
		return w.WriteByte('\n')
	}, nil
}

// pieceBytes is how much is escaped at a time. The result can be six times as large.
const pieceBytes = 256 << 10

// textPieces splits text between characters.
func textPieces(text []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(text) > 0 {
			end := min(len(text), pieceBytes)
			for end < min(len(text), pieceBytes+utf8.UTFMax) && !utf8.RuneStart(text[end]) {
				end++
			}
			if !yield(text[:end]) {
				return
			}
			text = text[end:]
		}
	}
}

func headersSize(headers []admin.Header) (size int) {
	for _, h := range headers {
		size += 1 + len(h.Key) + len(h.Value)
	}
	return size
}

// writeLargeJSON writes what encoding/json would, but without holding it in memory.
func writeLargeJSON(w *bufio.Writer, r *admin.Record) error {
	topic, _ := json.Marshal(r.Topic) // a string cannot fail
	fmt.Fprintf(w, `{"topic":%s,"partition":%d,"offset":%d,"timestamp":%q,"key":`, topic, r.Partition, r.Offset, r.Timestamp.Format(time.RFC3339Nano))
	writeJSONBytes(w, r.Key)
	w.WriteString(`,"value":`)
	writeJSONBytes(w, r.Value)
	w.WriteString(`,"headers":[`)
	for i, h := range r.Headers {
		if i > 0 {
			w.WriteByte(',')
		}
		w.WriteString(`{"key":`)
		writeJSONString(w, []byte(h.Key))
		if !utf8.ValidString(h.Key) {
			writeBase64(w, `,"keyBase64":"`, []byte(h.Key), `"`)
		}
		w.WriteString(`,"value":`)
		writeJSONBytes(w, h.Value)
		w.WriteByte('}')
	}
	w.WriteByte(']')
	for i, decoded := range [][]byte{r.DecodedKey, r.DecodedValue} {
		if len(decoded) > 0 {
			w.WriteString([]string{`,"decodedKey":`, `,"decodedValue":`}[i])
			w.Write(decoded)
		}
	}
	if r.DecodeError != "" {
		w.WriteString(`,"decodeError":`)
		writeJSONString(w, []byte(r.DecodeError))
	}
	if r.Truncated {
		w.WriteString(`,"truncated":true`)
	}
	_, err := w.WriteString("}\n")
	return err
}

func writeJSONBytes(w *bufio.Writer, b []byte) {
	switch {
	case b == nil:
		w.WriteString("null")
	case utf8.Valid(b):
		writeJSONString(w, b)
	default:
		writeBase64(w, `{"base64":"`, b, `"}`)
	}
}

func writeJSONString(w *bufio.Writer, text []byte) {
	w.WriteByte('"')
	for piece := range textPieces(text) {
		quoted, _ := json.Marshal(string(piece)) // a string cannot fail
		w.Write(quoted[1 : len(quoted)-1])
	}
	w.WriteByte('"')
}

func writeBase64(w *bufio.Writer, before string, b []byte, after string) {
	w.WriteString(before)
	for piece := range slices.Chunk(b, 3<<10) {
		w.Write(base64.StdEncoding.AppendEncode(w.AvailableBuffer(), piece))
	}
	w.WriteString(after)
}

// unsupportedVerb matches the verbs of franz-go for which an admin.Record has no value.
var unsupportedVerb = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?:^|[^%])(?:%%)*(%[eaxyDA\[|\]])`) })

// formatWriter uses franz-go's format, which kcl and rpk have too. On a terminal, the writer
// below w escapes control characters.
func formatWriter(w io.Writer, layout string) (func(*admin.Record) error, error) {
	formatter, err := kgo.NewRecordFormatter(layout)
	if err != nil {
		return nil, cli.Usagef("--format: %w", err)
	}
	if verb := unsupportedVerb().FindStringSubmatch(timeLayout().ReplaceAllString(layout, "")); verb != nil {
		return nil, cli.Usagef("--format: %s is not supported; see klamm topic consume --help", verb[1])
	}
	var line []byte
	var record kgo.Record
	return func(r *admin.Record) error {
		record = kgo.Record{
			Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Key: r.ReadableKey(), Value: r.ReadableValue(), Headers: record.Headers[:0],
		}
		for _, h := range r.Headers {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
		}
		line = formatter.AppendRecord(line[:0], &record)
		_, err := w.Write(line)
		return err
	}, nil
}

// timeLayout matches the modifier of a timestamp, which has verbs of its own.
var timeLayout = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`%d\{strftime[^}]*\}`) })
