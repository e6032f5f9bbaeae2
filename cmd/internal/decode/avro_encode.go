package decode

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/internal/jsontree"
)

// maxEncodingSteps counts values, defaults, and the branches of unions that were tried in vain.
const maxEncodingSteps = 8 << 20

// encoder returns a function that takes what decode prints, and also Avro's own JSON encoding.
func (t *avroType) encoder(message string) (encodeFunc, error) {
	if message != "" {
		return nil, errOnlyProtobuf
	}
	takesText := slices.ContainsFunc(append([]*avroType{t}, t.branches...), func(t *avroType) bool { return t.kind == avroString })
	return func(out, text []byte, memory int) ([]byte, error) {
		var v *jsontree.Value
		err := checkJSON(text)
		if err == nil {
			v, err = jsontree.Parse(string(text), (memory-len(text))/jsontree.ValueBytes)
		}
		if errors.Is(err, jsontree.ErrTooManyValues) && t.kind != avroString {
			return nil, errEncodingMemory
		}
		if err == nil {
			w := avroWriter{out: out}
			if err = w.value(t, v, 0); err == nil {
				return w.out, nil
			}
		}
		if !takesText || (v != nil && v.Kind == jsontree.Object && t.kind == avroUnion) {
			return nil, err
		}
		// Keys are often strings, and nobody types their quotes.
		w := avroWriter{out: out}
		err = w.value(t, &jsontree.Value{Kind: jsontree.String, Text: string(text)}, 0)
		return w.out, err
	}, nil
}

// mismatch is a value that does not fit its type. Its text is built late, because a union discards most.
type mismatch struct {
	path    []string // innermost first
	problem func() string
	// doubtful is set if the value fits, but may not mean what it says. A union then tries no other branch.
	doubtful bool
}

func (m *mismatch) Error() string {
	if len(m.path) == 0 {
		return "it " + m.problem()
	}
	path := slices.Clone(m.path)
	slices.Reverse(path)
	return "the field " + strings.TrimPrefix(strings.Join(path, ""), ".") + " " + m.problem()
}

func wrongValue(t *avroType, v *jsontree.Value) error {
	return &mismatch{problem: func() string { return fmt.Sprintf("is %s; expected %s", v.Brief(), t.form()) }}
}

// within adds a step to the path of a mismatch.
func within(step string, err error) error {
	if m, ok := err.(*mismatch); ok {
		m.path = append(m.path, step)
	}
	return err
}

// form describes the JSON of a type.
func (t *avroType) form() string {
	switch {
	case t.logical == "decimal":
		return fmt.Sprintf("a number of at most %d digits, %d of them after the point", t.precision, t.scale)
	case t.logical == "duration":
		return `a duration such as {"months":0,"days":1,"milliseconds":0}`
	case t.logical != "" && t.kind <= avroLong:
		return fmt.Sprintf("a %s such as %q, or its number", t.logical, timeNotationOf(t.logical).example())
	case t.logical != "":
		return "a " + t.logical
	}
	switch t.kind {
	case avroNull:
		return "null"
	case avroInt, avroArray:
		return "an " + avroKindNames[t.kind]
	case avroBytes:
		return `a string with a character up to \u00ff for each byte`
	case avroFixed:
		return fmt.Sprintf(`a string of %d characters up to \u00ff`, t.size)
	case avroEnum:
		return fmt.Sprintf("one of %q", t.symbols)
	case avroRecord:
		return "an object with the fields of " + t.name.short
	case avroMap:
		return "an object"
	case avroUnion:
		var forms []string
		for _, branch := range t.branches {
			forms = append(forms, branch.form())
		}
		return strings.Join(forms, ", or ")
	}
	return "a " + avroKindNames[t.kind]
}

type avroWriter struct {
	out   []byte
	steps int
	// inDefault is set within a default, which has the bytes of a logical type.
	inDefault bool
}

var errEncodingSize = errors.New("it is too large, or its unions are too ambiguous, to be encoded")

func (w *avroWriter) value(t *avroType, v *jsontree.Value, depth int) error {
	w.steps += 1 + len(t.fields) + len(t.branches)
	switch {
	case w.steps > maxEncodingSteps || len(w.out) > admin.MaxRecordBytes:
		return errEncodingSize
	case depth > maxAvroDepth:
		return errAvroDepth
	case t.kind == avroUnion:
		return w.union(t, v, depth)
	case t.kind == avroRecord && v.Kind == jsontree.Object:
		return w.record(t, v, depth)
	case t.kind == avroArray && v.Kind == jsontree.Array, t.kind == avroMap && v.Kind == jsontree.Object:
		return w.block(t, v, depth)
	case !w.scalar(t, v):
		return wrongValue(t, v)
	case strings.Contains(t.logical, "timestamp") && !w.inDefault:
		return checkUnit(t, v)
	}
	return nil
}

