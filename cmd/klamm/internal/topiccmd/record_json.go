package topiccmd

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/internal/jsontree"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/jsonscan"
)

const (
	// maxEnvelopeFields limits the members of a record's or a header's object, of which few are valid.
	maxEnvelopeFields = 1000
	// maxHeaderValues limits the elements or members of "headers".
	maxHeaderValues = 1 << 19
)

// eachJSONValue calls use with each value of the input, or of the arrays in it, and with the line on
// which it begins. The value is valid only during the call.
func eachJSONValue(in io.Reader, maxBytes int64, use func(value []byte, line int) error) error {
	buffered := bufio.NewReader(in)
	start, _ := buffered.Peek(len(cli.ByteOrderMark)) // the decoder meets the error again
	if cli.IsUTF16(start) || slices.Contains(start, 0) {
		return cli.ErrUTF16
	}
	if string(start) == cli.ByteOrderMark {
		_, _ = buffered.Discard(len(start)) // they are buffered
	}
	lines := &lineCounter{in: buffered, maxBytes: maxBytes}
	decoder := json.NewDecoder(lines)
	var useErr error
	visit := jsonVisitor(func(value []byte) { useErr = use(value, lines.valueLine()) })
	for inArray := false; ; {
		lines.beginValue(decoder.InputOffset())
		more := decoder.More()
		var err error
		if !more || (!inArray && nextByte(decoder) == '[') {
			_, err = decoder.Token()
			if err == io.EOF && !inArray {
				return nil
			}
			inArray = more
		} else {
			err = decoder.Decode(&visit)
		}
		line := lines.valueLine()
		switch {
		case errors.Is(err, errLongJSON):
			return fmt.Errorf("line %d: the record that begins here is longer than %d MiB; split it, or raise --max-memory", line, maxBytes>>20)
		case err == io.EOF, err == io.ErrUnexpectedEOF:
			return fmt.Errorf("line %d: the input ends within the JSON that begins here", line)
		case err != nil:
			return fmt.Errorf("line %d: the record that begins here is not JSON: %w", line, err)
		case useErr != nil:
			return useErr
		}
	}
}

// jsonVisitor sees a value within the buffer of a json.Decoder. A json.RawMessage would be a copy.
type jsonVisitor func(value []byte)

func (visit *jsonVisitor) UnmarshalJSON(value []byte) error {
	(*visit)(value)
	return nil
}

// nextByte returns the next buffered byte that is not white space, or zero.
func nextByte(decoder *json.Decoder) byte {
	var next [1]byte
	for rest := decoder.Buffered(); ; {
		if n, _ := rest.Read(next[:]); n == 0 {
			return 0
		}
		if next[0] > ' ' {
			return next[0]
		}
	}
}

// lineCounter is the input of a json.Decoder. It finds the line on which each value begins, and limits its size.
type lineCounter struct {
	in       io.Reader
	maxBytes int64
	// ahead is the part of the last read from offset on.
	ahead  []byte
	offset int64
	ends   int // of lines before offset
	last   byte

	start int64 // the offset after the previous value
	line  int   // of the current value, or 0 until its first byte has been read
}

var errLongJSON = errors.New("the JSON value is too long")

func (c *lineCounter) Read(p []byte) (int, error) {
	const maxReadBytes = 1 << 20
	// The decoder reads only when the current value goes beyond what it has.
	c.valueLine()
	for len(c.ahead) > 0 {
		c.skipByte()
	}
	if c.offset-c.start > c.maxBytes {
		return 0, errLongJSON
	}
	n, err := c.in.Read(p[:min(len(p), maxReadBytes)])
	c.ahead = append(c.ahead, p[:n]...)
	return n, err
}

func (c *lineCounter) beginValue(offset int64) { c.start, c.line = offset, 0 }

// valueLine returns the line of the current value's first byte, or the last line if there is none yet.
func (c *lineCounter) valueLine() int {
	for c.line == 0 && len(c.ahead) > 0 {
		if c.offset < c.start || c.ahead[0] <= ' ' || c.ahead[0] == ',' {
			c.skipByte()
		} else {
			c.line = c.ends + 1
		}
	}
	return cmp.Or(c.line, c.ends+1)
}

