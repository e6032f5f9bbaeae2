package decode

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/klamm/klamm/admin"
)

// The choices of a schema that are neither an ID nor a subject.
const (
	// TopicSubject is the latest version of TOPIC-key or TOPIC-value.
	TopicSubject = "topic"
	// NoSchema leaves the data as it is.
	NoSchema = "none"
)

// Choice names the schema of the keys or the values of records.
type Choice struct {
	// Schema is TopicSubject, NoSchema, an ID, SUBJECT or SUBJECT@VERSION. If it is empty, values
	// take the topic's subject, and keys do so if it exists.
	Schema string
	// Message is the type in a Protobuf schema. The default is the first.
	Message string
}

// Encoder turns the JSON of keys and values into data with a schema's ID. It is not safe for concurrent use.
type Encoder struct {
	registry   *registry
	key, value part
}

// part encodes keys or values. It finds its schema when it is first needed.
type part struct {
	Choice
	name, header, topicSubject string
	memory                     int

	found   bool
	isLocal bool // the schema is a type of a local file, and has no ID
	id      int
	schema  *schema
	encode  encodeFunc // nil without a schema
	// byMessage has the encoders of the Protobuf message types that copied records have had.
	byMessage map[string]encodeFunc
}

// encodeFunc appends the encoding of a text. It fails if that would take more bytes of memory than it is given.
type encodeFunc func(out, text []byte, memory int) ([]byte, error)

// DefaultEncodingMemory is how many bytes the encoding of a key or value may take, apart from its input.
const DefaultEncodingMemory = 96 << 20

var errEncodingMemory = errors.New("encoding it would take too much memory; split it, or raise --max-memory")

// SetMemory replaces DefaultEncodingMemory.
func (e *Encoder) SetMemory(size int) { e.key.memory, e.value.memory = size, size }

// Encoder returns an encoder for a topic, with the decoder's registry. It registers no schema.
func (d *Decoder) Encoder(ctx context.Context, topic string, key, value Choice) (*Encoder, error) {
	e := &Encoder{
		registry: d.registry,
		key:      part{Choice: key, name: "key", header: keyHeader, topicSubject: topic + "-key"},
		value:    part{Choice: value, name: "value", header: valueHeader, topicSubject: topic + "-value"},
	}
	e.SetMemory(DefaultEncodingMemory)
	local := d.localTypesOf(topic)
	e.key.useLocal(local.key)
	e.value.useLocal(local.value)
	err := e.value.find(ctx, e.registry)
	if err == nil && key != (Choice{}) {
		err = e.key.find(ctx, e.registry)
	}
	return e, err
}

// useLocal makes the part use a type of a local file, if there is one.
func (p *part) useLocal(s *schema) {
	if s != nil && p.Schema != NoSchema {
		p.found, p.isLocal, p.schema = true, true, s
		p.encode, _ = s.encoder("") // The type has been found already.
	}
}

// Encode replaces the key and the value of a record. It takes the decoded ones if the record has
// them. Null stays null, and data that has the schema already stays as it is, unless its JSON was edited.
func (e *Encoder) Encode(ctx context.Context, r *admin.Record) (err error) {
	if r.Key, err = e.key.apply(ctx, e.registry, r, r.Key, r.DecodedKey); err != nil {
		return err
	}
	r.Value, err = e.value.apply(ctx, e.registry, r, r.Value, r.DecodedValue)
	return err
}

func (p *part) apply(ctx context.Context, registry *registry, r *admin.Record, raw, decoded []byte) ([]byte, error) {
	if raw == nil && decoded == nil {
		return nil, nil
	}
	if err := p.find(ctx, registry); err != nil || p.encode == nil {
		return raw, err
	}
	text, encode := decoded, p.encode
	f, framed := frameOf(raw, p.header, r.Headers)
	prefix, target := binary.BigEndian.AppendUint32([]byte{0}, uint32(p.id)), "schema "+strconv.Itoa(p.id)
	switch {
	case p.isLocal:
		// An empty message must not become a tombstone.
		prefix, target = []byte{}, "the message type "+p.schema.name
		if decoded == nil {
			text = raw
		}
	case framed && p.isUnchanged(f, decoded):
		return raw, nil
	case framed && decoded == nil && p.Message != "":
		return nil, fmt.Errorf("the %s is encoded already, so --%[1]s-message cannot change its type; consume it with --decode, or leave the flag out", p.name)
	case framed && decoded == nil:
		return nil, fmt.Errorf("the %s is encoded already, with schema %s, and is not data of schema %d; consume it with --decode, or copy it as it is with --%[1]s-schema %[4]s",
			p.name, f.schema, p.id, NoSchema)
	case decoded == nil:
		text = raw
	case framed && p.Message == "" && p.schema.messageCount > 1:
		var err error
		if encode, err = p.encoderLike(ctx, registry, f); err != nil {
			return nil, err
		}
	}
	data, err := []byte(nil), errEncodingMemory
	if len(text) <= p.memory/stringCopies {
		data, err = encode(prefix, text, p.memory)
	}
	if errors.Is(err, errEncodingMemory) {
		return nil, fmt.Errorf("the %s has %d bytes of JSON, and %w", p.name, len(text), err)
	}
	if err != nil {
		return nil, fmt.Errorf("the %s does not fit %s: %s", p.name, target, clip(err))
	}
	// A consumer would prefer the schema that a copied header names.
	r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h admin.Header) bool { return h.Key == p.header })
	return data, nil
}

