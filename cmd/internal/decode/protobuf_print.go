package decode

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// protobufPrinter writes Protobuf's JSON mapping as it reads the wire format. The text is that of
// protojson with EmitDefaultValues, which would first build about 500 bytes for each message.
type protobufPrinter struct {
	types resolver
	out   []byte
	limit int // of out
	held  int // the memory of the messages that are open
	depth int
	// visitedFields bounds the time, because an absent optional field prints nothing.
	visitedFields int
	// unknownBytes counts what the outermost message does not declare.
	unknownBytes int
	// inAny is set within an Any, whose content may lack required fields.
	inAny bool
	err   error
}

const maxVisitedFields = 64_000_000

func (p *protobufPrinter) fail(err error) { p.err = cmp.Or(p.err, err) }

// hold counts memory until the current message ends, and reports whether it is within the limit.
func (p *protobufPrinter) hold(size int) bool {
	p.held += size
	if p.held > maxProtobufBytes {
		p.fail(errProtobufBytes)
	}
	return p.err == nil
}

func (p *protobufPrinter) hasRoom(size int) bool {
	if p.err == nil {
		p.out, p.err = reserveJSON(p.out, size, p.limit)
	}
	return p.err == nil
}

func (p *protobufPrinter) write(text string) {
	if p.hasRoom(len(text)) {
		p.out = append(p.out, text...)
	}
}

// separate writes a comma, unless an array or object has just begun.
func (p *protobufPrinter) separate() {
	if p.err == nil && p.out[len(p.out)-1] != '{' && p.out[len(p.out)-1] != '[' {
		p.write(",")
	}
}

func (p *protobufPrinter) message(of protoreflect.MessageDescriptor, data []byte) {
	if p.depth > maxNesting {
		p.fail(errProtobufDepth)
	}
	held := p.held
	p.depth++
	runs := p.split(of, data)
	switch {
	case p.err != nil:
	case formOf(of) != objectForm:
		p.wellKnown(of, data, runs)
	default:
		p.write("{")
		p.members(of, runs)
		p.write("}")
	}
	p.depth--
	p.held = held
}

func (p *protobufPrinter) members(of protoreflect.MessageDescriptor, runs []fieldRun) {
	fields := of.Fields()
	p.visitedFields += fields.Len()
	if p.visitedFields > maxVisitedFields {
		p.fail(fmt.Errorf("its messages have more than %d fields, including the absent ones", maxVisitedFields))
	}
	for i := range fields.Len() {
		runs = p.member(fields.Get(i), runs)
	}
	for len(runs) > 0 { // extensions
		runs = p.member(runs[0].field, runs)
	}
}

// member prints a field with its name, and returns the runs of the later fields.
func (p *protobufPrinter) member(field protoreflect.FieldDescriptor, runs []fieldRun) (rest []fieldRun) {
	runs, rest = cutRuns(runs, field)
	if len(runs) > 0 || !field.HasPresence() {
		p.separate()
		p.quote([]byte(field.JSONName()))
		p.write(":")
		p.field(field, runs)
	} else if field.Cardinality() == protoreflect.Required && !p.inAny {
		p.fail(fmt.Errorf("the required field %s is missing", field.FullName()))
	}
	return rest
}

func (p *protobufPrinter) field(field protoreflect.FieldDescriptor, runs []fieldRun) {
	switch {
	case field.IsMap():
		p.mapField(field, runs)
	case field.IsList():
		p.write("[")
		for v := range p.values(runs) {
			p.separate()
			p.value(field, v)
		}
		p.write("]")
	default:
		p.value(field, p.single(runs))
	}
}

type mapEntry struct{ key, value wireValue }

// mapField prints the entries in the order of their keys. Of equal keys, the last counts.
func (p *protobufPrinter) mapField(field protoreflect.FieldDescriptor, runs []fieldRun) {
	var entries []mapEntry
	p.depth++ // an entry is a message
	for v := range p.values(runs) {
		parts := p.split(field.Message(), v.content)
		p.held -= len(parts) * runBytes
		key, value := cutRuns(parts, field.MapKey())
		if p.hold(runBytes) {
			entries = append(entries, mapEntry{p.single(key), p.single(value)})
		}
	}
	kind := field.MapKey().Kind()
	compare := func(a, b mapEntry) int {
		return cmp.Or(bytes.Compare(a.key.content, b.key.content), compareIntegers(kind, a.key.bits, b.key.bits))
	}
	slices.SortStableFunc(entries, compare)
	p.write("{")
	for i, entry := range entries {
		if i+1 < len(entries) && compare(entry, entries[i+1]) == 0 {
			continue
		}
		key := entry.key.content
		if kind != protoreflect.StringKind {
			key = appendInteger(nil, kind, entry.key.bits)
		}
		p.separate()
		p.quote(key)
		p.write(":")
		p.value(field.MapValue(), entry.value)
	}
	p.write("}")
	p.depth--
}

