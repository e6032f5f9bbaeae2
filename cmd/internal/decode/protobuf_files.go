package decode

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// ProtoFiles names local .proto files, and the message types of keys and values in them.
type ProtoFiles struct {
	Files []string
	// ImportPaths are searched for imports before a file's own directory and the working directory.
	ImportPaths []string
	// Keys and Values map topics to message types. The topic "" stands for all others, and the type "" for the only
	// type of the files.
	Keys, Values map[string]string
}

// localTypes are the message types of a topic. A part without a type is left to the registry.
type localTypes struct{ key, value *schema }

func (d *Decoder) localTypesOf(topic string) localTypes {
	own, others := d.local[topic], d.local[""]
	return localTypes{cmp.Or(own.key, others.key), cmp.Or(own.value, others.value)}
}

// LoadProtoFiles makes the decoder use local files in place of the registry. It must precede all other calls.
func (d *Decoder) LoadProtoFiles(ctx context.Context, p ProtoFiles) error {
	var files []protobufSchema
	for _, path := range p.Files {
		file, err := compileFile(ctx, path, p.ImportPaths)
		if err != nil {
			return fmt.Errorf("compile %s: %w", path, err)
		}
		files = append(files, file)
	}
	d.local = map[string]localTypes{}
	for topic, name := range p.Keys {
		s, err := localSchema(files, name)
		if err != nil {
			return err
		}
		d.local[topic] = localTypes{key: s}
	}
	for topic, name := range p.Values {
		s, err := localSchema(files, name)
		if err != nil {
			return err
		}
		d.local[topic] = localTypes{d.local[topic].key, s}
	}
	return nil
}

func compileFile(ctx context.Context, path string, importPaths []string) (protobufSchema, error) {
	text, err := os.ReadFile(path)
	for i := 0; i < len(importPaths) && errors.Is(err, fs.ErrNotExist); i++ { // as protoc does
		text, err = os.ReadFile(filepath.Join(importPaths[i], path))
	}
	if err != nil {
		return protobufSchema{}, err
	}
	imports := protocompile.SourceResolver{ImportPaths: slices.Concat(importPaths, []string{filepath.Dir(path), "."})}
	file, err := linkProtobuf(ctx, path, protocompile.ResolverFunc(func(name string) (protocompile.SearchResult, error) {
		if name == path {
			return protocompile.SearchResult{Source: bytes.NewReader(text)}, nil
		}
		return imports.FindFileByPath(name)
	}))
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w; pass the directory to which the import is relative as --proto-path", err)
	}
	return file, err
}

// localSchema returns the schema of one message type. Without a name, it does not guess among several types,
// because the data of another type often decodes without an error.
func localSchema(files []protobufSchema, name string) (*schema, error) {
	var all []string
	var matches []localMessage
	for _, file := range files {
		found, names := file.find(name)
		all = append(all, names...)
		if found != nil {
			matches = append(matches, localMessage{file, found})
		}
	}
	switch {
	case len(all) == 0:
		return nil, errors.New("the .proto files define no message type")
	case name == "" && (len(matches) != 1 || matches[0].file.Messages().Len() > 1):
		return nil, fmt.Errorf("the .proto files have the message types %q; choose a type with --value-message", all)
	case len(matches) == 0:
		return nil, fmt.Errorf("the .proto files have no message type %q, but %q", name, all)
	case len(matches) > 1:
		return nil, fmt.Errorf("%s and %s both have a message type %q; name it with its package", matches[0].file.Path(), matches[1].file.Path(), name)
	}
	m := matches[0]
	return &schema{format: protobufFormat, name: string(m.descriptor.FullName()), decode: m.decode, encoder: m.encoder}, nil
}

// localMessage is a message type in a local file.
type localMessage struct {
	protobufSchema
	descriptor protoreflect.MessageDescriptor
}

// decode also takes a message that follows a schema's ID. A message itself never begins with a zero byte.
func (m localMessage) decode(f frame) (_ json.RawMessage, err error) {
	payload := f.payload
	if f.schema != (schemaID{}) {
		if _, payload, err = splitIndexes(f); err != nil {
			return nil, err
		}
	}
	return m.print(m.descriptor, payload)
}

// encoder writes the message alone, because only a registry assigns IDs.
func (m localMessage) encoder(string) (encodeFunc, error) {
	return func(out, text []byte, memory int) ([]byte, error) { return m.encode(m.descriptor, out, text, memory) }, nil
}
