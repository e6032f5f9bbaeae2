package main

import (
	"bufio"
	"encoding/json"
	"io"
	"regexp"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
)

// recordFormat says how records are printed as text.
type recordFormat struct{ separator, layout string }

// printer returns a function that has written its records when it returns. A pipe or file gets
// keys and values unchanged.
func (f recordFormat) printer(out io.Writer, asJSON bool) (func([]admin.Record) error, error) {
	terminal := isTerminal(termsafe.Unwrap(out))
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
		return nil, usagef("--format excludes --json and --key-separator")
	case f.layout != "":
		return formatWriter(w, f.layout)
	case asJSON:
		encoder := json.NewEncoder(w)
		encoder.SetEscapeHTML(false)
		return func(r *admin.Record) error { return encoder.Encode(r) }, nil
	}
	text := func(b []byte) []byte { return b }
	if terminal {
		text = func(b []byte) []byte { return []byte(termsafe.Line(string(b))) }
	}
	separator := grammar.Escapes(f.separator)
	return func(r *admin.Record) error {
		line := w.AvailableBuffer()
		if separator != "" {
			line = append(append(line, text(r.ReadableKey())...), separator...)
		}
		_, err := w.Write(append(append(line, text(r.ReadableValue())...), '\n'))
		return err
	}, nil
}

// unsupportedVerb matches the verbs of franz-go for which an admin.Record has no value.
var unsupportedVerb = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?:^|[^%])(?:%%)*(%[eaxyDA\[|\]])`) })

// formatWriter uses franz-go's format, which kcl and rpk have too. On a terminal, the writer
// below w escapes control characters.
func formatWriter(w io.Writer, layout string) (func(*admin.Record) error, error) {
	formatter, err := kgo.NewRecordFormatter(layout)
	if err != nil {
		return nil, usagef("--format: %w", err)
	}
	if verb := unsupportedVerb().FindStringSubmatch(timeLayout().ReplaceAllString(layout, "")); verb != nil {
		return nil, usagef("--format: %s is not supported; see klamm topic consume --help", verb[1])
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