func (c *lineCounter) skipByte() {
	if b := c.ahead[0]; b == '\r' || (b == '\n' && c.last != '\r') {
		c.ends++
	}
	c.last, c.ahead = c.ahead[0], c.ahead[1:]
	c.offset++
}

// parseEnvelope reads a record as klamm topic consume --json, kcat -J or rpk prints it. Only the value
// is required, because a missing one would be a tombstone. The partition is −1 if it is missing.
// With encoded, a decoded value can take its place.
func parseEnvelope(text []byte, encoded bool) (admin.Record, error) {
	r := admin.Record{Partition: -1}
	v, err := parseLevel(string(text), maxEnvelopeFields)
	switch {
	case err != nil:
		return r, err
	case v.Kind != jsontree.Object:
		return r, fmt.Errorf(`%s is not a record; expected an object such as {"key": "a", "value": "b"}`, v.Brief())
	case !utf8.Valid(text) && v.Member("payload") == nil: // kcat prints binary data as it is
		return r, errors.New("it is not UTF-8; save the file in that encoding")
	}
	values := 0
	for _, field := range v.Items {
		name := strings.ToLower(field.Name)
		if name == "value" || name == "payload" {
			values++
		}
		if err := setField(&r, name, field); err != nil {
			return r, err
		}
	}
	switch {
	case values == 0 && (!encoded || r.DecodedValue == nil):
		return r, errors.New(`it has no "value"; write null for a tombstone`)
	case v.Member("value") != nil && v.Member("payload") != nil:
		return r, errors.New(`it has both "value" and "payload"`)
	}
	return r, nil
}

// parseLevel leaves nested arrays and objects unparsed, because a value that is sent as its text needs no tree.
func parseLevel(text string, maxItems int) (*jsontree.Value, error) {
	v, err := jsontree.ParseShallow(text, maxItems+1)
	switch {
	case errors.Is(err, jsontree.ErrSurrogate):
		return nil, fmt.Errorf(`%w; write bytes that are not UTF-8 as {"base64": "..."}`, err)
	case errors.Is(err, jsontree.ErrTooManyValues):
		return nil, fmt.Errorf("it has more than %d entries", maxItems)
	}
	return v, err
}

func setField(r *admin.Record, name string, field *jsontree.Value) (err error) {
	switch name {
	case "key":
		r.Key, err = parseBytes(field)
	case "value", "payload":
		r.Value, err = parseBytes(field)
	case "decodedkey":
		r.DecodedKey = []byte(field.Source)
	case "decodedvalue":
		r.DecodedValue = []byte(field.Source)
	case "headers":
		r.Headers, err = parseHeaders(field)
	case "timestamp", "ts":
		r.Timestamp, err = parseTimestamp(field, name == "ts")
	case "partition":
		n, notWhole := strconv.ParseInt(field.Source, 10, 32)
		if notWhole == nil && n >= -1 {
			r.Partition = int32(n)
		} else if field.Kind != jsontree.Null {
			err = errors.New("expected a whole number that is not negative")
		}
	case "truncated":
		if field.Source != "false" {
			err = errors.New("only a part of the record was printed; consume it with a larger --max-record-size")
		}
	case "topic":
		r.Topic = field.Text
	case "offset", "decodeerror", "tstype", "broker", "key_schema_id", "value_schema_id":
	default:
		return fmt.Errorf(`a record has no field %.100q, but "key", "value", "headers", "timestamp" and "partition"; to send the JSON as a value, omit --input json`, field.Name)
	}
	if err != nil {
		return fmt.Errorf("%q is %s; %w", field.Name, field.Brief(), err)
	}
	return nil
}

var errBase64 = errors.New(`expected standard base64 with padding, such as {"base64": "AP8="}`)

