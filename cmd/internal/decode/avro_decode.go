package decode

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"
)

// maxAvroDepth limits the nesting of values. A linked list takes two levels for each element.
const maxAvroDepth = 2000

var errAvroDepth = fmt.Errorf("it is nested more than %d levels deep", maxAvroDepth)

// decode prints Avro's JSON encoding, but with the name of a union's branch only where the value does not
// tell it, and with logical types as numbers and times.
func (t *avroType) decode(f frame) (json.RawMessage, error) {
	r := avroReader{in: f.payload, limit: jsonLimit(f.payload)}
	r.steps = r.limit
	r.value(t, 0)
	if r.err == nil && len(r.in) > 0 {
		r.err = fmt.Errorf("%d bytes follow the data", len(r.in))
	}
	return r.out, r.err
}

// avroReader writes JSON as it reads, and builds no values. After an error it reads zeros.
type avroReader struct {
	in, out []byte
	limit   int // of out
	steps   int // values that may still be read; nested unions write nothing
	err     error
}

func (r *avroReader) fail(err error) {
	if r.err == nil {
		r.in, r.err = nil, err
	}
}

var errAvroEnd = errors.New("the data ends within a value")

func (r *avroReader) long() int64 {
	v, n := binary.Varint(r.in)
	if n <= 0 {
		r.fail(errAvroEnd)
		return 0
	}
	r.in = r.in[n:]
	return v
}

func (r *avroReader) take(n int64) (data []byte) {
	if n < 0 || n > int64(len(r.in)) {
		r.fail(errAvroEnd)
		return nil
	}
	data, r.in = r.in[:n], r.in[n:]
	return data
}

// index reads the position of a symbol or a branch.
func (r *avroReader) index(count int, of string) (int64, bool) {
	i := r.long()
	if i < 0 || i >= int64(count) {
		r.fail(fmt.Errorf("%s has no index %d", of, i))
	}
	return i, r.err == nil
}

// hasRoom fails if n more bytes of JSON would exceed the limit.
func (r *avroReader) hasRoom(n int) bool {
	var err error
	if r.steps < 0 {
		r.fail(errJSONLimit(r.limit))
	} else if r.out, err = reserveJSON(r.out, n, r.limit); err != nil {
		r.fail(err)
	}
	return r.err == nil
}

func (r *avroReader) value(t *avroType, depth int) {
	if depth > maxAvroDepth {
		r.fail(errAvroDepth)
	}
	r.steps--
	if !r.hasRoom(0) {
		return
	}
	switch t.kind {
	case avroNull:
		r.out = append(r.out, "null"...)
	case avroBoolean:
		data := r.take(1)
		r.out = strconv.AppendBool(r.out, r.err == nil && data[0] != 0)
	case avroInt, avroLong:
		r.integer(t)
	case avroFloat:
		data := r.take(4)
		if r.err == nil {
			r.out = appendFloat(r.out, float64(math.Float32frombits(binary.LittleEndian.Uint32(data))), 32)
		}
	case avroDouble:
		data := r.take(8)
		if r.err == nil {
			r.out = appendFloat(r.out, math.Float64frombits(binary.LittleEndian.Uint64(data)), 64)
		}
	case avroString:
		r.quote(r.take(r.long()), false)
	case avroBytes:
		r.bytes(t, r.take(r.long()))
	case avroFixed:
		r.bytes(t, r.take(int64(t.size)))
	case avroEnum:
		if i, ok := r.index(len(t.symbols), "an enum"); ok {
			r.quote([]byte(t.symbols[i]), false)
		}
	case avroUnion:
		if i, ok := r.index(len(t.branches), "a union"); ok {
			r.branch(t, t.branches[i], depth+1)
		}
	case avroRecord:
		r.record(t, depth)
	case avroArray:
		r.blocks(t, "[]", depth)
	case avroMap:
		r.blocks(t, "{}", depth)
	}
}

func (r *avroReader) branch(union, t *avroType, depth int) {
	if !r.hasTwin(union, t) {
		r.value(t, depth)
		return
	}
	r.out = append(r.out, '{')
	r.quote([]byte(t.name.full()), false)
	r.out = append(r.out, ':')
	r.value(t, depth)
	r.out = append(r.out, '}')
}