// isUnchanged reports whether data has the part's schema, and says what its decoded form does, if any.
// JSON does not tell every branch of a union.
func (p *part) isUnchanged(f frame, decoded []byte) bool {
	if f.schema != (schemaID{id: p.id}) || p.Message != "" {
		return false
	}
	original, err := p.schema.decode(f)
	if err != nil || decoded == nil {
		return err == nil
	}
	edited, err := decodeJSON(frame{payload: decoded})
	return err == nil && bytes.Equal(original, edited)
}

// encoderLike returns the encoder of the Protobuf message type that a copied key or value had.
func (p *part) encoderLike(ctx context.Context, r *registry, f frame) (encodeFunc, error) {
	source, err := r.schema(ctx, f.schema)
	if err != nil {
		return nil, err
	}
	name := ""
	if source.messageName != nil {
		name = source.messageName(f)
	}
	if name != "" && p.byMessage[name] == nil {
		p.byMessage[name], _ = p.schema.encoder(name) // it is nil if the schema lacks the type
	}
	if p.byMessage[name] == nil {
		return nil, fmt.Errorf("schema %d has several message types, and the registry does not tell which of them the %s of schema %s has; pass --%[2]s-message", p.id, p.name, f.schema)
	}
	return p.byMessage[name], nil
}

func (p *part) find(ctx context.Context, r *registry) (err error) {
	if p.found || p.Schema == NoSchema {
		return nil
	}
	p.found = true
	if r == nil { // The other part has a type of a local file.
		return nil
	}
	subject, version := p.Schema, latestVersion
	if i := strings.LastIndexByte(subject, '@'); i > 0 {
		if n, err := strconv.Atoi(subject[i+1:]); err == nil && n > 0 {
			subject, version = subject[:i], n
		} else if subject[i+1:] == "latest" {
			subject = subject[:i]
		}
	} else if subject == "" || subject == TopicSubject {
		subject = p.topicSubject
	}
	id, notID := strconv.ParseUint(p.Schema, 10, 31)
	p.id = int(id)
	if notID != nil {
		p.id, err = r.idOf(ctx, subject, version)
	}
	switch {
	case errors.Is(err, errMissing) && p.Choice == Choice{} && p.name == "key":
		return nil
	case errors.Is(err, errMissing) && version != latestVersion:
		return fmt.Errorf("the registry has no version %d of the subject %q", version, subject)
	case errors.Is(err, errMissing):
		return fmt.Errorf("the registry has no subject %q; register a schema, or pass --%s-schema with another subject, an ID or %s", subject, p.name, NoSchema)
	case err != nil:
		return fmt.Errorf("read the subject %q from the registry: %w", subject, err)
	}
	s, err := r.schema(ctx, schemaID{id: p.id})
	if err != nil {
		return err
	}
	p.schema, p.byMessage = s, make(map[string]encodeFunc)
	if p.encode, err = s.encoder(p.Message); err != nil {
		return fmt.Errorf("schema %d cannot encode the %s: %s", p.id, p.name, clip(err))
	}
	return nil
}

var errOnlyProtobuf = errors.New("only a Protobuf schema has message types")

// jsonEncoder frames JSON. It does not validate it against the schema.
func jsonEncoder(message string) (encodeFunc, error) {
	if message != "" {
		return nil, errOnlyProtobuf
	}
	return func(out, text []byte, _ int) ([]byte, error) {
		if err := checkJSON(text); err != nil {
			return nil, err
		}
		compact := bytes.NewBuffer(out)
		err := json.Compact(compact, text)
		return compact.Bytes(), err
	}, nil
}

func checkJSON(text []byte) error {
	if !utf8.Valid(text) {
		return errors.New("it is not UTF-8")
	}
	if !json.Valid(text) { // which, unlike Unmarshal, makes no copy
		return fmt.Errorf("it is not JSON: %w", json.Unmarshal(text, new(json.RawMessage)))
	}
	return nil
}
