package decode

import (
	"cmp"
	"iter"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// fieldRun is consecutive occurrences of one field, with their tags. Serializers write a list as one
// run, so its length costs no memory. The data is well-formed.
type fieldRun struct {
	field protoreflect.FieldDescriptor
	data  []byte
}

// runBytes is the memory of a fieldRun or a mapEntry, with the growth of its slice.
const runBytes = 160

// split returns the fields of a message in the order of their declaration, and then the extensions.
func (p *protobufPrinter) split(of protoreflect.MessageDescriptor, data []byte) (runs []fieldRun) {
	var previous protoreflect.FieldDescriptor
	for start, at := 0, 0; at < len(data) && p.err == nil; {
		number, kind, size := protowire.ConsumeField(data[at:])
		if size < 0 || number > protowire.MaxValidNumber {
			p.fail(errProtobufWire)
			return nil
		}
		field := fieldByNumber(of, number, p.types)
		switch {
		case field == nil || !acceptsWireType(field, kind):
			field = nil
			if p.depth == 1 {
				p.unknownBytes += size
			}
		case previous != nil && previous.Number() == number:
			runs[len(runs)-1].data = data[start : at+size]
		case p.hold(runBytes):
			runs, start = append(runs, fieldRun{field, data[at : at+size]}), at
		}
		previous, at = field, at+size
	}
	runs = withoutReplacedOneofs(runs)
	slices.SortStableFunc(runs, func(a, b fieldRun) int {
		if a.field.IsExtension() && b.field.IsExtension() {
			return cmp.Compare(a.field.FullName(), b.field.FullName())
		}
		return cmp.Compare(position(of, a.field), position(of, b.field))
	})
	return runs
}

func position(of protoreflect.MessageDescriptor, field protoreflect.FieldDescriptor) int {
	if field.IsExtension() {
		return of.Fields().Len()
	}
	return field.Index()
}

// fieldByNumber returns a field or an extension, or nil.
func fieldByNumber(of protoreflect.MessageDescriptor, number protowire.Number, types resolver) protoreflect.FieldDescriptor {
	field := of.Fields().ByNumber(number)
	if field == nil && of.ExtensionRanges().Has(number) {
		if extension, err := types.FindExtensionByNumber(of.FullName(), number); err == nil {
			return extension.TypeDescriptor()
		}
	}
	return field
}

// withoutReplacedOneofs removes each run after which another field of the same oneof occurs.
func withoutReplacedOneofs(runs []fieldRun) []fieldRun {
	const noField = 0
	kept := make(map[int]protowire.Number) // by the index of the oneof
	for i, run := range slices.Backward(runs) {
		oneof := run.field.ContainingOneof()
		if oneof == nil {
			continue
		}
		if number, seen := kept[oneof.Index()]; !seen {
			kept[oneof.Index()] = run.field.Number()
		} else if number != run.field.Number() {
			kept[oneof.Index()], runs[i].field = noField, nil
		}
	}
	return slices.DeleteFunc(runs, func(run fieldRun) bool { return run.field == nil })
}

// cutRuns divides sorted runs into the leading ones of a field and the rest.
func cutRuns(runs []fieldRun, field protoreflect.FieldDescriptor) (leading, rest []fieldRun) {
	count := 0
	for count < len(runs) && runs[count].field.Number() == field.Number() {
		count++
	}
	return runs[:count], runs[count:]
}

func wireTypeOf(field protoreflect.FieldDescriptor) protowire.Type {
	switch field.Kind() {
	case protoreflect.MessageKind, protoreflect.StringKind, protoreflect.BytesKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	}
	return protowire.VarintType
}

// acceptsWireType takes a list of numbers whether or not it is packed.
func acceptsWireType(field protoreflect.FieldDescriptor, kind protowire.Type) bool {
	return kind == wireTypeOf(field) || (kind == protowire.BytesType && field.IsList() && field.Message() == nil)
}

// wireValue is the bits of a number, or the content of a string or message. Its zero value is the default of any type.
type wireValue struct {
	bits    uint64
	content []byte
}

// consumeValue returns a negative size for malformed data.
func consumeValue(number protowire.Number, kind protowire.Type, data []byte) (v wireValue, size int) {
	switch kind {
	case protowire.VarintType:
		v.bits, size = protowire.ConsumeVarint(data)
	case protowire.Fixed32Type:
		bits, size := protowire.ConsumeFixed32(data)
		return wireValue{bits: uint64(bits)}, size
	case protowire.Fixed64Type:
		v.bits, size = protowire.ConsumeFixed64(data)
	case protowire.StartGroupType:
		v.content, size = protowire.ConsumeGroup(number, data)
	default:
		v.content, size = protowire.ConsumeBytes(data)
	}
	return v, size
}

// values yields the values in the runs of one field, and unpacks lists of numbers.
func (p *protobufPrinter) values(runs []fieldRun) iter.Seq[wireValue] {
	return func(yield func(wireValue) bool) {
		for _, run := range runs {
			declared := wireTypeOf(run.field)
			for data := run.data; len(data) > 0 && p.err == nil; {
				number, kind, tagSize := protowire.ConsumeTag(data)
				v, size := consumeValue(number, kind, data[tagSize:])
				data = data[tagSize+size:]
				if (kind == declared && !yield(v)) || (kind != declared && !p.unpack(declared, v.content, yield)) {
					return
				}
			}
		}
	}
}

func (p *protobufPrinter) unpack(kind protowire.Type, packed []byte, yield func(wireValue) bool) (more bool) {
	for len(packed) > 0 && p.err == nil {
		v, size := consumeValue(0, kind, packed)
		if size < 0 {
			p.fail(errProtobufWire)
		}
		if size < 0 || !yield(v) {
			return false
		}
		packed = packed[size:]
	}
	return true
}

// single returns the value of a field that is not repeated. The last occurrence of a scalar counts.
// Those of a message are merged, which on the wire is their concatenation.
func (p *protobufPrinter) single(runs []fieldRun) (last wireValue) {
	size := 0
	for v := range p.values(runs) {
		last, size = v, size+len(v.content)
	}
	if size == len(last.content) || runs[0].field.Message() == nil || !p.hold(size) {
		return last
	}
	merged := make([]byte, 0, size)
	for v := range p.values(runs) {
		merged = append(merged, v.content...)
	}
	return wireValue{content: merged}
}