// checkUnit refuses a number that is a time of the years 2001 to 2106 in a coarser unit than its type's.
func checkUnit(t *avroType, v *jsontree.Value) error {
	n, _ := strconv.ParseInt(v.Source, 10, 64) // a string is not in doubt
	notation := timeNotationOf(t.logical)
	for unit := time.Second; unit > notation.unit; unit /= 1000 {
		if seconds := n / int64(time.Second/unit); seconds >= 1e9 && seconds < math.MaxUint32 {
			meant := n * int64(unit/notation.unit)
			return &mismatch{doubtful: true, problem: func() string {
				return fmt.Sprintf("is %d, which as a %s is in 1970; write %d or %s, or else %s", n, t.logical, meant, notation.append(nil, meant), notation.append(nil, n))
			}}
		}
	}
	return nil
}

// scalar reports whether the value fits. If it does not, what was written is invalid.
func (w *avroWriter) scalar(t *avroType, v *jsontree.Value) bool {
	switch t.kind {
	case avroNull:
		return v.Kind == jsontree.Null
	case avroBoolean:
		i := slices.Index([]string{"false", "true"}, v.Source)
		w.out = append(w.out, byte(i))
		return i >= 0
	case avroInt, avroLong:
		n, err := strconv.ParseInt(v.Source, 10, 64)
		ok := err == nil
		if t.logical != "" && v.Kind == jsontree.String {
			n, ok = timeNotationOf(t.logical).parse(v.Text)
		}
		w.out = binary.AppendVarint(w.out, n)
		return ok && (t.kind == avroLong || n == int64(int32(n)))
	case avroFloat:
		f, ok := parseFloat(v, 32)
		w.out = binary.LittleEndian.AppendUint32(w.out, math.Float32bits(float32(f)))
		return ok
	case avroDouble:
		f, ok := parseFloat(v, 64)
		w.out = binary.LittleEndian.AppendUint64(w.out, math.Float64bits(f))
		return ok
	case avroString:
		w.out = appendAvroBytes(w.out, v.Text)
		return v.Kind == jsontree.String
	case avroEnum:
		i := slices.Index(t.symbols, v.Text)
		w.out = binary.AppendVarint(w.out, int64(i))
		return v.Kind == jsontree.String && i >= 0
	case avroBytes:
		data, ok := w.bytesOf(t, v)
		w.out = appendAvroBytes(w.out, data)
		return ok
	case avroFixed:
		data, ok := w.bytesOf(t, v)
		w.out = append(w.out, data...)
		return ok && len(data) == t.size
	}
	return false
}

func appendAvroBytes[T string | []byte](out []byte, data T) []byte {
	return append(binary.AppendVarint(out, int64(len(data))), data...)
}

func parseFloat(v *jsontree.Value, bits int) (float64, bool) {
	text := v.Source
	if v.Text == "NaN" || v.Text == "Infinity" || v.Text == "-Infinity" {
		text = v.Text
	}
	f, err := strconv.ParseFloat(text, bits)
	return f, err == nil
}

// bytesOf takes the bytes of a logical type only if they are valid for it, and cannot be a mistyped
// value, such as "19,99" or "19.99\r".
func (w *avroWriter) bytesOf(t *avroType, v *jsontree.Value) (data []byte, ok bool) {
	if t.logical == "" || (w.inDefault && v.Kind == jsontree.String) {
		return rawBytes(v)
	}
	if data, ok = t.logicalBytes(v); ok || !isBinary(v.Text) {
		return data, ok
	}
	if data, ok = rawBytes(v); !ok || (t.kind == avroFixed && len(data) != t.size) {
		return nil, false
	}
	text, ok := t.appendLogical(nil, data)
	if ok && t.logical == "decimal" {
		_, ok = t.logicalBytes(&jsontree.Value{Kind: jsontree.Number, Source: string(text)}) // checks the precision
	}
	return data, ok
}

// isBinary reports whether a text has a control character other than white space, and is not a number
// apart from those.
func isBinary(text string) bool {
	printed := strings.TrimFunc(text, func(c rune) bool { return c <= ' ' })
	_, notNumber := strconv.ParseFloat(printed, 64)
	return notNumber != nil && strings.ContainsFunc(text, func(c rune) bool { return c < ' ' && !unicode.IsSpace(c) })
}

func rawBytes(v *jsontree.Value) (data []byte, ok bool) {
	data = make([]byte, 0, len(v.Text))
	for _, c := range v.Text {
		if c > 0xff {
			return nil, false
		}
		data = append(data, byte(c))
	}
	return data, v.Kind == jsontree.String
}