// parseBytes reads a key or a value. JSON other than null, a string and {"base64": "..."} stands for its own text.
func parseBytes(v *jsontree.Value) (admin.Bytes, error) {
	var encoded *jsontree.Value
	if v.Kind == jsontree.Object {
		switch object, err := parseLevel(v.Source, 1); {
		case err == nil:
			encoded = object.Member("base64")
		case errors.Is(err, jsontree.ErrSurrogate) && hasOnlyMember(v.Source, "base64"):
			return nil, errBase64
		}
	}
	switch {
	case v.Kind == jsontree.Null:
		return nil, nil
	case v.Kind == jsontree.String:
		return append(admin.Bytes{}, v.Text...), nil
	case encoded != nil:
		data, err := base64.StdEncoding.DecodeString(encoded.Text)
		if err != nil || encoded.Kind != jsontree.String {
			return nil, errBase64
		}
		return data, nil
	}
	return jsonscan.Compact(v.Source), nil
}

// hasOnlyMember reports whether an object has exactly one member, with that name. It does not decode the value.
func hasOnlyMember(object, name string) (found bool) {
	for member := range jsonscan.Members([]byte(object)) {
		if found || string(member) != name {
			return false
		}
		found = true
	}
	return found
}

var errHeaders = errors.New(`expected {"NAME": "VALUE"}, [{"key": "NAME", "value": "VALUE"}] or ["NAME", "VALUE"]`)

func parseHeaders(v *jsontree.Value) (headers []admin.Header, err error) {
	if v.Kind != jsontree.Null && v.Kind != jsontree.Array && v.Kind != jsontree.Object {
		return nil, errHeaders
	}
	if v, err = parseLevel(v.Source, maxHeaderValues); err != nil {
		return nil, err
	}
	headers = slices.Grow(headers, len(v.Items))
	for items := v.Items; len(items) > 0 && err == nil; items = items[1:] {
		var h admin.Header
		switch item := items[0]; {
		case v.Kind == jsontree.Object:
			h.Key = item.Name
			h.Value, err = parseBytes(item)
		case item.Kind == jsontree.Object:
			h, err = parseHeader(item)
		case item.Kind == jsontree.String && len(items) > 1:
			h.Key, items = item.Text, items[1:]
			h.Value, err = parseBytes(items[0])
		default:
			err = errHeaders
		}
		headers = append(headers, h)
	}
	return headers, err
}

func parseHeader(v *jsontree.Value) (h admin.Header, err error) {
	if v, err = parseLevel(v.Source, maxEnvelopeFields); err != nil {
		return h, err
	}
	var binaryKey []byte
	for _, field := range v.Items {
		switch name := strings.ToLower(field.Name); {
		case name == "value":
			h.Value, err = parseBytes(field)
		case name == "key" && field.Kind == jsontree.String:
			h.Key = field.Text
		case name == "keybase64":
			binaryKey, err = base64.StdEncoding.DecodeString(field.Text)
		default:
			err = errHeaders
		}
		if err != nil {
			return h, err
		}
	}
	if len(binaryKey) > 0 {
		h.Key = string(binaryKey)
	}
	return h, nil
}

var errTimestamp = errors.New(`expected milliseconds since 1970, or a time such as "2026-01-31T12:00:00Z" or "2026-01-31 12:00:00"`)

// parseTimestamp refuses a number that looks like seconds, unless kcat has printed it.
func parseTimestamp(v *jsontree.Value, fromKcat bool) (time.Time, error) {
	const maxTimestampBytes = 1 << 10 // each parser below copies the text into its error
	if len(v.Source) > maxTimestampBytes {
		return time.Time{}, errTimestamp
	}
	if ms, err := strconv.ParseInt(strings.Trim(v.Source, `"`), 10, 64); err == nil {
		if ms >= 1e9 && ms < math.MaxUint32 && !fromKcat {
			return time.Time{}, fmt.Errorf("as milliseconds, that is in 1970; write %d000 or %q", ms, grammar.FormatTime(ms*1000))
		}
		return time.UnixMilli(ms).UTC(), nil
	}
	at, err := time.Parse(time.RFC3339, v.Text) // a record without a timestamp is printed as one of 1969
	if err != nil {
		at, err = grammar.Time(v.Text, time.Now())
	}
	if err != nil && v.Kind != jsontree.Null {
		return at, errTimestamp
	}
	return at, nil
}
