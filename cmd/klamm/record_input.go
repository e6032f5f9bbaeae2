package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/klamm/klamm/admin"
)

// lineFormat says how a line of input becomes a record.
type lineFormat struct {
	json       bool
	key        admin.Bytes
	separator  []byte
	headers    []admin.Header
	tombstones bool
	// onEnvelope, if set, is called if the first line of text is a record in JSON.
	onEnvelope func()
}

// maxLineBytes is that of text. A JSON string takes up to six bytes for each of its own.
func (f lineFormat) maxLineBytes() int {
	if f.json {
		return 6 * admin.MaxRecordBytes
	}
	return admin.MaxRecordBytes
}

// read sends a record for each line.
func (f lineFormat) read(ctx context.Context, in io.Reader, records chan<- admin.Record) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(make([]byte, 64<<10), f.maxLineBytes())
	lines.Split(new(lineSplitter).split)
	number := 1
	for ; lines.Scan(); number++ {
		line := lines.Bytes()
		// A blank line is an empty value only where lines have no structure.
		if len(bytes.TrimSpace(line)) == 0 && (f.json || f.separator != nil && !bytes.Contains(line, f.separator)) {
			continue
		}
		if number == 1 && f.onEnvelope != nil && bytes.HasPrefix(line, []byte(`{"topic":`)) {
			if _, err := parseEnvelope(line); err == nil {
				f.onEnvelope()
			}
		}
		r, err := f.parse(line)
		if err != nil {
			return fmt.Errorf("line %d %w", number, err)
		}
		select {
		case records <- r:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("line %d is longer than %d MiB", number, f.maxLineBytes()>>20)
	}
	return lines.Err()
}

// parse returns an error that continues the words "line N".
func (f lineFormat) parse(line []byte) (admin.Record, error) {
	if f.json {
		r, err := parseEnvelope(line)
		r.Headers = append(r.Headers, f.headers...)
		return r, err
	}
	r := admin.Record{Key: f.key, Value: bytes.Clone(line), Headers: f.headers}
	if f.separator != nil {
		var found bool
		if r.Key, r.Value, found = bytes.Cut(r.Value, f.separator); !found {
			return r, fmt.Errorf("has no key separator %q", f.separator)
		}
	}
	if f.tombstones && len(r.Value) == 0 {
		r.Value = nil
	}
	return r, nil
}

// parseEnvelope reads a line of klamm topic consume --json. Only the value is required, because a
// missing one would be a tombstone. The partition is −1 if it is missing.
func parseEnvelope(line []byte) (admin.Record, error) {
	if !utf8.Valid(line) { // the decoder would replace the bytes
		return admin.Record{}, errors.New("is not UTF-8; save the file in that encoding")
	}
	envelope := struct {
		admin.Record
		Value json.RawMessage `json:"value"`
	}{Record: admin.Record{Partition: -1}}
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&envelope)
	switch {
	case err != nil:
	case decoder.InputOffset() < int64(len(bytes.TrimRight(line, " \t"))):
		err = errors.New("text follows the object")
	case hasLoneSurrogate(line):
		err = errors.New(`it has half of a surrogate pair; write bytes that are not UTF-8 as {"base64": "..."}`)
	case envelope.Partition < -1:
		err = errors.New("its partition is negative")
	case envelope.Value == nil:
		err = errors.New(`it has no "value"; write null for a tombstone`)
	default:
		err = envelope.Record.Value.UnmarshalJSON(envelope.Value)
	}
	if err != nil {
		return admin.Record{}, fmt.Errorf("is not a record as klamm topic consume --json prints it, with one object on each line: %w", err)
	}
	return envelope.Record, nil
}

// hasLoneSurrogate finds the escapes in valid JSON that the decoder would replace with U+FFFD.
func hasLoneSurrogate(line []byte) bool {
	if !bytes.Contains(line, []byte(`\ud`)) && !bytes.Contains(line, []byte(`\uD`)) {
		return false
	}
	return len(surrogateEscapes().ReplaceAll(line, []byte("$1"))) > 0
}

// surrogateEscapes matches every part of JSON, and captures only a surrogate outside a pair.
var surrogateEscapes = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)[^\\]+|\\ud[89ab]..\\ud[c-f]..|(\\ud[89a-f])|\\.`)
})

// lineSplitter splits text as editors save it. It skips a byte order mark. Lines end in LF or
// CRLF, or in CR if the first line does and no LF follows soon.
type lineSplitter struct {
	begun bool
	end   byte // zero until it is known
}

// crLookahead is how far a first line that ends in CR is checked for an LF.
const crLookahead = 1 << 20

var errUTF16 = errors.New("the input is UTF-16; save it as UTF-8, or convert it with iconv -f UTF-16 -t UTF-8")

func (s *lineSplitter) split(data []byte, atEOF bool) (advance int, line []byte, err error) {
	if !s.begun {
		if len(data) < 1<<10 && !atEOF && !slices.Contains(data, '\n') {
			return 0, nil, nil
		}
		if s.begun = true; isUTF16(data) {
			return 0, nil, errUTF16
		}
		if rest, ok := bytes.CutPrefix(data, []byte("\ufeff")); ok {
			advance, line, err = s.split(rest, atEOF)
			return advance + len(data) - len(rest), line, err
		}
	}
	switch {
	case s.end != 0:
	case slices.Contains(data, '\n'):
		s.end = '\n'
	case slices.Contains(data, '\r') && (atEOF || len(data) >= crLookahead && data[len(data)-1] != '\r') && isText(data):
		s.end = '\r'
	}
	if s.end != '\r' {
		return bufio.ScanLines(data, atEOF)
	}
	if slices.Contains(data, '\n') {
		return 0, nil, errors.New("the first lines end in CR, but a later one in LF; convert them to one kind")
	}
	if line, _, found := bytes.Cut(data, []byte("\r")); found || atEOF && len(data) > 0 {
		return min(len(data), len(line)+1), line, nil
	}
	return 0, nil, nil
}

// isText tells lines that end in CR from one binary value that has this byte.
func isText(data []byte) bool {
	return !slices.ContainsFunc(data, func(b byte) bool { return b < ' ' && b != '\r' && b != '\t' })
}

// isUTF16 looks for a byte order mark, or for a line of ASCII with a NUL beside each character.
func isUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")) || widenedASCII().Match(data)
}

var widenedASCII = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\x00?(?:[\t\r -~]\x00){3,}\n`) })