// record takes a missing field's default, or else null if the type allows that.
func (w *avroWriter) record(t *avroType, v *jsontree.Value, depth int) error {
	members := make(map[string]*jsontree.Value, len(v.Items))
	for _, member := range v.Items {
		members[member.Name] = member
	}
	values := make([]*jsontree.Value, len(t.fields))
	for i, field := range t.fields {
		values[i] = members[field.name]
		delete(members, field.name)
	}
	for _, member := range v.Items {
		if members[member.Name] != nil {
			return within("."+member.Name, &mismatch{problem: func() string { return "is not one of " + t.name.short + ", which has " + t.fieldNames() }})
		}
	}
	for i, field := range t.fields {
		var err error
		if values[i] != nil {
			err = w.value(field.of, values[i], depth+1)
		} else {
			err = w.missing(field, depth+1)
		}
		if err != nil {
			return within("."+field.name, err)
		}
	}
	return nil
}

func (t *avroType) fieldNames() string {
	var names []string
	for _, field := range t.fields {
		names = append(names, field.name)
	}
	return strings.Join(names, ", ")
}

func (w *avroWriter) missing(field avroField, depth int) error {
	outer := w.inDefault
	w.inDefault = true
	err := w.value(field.of, cmp.Or(field.fallback, new(jsontree.Value)), depth)
	w.inDefault = outer
	if _, ok := err.(*mismatch); ok {
		return &mismatch{problem: func() string { return "is missing, and has no valid default; expected " + field.of.form() }}
	}
	return err
}

func (w *avroWriter) block(t *avroType, v *jsontree.Value, depth int) error {
	if len(v.Items) > 0 {
		w.out = binary.AppendVarint(w.out, int64(len(v.Items)))
	}
	for i, item := range v.Items {
		if t.kind == avroMap {
			w.out = appendAvroBytes(w.out, item.Name)
		}
		switch err := w.value(t.items, item, depth+1); {
		case err != nil && t.kind == avroMap:
			return within("."+item.Name, err)
		case err != nil:
			return within(fmt.Sprintf("[%d]", i), err)
		}
	}
	w.out = append(w.out, 0)
	return nil
}

// union takes the first branch that would print the value as it is, then one that {"TYPE": VALUE}
// names, and then the first that fits at all. It does not choose between named types.
func (w *avroWriter) union(t *avroType, v *jsontree.Value, depth int) error {
	const exact, named, loose = 0, 1, 2
	start, closest, closestPath := len(w.out), wrongValue(t, v), 0
	for pass := exact; pass <= loose; pass++ {
		for i, branch := range t.branches {
			value := v
			if pass == named && v.Kind == jsontree.Object && len(v.Items) == 1 && branch.hasName(v.Items[0].Name) {
				value = v.Items[0]
			} else if pass == named || (pass == exact) != branch.keeps(v) {
				continue
			}
			w.out = binary.AppendVarint(w.out[:start], int64(i))
			err := w.value(branch, value, depth+1)
			m, ok := err.(*mismatch)
			if err == nil && pass != named && !w.inDefault {
				return w.checkOnlyFit(branch, t.branches[i+1:], v, depth)
			}
			if !ok || m.doubtful {
				return err
			}
			if len(m.path) > closestPath {
				closest, closestPath = m, len(m.path)
			}
		}
	}
	return closest
}

// checkOnlyFit refuses a value that fits a later branch as well as it fits a named type.
func (w *avroWriter) checkOnlyFit(t *avroType, later []*avroType, v *jsontree.Value, depth int) error {
	end := len(w.out)
	for _, other := range later {
		if t.name == (avroName{}) || other.kind != t.kind || other.keeps(v) != t.keeps(v) {
			continue
		}
		err := w.value(other, v, depth+1)
		w.out = w.out[:end]
		if err == nil {
			return &mismatch{doubtful: true, problem: func() string {
				return fmt.Sprintf("fits both %s and %s; name the branch, as in {%q: ...}", t.name.full(), other.name.full(), other.name.full())
			}}
		}
		if _, ok := err.(*mismatch); !ok {
			return err
		}
	}
	return nil
}

// keeps reports false if the type would add defaults to the value, round it, or print it in another way.
func (t *avroType) keeps(v *jsontree.Value) bool {
	switch t.kind {
	case avroRecord:
		return len(v.Items) == len(t.fields)
	case avroFloat:
		narrow, _ := parseFloat(v, 32)
		wide, _ := parseFloat(v, 64)
		return strconv.FormatFloat(narrow, 'g', -1, 32) == strconv.FormatFloat(wide, 'g', -1, 64)
	case avroInt, avroLong:
		return t.logical == "" || v.Kind == jsontree.String
	case avroBytes, avroFixed:
		return t.logical == "uuid" || (t.logical == "") == (v.Kind == jsontree.String)
	}
	return true
}

// hasName reports whether Avro's JSON encoding may call a branch so.
func (t *avroType) hasName(name string) bool {
	if t.name == (avroName{}) {
		return name == avroKindNames[t.kind]
	}
	return resolveName(name, t.name.namespace) == t.name
}
