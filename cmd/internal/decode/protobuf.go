package decode

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io/fs"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// maxNesting bounds the path to a nested message type.
const maxNesting = 100

// builtinImport returns a file that a registry provides, and that Kafka Connect's schemas
// therefore import without a reference. protocompile has those of google/protobuf.
func builtinImport(name string) string {
	switch name {
	case "confluent/meta.proto":
		return `syntax = "proto3"; package confluent; import "google/protobuf/descriptor.proto";
			message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }
			extend google.protobuf.FileOptions { Meta file_meta = 1088; }
			extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
			extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
			extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
			extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }`
	case "confluent/type/decimal.proto":
		return `syntax = "proto3"; package confluent.type; message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }`
	case "google/type/date.proto":
		return `syntax = "proto3"; package google.type; message Date { int32 year = 1; int32 month = 2; int32 day = 3; }`
	case "google/type/timeofday.proto":
		return `syntax = "proto3"; package google.type; message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }`
	}
	return ""
}

// compileProtobuf returns a function that prints Protobuf's JSON mapping, with default values.
func compileProtobuf(ctx context.Context, text string, references []reference) (decodeFunc, error) {
	const root = "(schema)"
	texts := map[string]string{root: text}
	for _, ref := range references {
		texts[ref.name] = ref.text
	}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(protocompile.ResolverFunc(func(name string) (protocompile.SearchResult, error) {
		text, ok := texts[name]
		if !ok {
			text = builtinImport(name)
		}
		return protobufSource(name, text)
	}))}
	files, err := compiler.Compile(ctx, root)
	if err != nil {
		return nil, err
	}
	types := files.AsResolver()
	return func(f frame) (json.RawMessage, error) {
		descriptor, payload, err := messageOf(files[0], f)
		if err != nil {
			return nil, err
		}
		message := dynamicpb.NewMessage(descriptor)
		if err := (proto.UnmarshalOptions{Resolver: types}).Unmarshal(payload, message); err != nil {
			return nil, err
		}
		if unknown := message.GetUnknown(); len(unknown) > 0 {
			return nil, fmt.Errorf("%d bytes are not fields of %s", len(unknown), descriptor.FullName())
		}
		text, err := protojson.MarshalOptions{Resolver: types, EmitDefaultValues: true}.Marshal(message)
		if err != nil {
			return nil, err
		}
		return decodeJSON(frame{payload: text}) // protojson varies its spaces
	}, nil
}

// protobufSource takes the text of a file, or its descriptor in base64 as Python's client registers it.
func protobufSource(name, text string) (protocompile.SearchResult, error) {
	if text == "" {
		return protocompile.SearchResult{}, fmt.Errorf("import %s: %w", name, fs.ErrNotExist)
	}
	descriptor := new(descriptorpb.FileDescriptorProto)
	if data, err := base64.StdEncoding.DecodeString(text); err != nil || proto.Unmarshal(data, descriptor) != nil {
		return protocompile.SearchResult{Source: strings.NewReader(text)}, nil
	}
	descriptor.Name = &name
	addJSONNames(descriptor.MessageType)
	return protocompile.SearchResult{Proto: descriptor}, nil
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

// messageOf follows the indexes that come after the schema's ID to a message type of the file.
func messageOf(file protoreflect.FileDescriptor, f frame) (message protoreflect.MessageDescriptor, payload []byte, err error) {
	var wire sr.ConfluentHeader
	path, payload := []int{0}, f.payload
	if f.header == nil {
		path, payload, err = wire.DecodeIndex(f.payload, maxNesting)
	} else if len(f.header) > 0 {
		path, _, err = wire.DecodeIndex(f.header, maxNesting)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the index of its message type: %w", err)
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
