package decode

import (
	"bytes"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/klamm/klamm/internal/base/jsonscan"
)

// fieldsInMessageBytes is how many fields messageBytes covers. A Go map begins with eight slots.
const fieldsInMessageBytes = 8

// stringCopies counts a string while it is unquoted, in its message, and in the output.
const stringCopies = 3

// inputBudget estimates the memory that protojson needs for valid JSON, before it runs. It skips what
// does not fit the schema, because protojson stops there.
type inputBudget struct {
	types resolver
	left  int
}

func (b *inputBudget) spend(size int) error {
	b.left -= size
	if b.left < 0 {
		return errEncodingMemory
	}
	return nil
}

func (b *inputBudget) message(of protoreflect.MessageDescriptor, text []byte, depth int) error {
	if depth > maxNesting {
		return errProtobufDepth
	}
	if err := b.spend(messageBytes); err != nil || len(text) == 0 {
		return err
	}
	fields := of.Fields()
	switch formOf(of) {
	case wrapperForm:
		return b.field(fields.ByNumber(1), text, depth)
	case stringForm: // a FieldMask has a path in as few as two bytes
		return b.spend(len(text) + elementBytes*bytes.Count(jsonscan.Unquote(text), []byte(",")))
	case valueForm:
		switch text[0] {
		case '{':
			return b.field(fields.ByName("struct_value"), text, depth)
		case '[':
			return b.field(fields.ByName("list_value"), text, depth)
		}
		return b.spend(stringCopies * len(text))
	case anyForm:
		packed, err := b.types.FindMessageByURL(string(jsonscan.Unquote(jsonscan.Member(text, "@type"))))
		if err != nil {
			return nil
		}
		b.left -= len(text) // for its encoded content
		if formOf(packed.Descriptor()) != objectForm {
			return b.packedValue(packed.Descriptor(), text, depth+1)
		}
		return b.message(packed.Descriptor(), text, depth+1)
	}
	return b.members(of, text, depth)
}

// packedValue counts the first member "value" of an Any. protojson reads it before it refuses a second.
func (b *inputBudget) packedValue(of protoreflect.MessageDescriptor, text []byte, depth int) error {
	for name, member := range jsonscan.Members(text) {
		if string(name) == "value" {
			return b.message(of, member, depth)
		}
	}
	return nil
}

func (b *inputBudget) members(of protoreflect.MessageDescriptor, text []byte, depth int) error {
	count := 0
	for name, member := range jsonscan.Members(text) {
		count++
		if err := b.field(b.fieldByName(of, string(name)), member, depth); err != nil {
			return err
		}
	}
	if count <= fieldsInMessageBytes {
		return nil
	}
	return b.spend(count * fieldBytes)
}

func (b *inputBudget) fieldByName(of protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	if strings.HasPrefix(name, "[") {
		if extension, err := b.types.FindExtensionByName(protoreflect.FullName(strings.Trim(name, "[]"))); err == nil {
			b.left -= messageBytes // for the map of extensions
			return extension.TypeDescriptor()
		}
	}
	if field := of.Fields().ByJSONName(name); field != nil {
		return field
	}
	return of.Fields().ByTextName(name)
}

func (b *inputBudget) field(field protoreflect.FieldDescriptor, text []byte, depth int) error {
	switch {
	case field == nil:
		return nil
	case field.IsMap():
		for key, member := range jsonscan.Members(text) {
			b.left -= 2*fieldBytes + stringCopies*len(key)
			if err := b.value(field.MapValue(), member, depth); err != nil {
				return err
			}
		}
		return b.spend(2 * fieldBytes)
	case field.IsList():
		for element := range jsonscan.Elements(text) {
			b.left -= elementBytes
			if err := b.value(field, element, depth); err != nil {
				return err
			}
		}
		return b.spend(elementBytes)
	}
	return b.value(field, text, depth)
}

func (b *inputBudget) value(field protoreflect.FieldDescriptor, text []byte, depth int) error {
	switch {
	case field.Message() != nil:
		return b.message(field.Message(), text, depth+1)
	case text[0] == '"':
		return b.spend(stringCopies * len(text))
	}
	return b.spend(0)
}