func (p *protobufPrinter) value(field protoreflect.FieldDescriptor, v wireValue) {
	if !p.hasRoom(0) {
		return
	}
	switch kind := field.Kind(); kind {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		p.message(field.Message(), v.content)
	case protoreflect.StringKind:
		p.quote(v.content)
	case protoreflect.BytesKind:
		if p.hasRoom(base64.StdEncoding.EncodedLen(len(v.content))) {
			p.out = append(base64.StdEncoding.AppendEncode(append(p.out, '"'), v.content), '"')
		}
	case protoreflect.EnumKind:
		p.enum(field.Enum(), protoreflect.EnumNumber(v.bits))
	case protoreflect.FloatKind:
		p.out = appendProtobufFloat(p.out, float64(math.Float32frombits(uint32(v.bits))), 32)
	case protoreflect.DoubleKind:
		p.out = appendProtobufFloat(p.out, math.Float64frombits(v.bits), 64)
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		p.out = append(appendInteger(append(p.out, '"'), kind, v.bits), '"')
	default:
		p.out = appendInteger(p.out, kind, v.bits)
	}
}

func (p *protobufPrinter) enum(of protoreflect.EnumDescriptor, number protoreflect.EnumNumber) {
	switch symbol := of.Values().ByNumber(number); {
	case of.FullName() == "google.protobuf.NullValue":
		p.write("null")
	case symbol != nil:
		p.quote([]byte(symbol.Name()))
	default:
		p.write(strconv.Itoa(int(number)))
	}
}

func (p *protobufPrinter) quote(text []byte) {
	const hexDigits = "0123456789abcdef"
	if !utf8.Valid(text) {
		p.fail(errors.New("a string is not UTF-8"))
	}
	if !p.hasRoom(len(text)) {
		return
	}
	p.out = append(p.out, '"')
	for i, c := range text {
		switch {
		case c >= ' ' && c != '"' && c != '\\':
			p.out = append(p.out, c)
		case !p.hasRoom(len(text) - i):
			return
		case c >= ' ':
			p.out = append(p.out, '\\', c)
		case c >= '\b' && c <= '\r' && c != '\v':
			p.out = append(p.out, '\\', "btn fr"[c-'\b'])
		default:
			p.out = append(p.out, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
		}
	}
	p.out = append(p.out, '"')
}

// integerOf interprets the bits of an integer or a bool. The result that does not fit the kind is zero.
func integerOf(kind protoreflect.Kind, bits uint64) (signed int64, unsigned uint64) {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		return int64(int32(bits)), 0
	case protoreflect.Int64Kind, protoreflect.Sfixed64Kind:
		return int64(bits), 0
	case protoreflect.Sint32Kind:
		return protowire.DecodeZigZag(bits & math.MaxUint32), 0
	case protoreflect.Sint64Kind:
		return protowire.DecodeZigZag(bits), 0
	case protoreflect.Uint32Kind:
		return 0, bits & math.MaxUint32
	case protoreflect.BoolKind:
		return 0, min(bits, 1)
	}
	return 0, bits
}

func compareIntegers(kind protoreflect.Kind, a, b uint64) int {
	signedA, unsignedA := integerOf(kind, a)
	signedB, unsignedB := integerOf(kind, b)
	return cmp.Or(cmp.Compare(signedA, signedB), cmp.Compare(unsignedA, unsignedB))
}

func appendInteger(out []byte, kind protoreflect.Kind, bits uint64) []byte {
	signed, unsigned := integerOf(kind, bits)
	switch {
	case kind == protoreflect.BoolKind:
		return strconv.AppendBool(out, unsigned != 0)
	case signed != 0:
		return strconv.AppendInt(out, signed, 10)
	}
	return strconv.AppendUint(out, unsigned, 10)
}

// appendProtobufFloat uses an exponent where JavaScript does: below 1e-6, and from 1e21 on.
func appendProtobufFloat(out []byte, f float64, bits int) []byte {
	var buffer [32]byte
	digits, power, finite := bytes.Cut(strconv.AppendFloat(buffer[:0], f, 'e', -1, bits), []byte("e"))
	if !finite {
		return appendFloat(out, f, bits)
	}
	if exponent, _ := strconv.Atoi(string(power)); exponent < -6 || exponent >= 21 {
		return fmt.Appendf(append(out, digits...), "e%+d", exponent)
	}
	return strconv.AppendFloat(out, f, 'f', -1, bits)
}
