package decode

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// maxNesting limits the depth of messages and of their types, as Protobuf's Java library does.
const maxNesting = 100

const protobufFormat = "Protobuf"

// protobufSchema is a compiled file.
type protobufSchema struct {
	file  protoreflect.FileDescriptor
	types resolver
}

func compileProtobuf(ctx context.Context, text string, references []reference) (*schema, error) {
	const root = "(schema)"
	memory := budget{types: protoregistry.GlobalTypes}
	sources := make(map[string]protocompile.SearchResult)
	for _, file := range append(references, reference{root, text}) {
		source, err := protobufSource(file, &memory)
		if err != nil {
			return nil, fmt.Errorf("the schema is not compiled, because %w", err)
		}
		sources[file.name] = source
	}
	s, err := linkProtobuf(ctx, root, protocompile.ResolverFunc(func(name string) (protocompile.SearchResult, error) {
		if source, ok := sources[name]; ok {
			return source, nil
		}
		return protocompile.SearchResult{}, fmt.Errorf("import %s: %w", name, fs.ErrNotExist)
	}))
	if err != nil {
		return nil, err
	}
	return &schema{
		format:       protobufFormat,
		decode:       s.decode,
		encoder:      s.encoder,
		messageName:  s.messageName,
		messageCount: len(messageTypes(s.file.Messages())),
		bytes:        memory.spent / 2, // The syntax tree, which is most of what was counted, is not kept.
	}, nil
}

// linkProtobuf compiles a file with its imports, which may be those that registries provide.
func linkProtobuf(ctx context.Context, root string, sources protocompile.Resolver) (protobufSchema, error) {
	withBuiltins := protocompile.ResolverFunc(func(name string) (protocompile.SearchResult, error) {
		source, err := sources.FindFileByPath(name)
		if text := builtinImport(name); err != nil && text != "" {
			return protocompile.SearchResult{Source: strings.NewReader(text)}, nil
		}
		return source, err
	})
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(withBuiltins)}
	files, err := compiler.Compile(ctx, root)
	if err != nil {
		return protobufSchema{}, err
	}
	return protobufSchema{files[0], linker.ResolverFromFile(files[0])}, nil
}

// protobufSource takes the text of a file, or its descriptor in base64 as Python's client registers it.
func protobufSource(file reference, memory *budget) (protocompile.SearchResult, error) {
	if data, err := base64.StdEncoding.DecodeString(file.text); err == nil {
		descriptor, err := memory.descriptor(data)
		if err != nil {
			return protocompile.SearchResult{}, err
		}
		if descriptor != nil {
			descriptor.Name = &file.name
			addJSONNames(descriptor.MessageType)
			return protocompile.SearchResult{Proto: descriptor}, nil
		}
	}
	return protocompile.SearchResult{Source: strings.NewReader(file.text)}, memory.source(file.text)
}

func (s protobufSchema) decode(f frame) (json.RawMessage, error) {
	descriptor, payload, err := messageOf(s.file, f)
	if err != nil {
		return nil, err
	}
	return s.print(descriptor, payload)
}

// print returns Protobuf's JSON mapping, with default values.
func (s protobufSchema) print(descriptor protoreflect.MessageDescriptor, payload []byte) (_ json.RawMessage, err error) {
	defer recoverAs(&err)
	p := protobufPrinter{types: s.types, limit: jsonLimit(payload)}
	p.message(descriptor, payload)
	if p.unknownBytes > 0 {
		p.fail(fmt.Errorf("%d bytes are not fields of %s", p.unknownBytes, descriptor.FullName()))
	}
	return p.out, p.err
}

func (s protobufSchema) messageName(f frame) string {
	descriptor, _, err := messageOf(s.file, f)
	if err != nil || descriptor == nil {
		return ""
	}
	return string(descriptor.FullName())
}

// recoverAs returns a panic as an error. protojson panics on a schema that defines a well-known
// type in its own way.
func recoverAs(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the Protobuf library cannot use the schema: %v", cause)
	}
}