// hasTwin reports whether the next value, of a named type, could look like one of another branch.
func (r *avroReader) hasTwin(union, t *avroType) bool {
	const comparisonsPerStep = 16
	if t.name == (avroName{}) {
		return false
	}
	r.steps -= len(union.branches) / comparisonsPerStep
	return slices.ContainsFunc(union.branches, func(other *avroType) bool {
		switch {
		case other == t || other.kind != t.kind:
			return false
		case t.kind == avroRecord:
			return other.fieldShape() == t.fieldShape()
		case t.kind == avroEnum:
			r.steps -= len(other.symbols) / comparisonsPerStep
			i, _ := binary.Varint(r.in) // reading the value reports an error
			return r.steps >= 0 && i >= 0 && i < int64(len(t.symbols)) && slices.Contains(other.symbols, t.symbols[i])
		}
		return other.logical == t.logical && (other.size == t.size || t.logical != "")
	})
}

// fieldShape is equal for records whose fields have the same names.
func (t *avroType) fieldShape() [sha256.Size]byte {
	t.shapeOnce.Do(func() {
		var names []string
		for _, field := range t.fields {
			names = append(names, field.name)
		}
		slices.Sort(names)
		t.shape = sha256.Sum256(fmt.Appendf(nil, "%q", names))
	})
	return t.shape
}

func (r *avroReader) integer(t *avroType) {
	switch n := r.long(); {
	case t.kind == avroInt && n != int64(int32(n)):
		r.fail(fmt.Errorf("%d is not an int", n))
	case t.logical != "":
		r.out = timeNotationOf(t.logical).append(r.out, n)
	default:
		r.out = strconv.AppendInt(r.out, n, 10)
	}
}

// appendFloat writes what JSON has no number for as a string, as Java does.
func appendFloat(out []byte, f float64, bits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(out, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(out, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(out, `"-Infinity"`...)
	case math.Abs(f) >= 1 && math.Abs(f) < 1e21: // a search for 1250000 must find it
		return strconv.AppendFloat(out, f, 'f', -1, bits)
	}
	return strconv.AppendFloat(out, f, 'g', -1, bits)
}

func (r *avroReader) bytes(t *avroType, data []byte) {
	if r.err != nil {
		return
	}
	var done bool
	if r.out, done = t.appendLogical(r.out, data); !done {
		r.quote(data, true)
	}
}

// quote writes a string. Binary data has a character for each byte.
func (r *avroReader) quote(data []byte, isBinary bool) {
	const hexDigits = "0123456789abcdef"
	r.out = append(r.out, '"')
	for len(data) > 0 && r.hasRoom(len(data)) {
		c, size := rune(data[0]), 1
		if c >= utf8.RuneSelf && !isBinary {
			c, size = utf8.DecodeRune(data)
		}
		data = data[size:]
		switch {
		case c == '"', c == '\\':
			r.out = append(r.out, '\\', byte(c))
		case c >= '\b' && c <= '\r' && c != '\v':
			r.out = append(r.out, '\\', "btn fr"[c-'\b'])
		case c < ' ', c > '~' && isBinary, c == '\u2028', c == '\u2029':
			r.out = append(r.out, '\\', 'u', hexDigits[c>>12], hexDigits[c>>8&15], hexDigits[c>>4&15], hexDigits[c&15])
		default:
			r.out = utf8.AppendRune(r.out, c)
		}
	}
	r.out = append(r.out, '"')
}

func (r *avroReader) record(t *avroType, depth int) {
	r.out = append(r.out, '{')
	for i := 0; i < len(t.fields) && r.err == nil; i++ {
		if i > 0 {
			r.out = append(r.out, ',')
		}
		r.quote([]byte(t.fields[i].name), false)
		r.out = append(r.out, ':')
		r.value(t.fields[i].of, depth+1)
	}
	r.out = append(r.out, '}')
}

// blocks reads an array or a map. A negative count is followed by the block's size.
func (r *avroReader) blocks(t *avroType, brackets string, depth int) {
	r.out = append(r.out, brackets[0])
	start := len(r.out)
	for count := r.long(); count != 0; count = r.long() {
		if count < 0 {
			count = -count
			r.long()
		}
		for ; count > 0 && r.err == nil; count-- {
			if len(r.out) > start {
				r.out = append(r.out, ',')
			}
			if t.kind == avroMap {
				r.quote(r.take(r.long()), false)
				r.out = append(r.out, ':')
			}
			r.value(t.items, depth+1)
		}
	}
	r.out = append(r.out, brackets[1])
}
