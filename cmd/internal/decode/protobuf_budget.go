package decode

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// The libraries for Protobuf have no limits on memory, so a budget estimates what they would need
// before they run. The sizes are rounded up from measurements.
const (
	maxProtobufBytes = 48 << 20
	messageBytes     = 512 // a dynamic message with its maps
	fieldBytes       = 96  // a value in a message or map
	elementBytes     = 48  // a value in a list
	jsonCopies       = 3   // of a message's JSON, while its buffer grows and is compacted
	tokenBytes       = 400 // a token of a schema, with its share of the syntax tree and the descriptors
)

// resolver finds the types of Any values and of extensions.
type resolver interface {
	protoregistry.MessageTypeResolver
	protoregistry.ExtensionTypeResolver
}

// budget counts the memory for one schema with its references, or for one message that protojson prints.
type budget struct {
	spent int
	types resolver
}

var (
	errProtobufBytes = fmt.Errorf("it would need more than %d MiB of memory", maxProtobufBytes>>20)
	errProtobufDepth = fmt.Errorf("it is nested more than %d levels deep", maxNesting)
	errProtobufWire  = errors.New("it is not in Protobuf's wire format")
)

func (b *budget) spend(bytes int) error {
	b.spent += bytes
	if b.spent > maxProtobufBytes {
		return errProtobufBytes
	}
	return nil
}

// message walks the wire format. It takes the content of an Any as bytes.
func (b *budget) message(of protoreflect.MessageDescriptor, data []byte, depth int) error {
	if depth > maxNesting {
		return errProtobufDepth
	}
	fields, defaults := of.Fields(), 0
	for i := range fields.Len() {
		defaults += printedBytes(fields.Get(i), 0)
	}
	err := b.spend(messageBytes + jsonCopies*defaults)
	for len(data) > 0 && err == nil {
		number, kind, tagSize := protowire.ConsumeTag(data)
		size := protowire.ConsumeFieldValue(number, kind, data[max(tagSize, 0):])
		if tagSize < 0 || size < 0 {
			return errProtobufWire
		}
		err = b.field(fieldByNumber(of, number, b.types), kind, data[tagSize:tagSize+size], depth)
		data = data[tagSize+size:]
	}
	return err
}

// printedBytes is the length of a field's name and of a short value in JSON.
func printedBytes(field protoreflect.FieldDescriptor, value protoreflect.EnumNumber) int {
	return len(field.JSONName()) + 8 + symbolBytes(field, value)
}

func symbolBytes(field protoreflect.FieldDescriptor, value protoreflect.EnumNumber) int {
	if enum := field.Enum(); enum != nil {
		if symbol := enum.Values().ByNumber(value); symbol != nil {
			return len(symbol.Name())
		}
	}
	return 0
}

// field counts one occurrence of a field, which is nil if it is unknown. The value is well-formed.
func (b *budget) field(field protoreflect.FieldDescriptor, kind protowire.Type, value []byte, depth int) error {
	if field == nil {
		return b.spend(2 * (len(value) + 5))
	}
	b.spent += fieldBytes
	switch kind {
	case protowire.BytesType:
		value, _ = protowire.ConsumeBytes(value)
	case protowire.StartGroupType:
		value, _ = protowire.ConsumeGroup(field.Number(), value)
	}
	switch field.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		if kind == protowire.BytesType || kind == protowire.StartGroupType {
			return b.message(field.Message(), value, depth+1)
		}
	case protoreflect.StringKind:
		escapes := 0
		for _, c := range value {
			if c < ' ' || c == '"' || c == '\\' {
				escapes++
			}
		}
		return b.spend(len(value) + jsonCopies*(len(value)+5*escapes))
	case protoreflect.BytesKind:
		return b.spend(len(value) + jsonCopies*len(value)*4/3)
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return b.spend(len(value) / 4 * (elementBytes + jsonCopies*12))
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return b.spend(len(value) / 8 * (elementBytes + jsonCopies*24))
	}
	for len(value) > 0 { // one varint, or a packed list
		n, size := protowire.ConsumeVarint(value)
		if size < 0 {
			return b.spend(2 * len(value))
		}
		b.spent += elementBytes + jsonCopies*(3*size+3+symbolBytes(field, protoreflect.EnumNumber(n)))
		value = value[size:]
	}
	return b.spend(0)
}

// source counts the text of a schema. Every element gets a full name, so a token also costs the
// names around it.
func (b *budget) source(text string) error {
	var scopes []int // the length of the names around each open bracket
	var tokens, scope, lastName, packageName int
	inPackage := false
	err := b.spend(12 * len(text))
	for err == nil {
		if text = strings.TrimLeft(text, " \t\r\n"); text == "" {
			return b.spend(tokens * packageName)
		}
		token := text[:tokenLength(text)]
		text = text[len(token):]
		inPackage = (token == "package" && len(scopes) == 0) || (inPackage && token != ";")
		switch {
		case inPackage && token[0] != '/':
			packageName += len(token)
		case token == "{", token == "[", token == "<", token == "(":
			scopes = append(scopes, scope)
			scope, lastName = scope+lastName, 0
		case (token == "}" || token == "]" || token == ">" || token == ")") && len(scopes) > 0:
			scope, scopes = scopes[len(scopes)-1], scopes[:len(scopes)-1]
		case token == ";":
			lastName = 0
		case isWordByte(token[0]):
			lastName = max(lastName, len(token))
		}
		if len(scopes) > maxNesting {
			return errProtobufDepth
		}
		tokens++
		err = b.spend(tokenBytes + scope)
	}
	return err
}

func isWordByte(c byte) bool {
	return c == '_' || (c >= '0' && c <= '9') || (c|0x20 >= 'a' && c|0x20 <= 'z')
}

// tokenLength measures the word, string, comment or other character with which a text begins.
func tokenLength(text string) int {
	end := 1
	switch first := text[0]; {
	case isWordByte(first):
		for end < len(text) && isWordByte(text[end]) {
			end++
		}
	case first == '"', first == '\'':
		for ; end < len(text) && text[end] != first && text[end] != '\n'; end++ {
			if text[end] == '\\' {
				end++
			}
		}
		end++
	case strings.HasPrefix(text, "//"):
		_, rest, _ := strings.Cut(text, "\n")
		end = len(text) - len(rest)
	case strings.HasPrefix(text, "/*"):
		_, rest, _ := strings.Cut(text[2:], "*/")
		end = len(text) - len(rest)
	}
	return min(end, len(text))
}

// descriptor parses a schema in its binary form. It returns nil for data that is not one.
func (b *budget) descriptor(data []byte) (*descriptorpb.FileDescriptorProto, error) {
	file := new(descriptorpb.FileDescriptorProto)
	if err := b.message(file.ProtoReflect().Descriptor(), data, 0); err != nil && err != errProtobufWire {
		return nil, err
	} else if err != nil || proto.Unmarshal(data, file) != nil {
		return nil, nil
	}
	scope := len(file.GetPackage())
	b.spent += scope * strings.Count(file.GetPackage(), ".")
	b.names(file.ProtoReflect(), scope)
	return file, b.spend(0)
}

// names counts the full names of the elements of a descriptor.
func (b *budget) names(m protoreflect.Message, scope int) {
	if name := m.Descriptor().Fields().ByName("name"); name != nil && name.Kind() == protoreflect.StringKind {
		scope += len(m.Get(name).String())
	}
	b.spent += 2 * scope
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		for i := 0; field.IsList() && field.Message() != nil && i < v.List().Len(); i++ {
			b.names(v.List().Get(i).Message(), scope)
		}
		return true
	})
}