// find returns a message type, or the first type for "". The name may omit the package. It also returns the
// names of all types.
func (s protobufSchema) find(name string) (found protoreflect.MessageDescriptor, names []string) {
	for _, m := range messageTypes(s.file.Messages()) {
		short := strings.TrimPrefix(string(m.FullName()), string(s.file.Package())+".")
		if found == nil && (name == "" || name == short || name == string(m.FullName())) {
			found = m
		}
		names = append(names, short)
	}
	return found, names
}

// encoder returns a function that writes the indexes of a message type, and then the message.
func (s protobufSchema) encoder(name string) (encodeFunc, error) {
	descriptor, names := s.find(name)
	if descriptor == nil {
		return nil, fmt.Errorf("it has no message type %q, but %q", name, names)
	}
	var path []int
	for d := protoreflect.Descriptor(descriptor); d.Parent() != nil; d = d.Parent() {
		path = slices.Insert(path, 0, d.Index())
	}
	indexes := []byte{0} // the short form of the first type
	if !slices.Equal(path, []int{0}) {
		indexes = binary.AppendVarint(nil, int64(len(path)))
		for _, index := range path {
			indexes = binary.AppendVarint(indexes, int64(index))
		}
	}
	return func(out, text []byte, memory int) ([]byte, error) {
		data, err := s.encode(descriptor, append(out, indexes...), text, memory)
		if errors.Is(err, proto.Error) && name == "" && len(names) > 1 {
			return nil, fmt.Errorf("%w; it is read as %s, and the schema also has the message types %q", err, names[0], names[1:])
		}
		return data, err
	}, nil
}

// encode takes Protobuf's JSON mapping of a message type.
func (s protobufSchema) encode(descriptor protoreflect.MessageDescriptor, out, text []byte, memory int) (_ []byte, err error) {
	defer recoverAs(&err)
	if err := checkJSON(text); err != nil {
		return nil, err
	}
	estimate := inputBudget{types: s.types, left: memory}
	if err := estimate.message(descriptor, bytes.TrimSpace(text), 0); err != nil {
		return nil, err
	}
	message := dynamicpb.NewMessage(descriptor)
	if err := (protojson.UnmarshalOptions{Resolver: s.types}).Unmarshal(text, message); err != nil {
		return nil, err
	}
	// Equal keys must have equal bytes, or they would go to different partitions.
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(out, message)
}

// messageTypes returns the types with those that are nested in them.
func messageTypes(messages protoreflect.MessageDescriptors) (all []protoreflect.MessageDescriptor) {
	for i := range messages.Len() {
		if m := messages.Get(i); !m.IsMapEntry() {
			all = append(append(all, m), messageTypes(m.Messages())...)
		}
	}
	return all
}

// addJSONNames gives fields their default names in JSON, without which protocompile refuses them.
func addJSONNames(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		addJSONNames(m.NestedType)
		for _, f := range m.Field {
			if f.JsonName != nil {
				continue
			}
			words := strings.Split(f.GetName(), "_")
			for i, word := range words[1:] {
				first := min(1, len(word))
				words[i+1] = strings.ToUpper(word[:first]) + word[first:]
			}
			f.JsonName = new(strings.Join(words, ""))
		}
	}
}

// splitIndexes returns the indexes of a message type, which come after the schema's ID, and the message.
func splitIndexes(f frame) (path []int, payload []byte, err error) {
	var wire sr.ConfluentHeader
	path, payload = []int{0}, f.payload
	if f.header == nil {
		path, payload, err = wire.DecodeIndex(f.payload, maxNesting)
	} else if len(f.header) > 0 {
		path, _, err = wire.DecodeIndex(f.header, maxNesting)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the index of its message type: %w", err)
	}
	return path, payload, nil
}

// messageOf follows the indexes of a frame to a message type of the file.
func messageOf(file protoreflect.FileDescriptor, f frame) (message protoreflect.MessageDescriptor, payload []byte, err error) {
	path, payload, err := splitIndexes(f)
	if err != nil {
		return nil, nil, err
	}
	messages := file.Messages()
	for _, index := range path {
		if index < 0 || index >= messages.Len() {
			return nil, nil, fmt.Errorf("the schema has no message type at the index %v", path)
		}
		message = messages.Get(index)
		messages = message.Messages()
	}
	return message, payload, nil
}
