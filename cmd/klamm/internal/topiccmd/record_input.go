package topiccmd

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// inputFormat says how the input becomes records.
type inputFormat struct {
	json bool
	// files, if set, are read instead of the input, each as one record. The input is "-".
	files []string
	// delimiter, if set, ends a record instead of the end of a line.
	delimiter  []byte
	key        admin.Bytes
	separator  []byte
	headers    []admin.Header
	tombstones bool
	memory     produceMemory
	// erase, if set, turns a record into a tombstone, or reports that it needs none.
	erase func(*admin.Record) (isNeeded bool, _ error)
	// encode, if set, applies schemas to a record. Its input is then always text.
	encode func(context.Context, *admin.Record) error
	// check, if set, sees each record as it will be sent.
	check func(admin.Record)
	// warn, if set, is called at most once if the lines do not look like records.
	warn func(text string)
}

// read sends the records of the input.
func (f inputFormat) read(ctx context.Context, in io.Reader, records chan<- admin.Record) error {
	send := func(r admin.Record) error {
		if f.erase != nil {
			if isNeeded, err := f.erase(&r); !isNeeded {
				return err
			}
		}
		r.Headers = append(r.Headers, f.headers...)
		if f.tombstones && len(r.Value) == 0 {
			r.Value = nil
		}
		if f.encode != nil {
			if err := f.encode(ctx, &r); err != nil {
				return err
			}
		}
		if f.check != nil {
			f.check(r)
		}
		select {
		case records <- r:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	switch {
	case f.json:
		return eachJSONValue(in, f.memory.jsonBytes(), func(value []byte, line int) error {
			r, err := parseEnvelope(value, f.encode != nil)
			if err == nil {
				err = send(r)
			}
			if err != nil {
				return fmt.Errorf("line %d: %w", line, err)
			}
			return nil
		})
	case f.files != nil:
		return f.readFiles(in, send)
	}
	return f.readText(in, send)
}

func (f inputFormat) readFiles(in io.Reader, send func(admin.Record) error) error {
	for _, path := range f.files {
		value, err := readValue(path, in)
		if err == nil && f.encode != nil {
			if cli.IsUTF16(value) {
				err = cli.ErrUTF16
			}
			value = trimLineEnd(bytes.TrimPrefix(value, []byte(cli.ByteOrderMark)))
		}
		if err == nil {
			err = send(admin.Record{Key: f.key, Value: value})
		}
		if err != nil {
			return fmt.Errorf("--file %s: %w", path, err)
		}
	}
	return nil
}

func readValue(path string, in io.Reader) ([]byte, error) {
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		in = file
	}
	value, err := io.ReadAll(io.LimitReader(in, admin.MaxRecordBytes+1))
	if len(value) > admin.MaxRecordBytes {
		return nil, fmt.Errorf("it has more than %d MiB", admin.MaxRecordBytes>>20)
	}
	return value, err
}

func trimLineEnd(text []byte) []byte {
	if line, ok := bytes.CutSuffix(text, []byte("\n")); ok {
		return bytes.TrimSuffix(line, []byte("\r"))
	}
	return text
}

func (f inputFormat) readText(in io.Reader, send func(admin.Record) error) error {
	lines, unit := bufio.NewScanner(in), "line"
	if f.delimiter != nil {
		unit = "record"
	}
	lines.Buffer(make([]byte, 64<<10), admin.MaxRecordBytes)
	lines.Split((&lineSplitter{delimiter: f.delimiter}).split)
	number := 1
	for ; lines.Scan(); number++ {
		line := lines.Bytes()
		// A blank line is an empty value only where lines have no structure.
		structured := (f.separator != nil && !bytes.Contains(line, f.separator)) || (f.separator == nil && f.encode != nil && !f.tombstones)
		if structured && len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		if f.warn != nil {
			if text := suspicion(line, number); text != "" {
				f.warn(text)
				f.warn = nil
			}
		}
		r, found := admin.Record{Key: f.key, Value: bytes.Clone(line)}, true
		if f.separator != nil {
			r.Key, r.Value, found = bytes.Cut(r.Value, f.separator)
		}
		if !found {
			return fmt.Errorf("%s %d has no key separator %q", unit, number, f.separator)
		}
		if err := send(r); err != nil {
			return fmt.Errorf("%s %d: %w", unit, number, err)
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("%s %d is longer than %d MiB", unit, number, admin.MaxRecordBytes>>20)
	}
	return lines.Err()
}

// maxInspectedBytes limits a line that is parsed only for a warning.
const maxInspectedBytes = 16 << 20

// suspicion returns a warning if a line is unlikely to be meant as a value.
func suspicion(line []byte, number int) string {
	if text := bytes.TrimSpace(line); string(text) == "{" || string(text) == "[" {
		return fmt.Sprintf("line %d is only %s, and each line becomes a record; to send formatted JSON as one record, pass --file - or --file PATH", number, text)
	}
	if number == 1 && bytes.HasPrefix(line, []byte(`{"topic":`)) && len(line) <= maxInspectedBytes && json.Valid(line) {
		if _, err := parseEnvelope(line, false); err == nil {
			return "the input looks like the output of klamm topic consume --json or kcat -J, and each whole line becomes a value; " +
				"pass --input json to copy the records, or --input text"
		}
	}
	return ""
}

// lineSplitter splits text as editors save it. It skips a byte order mark. Lines end in LF or
// CRLF, or in CR if the first line does and no LF follows soon.
type lineSplitter struct {
	delimiter []byte // replaces the ends of lines
	begun     bool
	end       byte // zero until it is known
	searched  int  // how many bytes of the current line are known not to end it
}

// crLookahead is how far a first line that ends in CR is checked for an LF.
const crLookahead = 1 << 20

// split is a bufio.SplitFunc. A pipe delivers a long line in small pieces, and searching all of
// the line after each piece would take quadratic time.
func (s *lineSplitter) split(data []byte, atEOF bool) (advance int, line []byte, err error) {
	if atEOF || s.searched < crLookahead || s.mayEndLine(data[s.searched-1:]) {
		advance, line, err = s.findLine(data, atEOF)
	}
	s.searched = len(data)
	if advance > 0 {
		s.searched = 0
	}
	return advance, line, err
}

func (s *lineSplitter) mayEndLine(piece []byte) bool {
	if s.delimiter != nil {
		return bytes.IndexByte(piece, s.delimiter[len(s.delimiter)-1]) >= 0
	}
	return bytes.ContainsAny(piece, "\r\n")
}

func (s *lineSplitter) findLine(data []byte, atEOF bool) (advance int, line []byte, err error) {
	if !s.begun {
		if len(data) < 1<<10 && !atEOF && !slices.Contains(data, '\n') {
			return 0, nil, nil
		}
		s.begun = true
		if cli.IsUTF16(data) {
			return 0, nil, cli.ErrUTF16
		}
		if rest, ok := bytes.CutPrefix(data, []byte(cli.ByteOrderMark)); ok {
			advance, line, err = s.findLine(rest, atEOF)
			return advance + len(data) - len(rest), line, err
		}
	}
	switch {
	case s.delimiter != nil:
		advance, line = s.splitAtDelimiter(data, atEOF)
		return advance, line, nil
	case s.end != 0:
	case slices.Contains(data, '\n'):
		s.end = '\n'
	case slices.Contains(data, '\r') && (atEOF || (len(data) >= crLookahead && data[len(data)-1] != '\r')) && isText(data):
		s.end = '\r'
	}
	if s.end != '\r' {
		return bufio.ScanLines(data, atEOF)
	}
	if slices.Contains(data, '\n') {
		return 0, nil, errors.New("the first lines end in CR, but a later one in LF; convert them to one kind")
	}
	if line, _, found := bytes.Cut(data, []byte("\r")); found || (atEOF && len(data) > 0) {
		return min(len(data), len(line)+1), line, nil
	}
	return 0, nil, nil
}

// splitAtDelimiter takes CRLF for each LF of the delimiter. It drops a line end at the end of the
// input, which editors and echo add.
func (s *lineSplitter) splitAtDelimiter(data []byte, atEOF bool) (advance int, record []byte) {
	record, rest, found := bytes.Cut(data, s.delimiter)
	if bytes.Contains(s.delimiter, []byte("\n")) && !bytes.Contains(s.delimiter, []byte("\r")) {
		windows := bytes.ReplaceAll(s.delimiter, []byte("\n"), []byte("\r\n"))
		if i := bytes.Index(data[:min(len(data), len(record)+len(windows))], windows); i >= 0 && i <= len(record) {
			record, rest, found = data[:i], data[i+len(windows):], true
		}
	}
	switch {
	case found:
		return len(data) - len(rest), record
	case !atEOF:
		return 0, nil
	case len(trimLineEnd(data)) == 0:
		return len(data), nil
	}
	return len(data), trimLineEnd(data)
}

// isText tells lines that end in CR from one binary value that has this byte.
func isText(data []byte) bool {
	return !slices.ContainsFunc(data, func(b byte) bool { return b < ' ' && b != '\r' && b != '\t' })
}
