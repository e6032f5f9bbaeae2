package decode

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/broker/role"
	"github.com/klamm/klamm/cmd/internal/jsontree"
)

// Decoder implements admin.Decoder. It is safe for concurrent use.
type Decoder struct {
	registry *registry // nil if there is none
	// local has the message types of local files by topic. The empty name stands for all other topics.
	local map[string]localTypes
	// decoding is held for each key and value, so that concurrent readers share one budget.
	decoding sync.Mutex
}

// New returns a decoder with the registry of a client's properties, if they name one. It does not connect.
func New(properties map[string]string) (*Decoder, error) {
	r, err := newRegistry(properties)
	return &Decoder{registry: r}, err
}

// HasRegistry reports whether the properties have named a registry.
func (d *Decoder) HasRegistry() bool { return d.registry != nil }

// LimitWaits makes Decode give up on the registry as soon as TopicSchemas does. It must precede all other calls.
func (d *Decoder) LimitWaits() {
	if d.registry != nil {
		d.registry.http.Timeout = lookupTimeout
	}
}

// Decode implements admin.Decoder.
func (d *Decoder) Decode(ctx context.Context, r *admin.Record) error {
	if text := role.RecordText(r.Topic); text != nil {
		key, value, ok := text(r.Key, r.Value)
		if !ok {
			r.DecodeError = "it is not a record of " + r.Topic + " that this release knows"
			return nil
		}
		r.DecodedKey = []byte(key)
		if r.Value != nil {
			r.DecodedValue = []byte(value)
		}
		return nil
	}
	// Every search comes here, and most records have no schema.
	if d.local == nil && !mayBeFramed(r.Key, r.Headers) && !mayBeFramed(r.Value, r.Headers) {
		return nil
	}
	key, value := partsOf(r)
	local := d.localTypesOf(r.Topic)
	// If the registry fails, the caller still learns which parts have a schema.
	r.KeySchema, r.ValueSchema = key.identify(), value.identify()
	if err := d.decodePart(ctx, r, key, local.key); err != nil {
		return err
	}
	return d.decodePart(ctx, r, value, local.value)
}

// storedPart is the key or the value of a record, with the fields that its decoding sets.
type storedPart struct {
	isKey     bool
	data      []byte
	frame     frame
	isFramed  bool
	decoded   *json.RawMessage
	described **admin.Schema
}

func partsOf(r *admin.Record) (key, value storedPart) {
	key = storedPart{isKey: true, data: r.Key, decoded: &r.DecodedKey, described: &r.KeySchema}
	value = storedPart{data: r.Value, decoded: &r.DecodedValue, described: &r.ValueSchema}
	key.frame, key.isFramed = frameOf(r.Key, keyHeader, r.Headers)
	value.frame, value.isFramed = frameOf(r.Value, valueHeader, r.Headers)
	return key, value
}

func (p storedPart) name() string {
	if p.isKey {
		return "key"
	}
	return "value"
}

// decodePart prefers a type of a local file to the registry. It fails only if the registry does.
func (d *Decoder) decodePart(ctx context.Context, r *admin.Record, p storedPart, local *schema) (err error) {
	s, f := local, p.frame
	switch {
	case local != nil && p.isFramed:
	case local != nil && p.data != nil:
		f = frame{payload: p.data}
	case p.isFramed && d.registry != nil:
		if s, err = d.registry.schema(ctx, f.schema); err != nil {
			return err
		}
	default:
		return nil
	}
	if *p.decoded, err = d.decode(s, f); err == nil {
		*p.described = s.describe(f)
		return nil
	}
	source := "schema " + f.schema.String()
	switch {
	case local != nil:
		*p.described, source = s.describe(f), "the .proto file"
	case f.mayBeNumber() && !p.isKey: // A key stays in doubt, because an erasure must not miss it.
		*p.described = &admin.Schema{Encoding: admin.NotEncoded}
	}
	*p.decoded = nil
	r.DecodeError = strings.TrimPrefix(fmt.Sprintf("%s; %s with %s: %s", r.DecodeError, p.name(), source, clip(err)), "; ")
	return nil
}

// Identify sets the schemas of a record to the IDs that it names. It needs no registry.
func Identify(r *admin.Record) {
	key, value := partsOf(r)
	r.KeySchema, r.ValueSchema = key.identify(), value.identify()
}

func (p storedPart) identify() *admin.Schema {
	switch f := p.frame; {
	case !p.isFramed, bytes.HasPrefix(p.data, []byte("{")) && json.Valid(p.data): // A JSON object is readable as it is.
		return nil
	case f.header == nil && f.schema.id > maxLikelyID:
		return &admin.Schema{Encoding: admin.NotEncoded}
	case f.mayBeNumber() && p.isKey:
		// Keys are often large numbers. Values rarely are, so a search must not pass over a value of that size.
		return &admin.Schema{ID: f.schema.String(), Encoding: admin.MaybeEncoded}
	}
	return &admin.Schema{ID: p.frame.schema.String()}
}

// maxLikelyID tells IDs from hashes, of which one in 256 begins with a zero byte. Registries count from 1 or
// from 100,001.
const maxLikelyID = 1<<24 - 1

// NumberBytes is the size of a long or a double in Kafka's serializers.
const NumberBytes = 8

func (f frame) mayBeNumber() bool {
	const prefixBytes = 5
	return f.header == nil && prefixBytes+len(f.payload) == NumberBytes
}

func (d *Decoder) decode(s *schema, f frame) (json.RawMessage, error) {
	d.decoding.Lock()
	defer d.decoding.Unlock()
	return s.decode(f)
}

// The headers that name a schema.
const keyHeader, valueHeader = "__key_schema_id", "__value_schema_id"

// clip shortens a reason, which may quote any part of a schema or a record.
func clip(err error) string {
	const most = 500
	text := err.Error()
	if len(text) > most {
		return strings.ToValidUTF8(text[:most], "") + "..."
	}
	return text
}

// schemaID is a number or a GUID.
type schemaID struct {
	id   int
	guid string
}

func (s schemaID) String() string {
	if s.guid != "" {
		return s.guid
	}
	return fmt.Sprint(s.id)
}

// frame is a key or value that names its schema.
type frame struct {
	schema  schemaID
	payload []byte
	// header is what follows the schema's ID in a header, or nil if the ID is in the data.
	header []byte
}

// mayBeFramed is a quick test that all data with a schema ID passes.
func mayBeFramed(data []byte, headers []admin.Header) bool {
	return data != nil && (len(headers) > 0 || (len(data) > 0 && data[0] == 0))
}

// frameOf reports false for data without a schema ID. No schema has the ID 0, with which a small
// integer in eight bytes begins.
func frameOf(data []byte, header string, headers []admin.Header) (f frame, ok bool) {
	if !mayBeFramed(data, headers) {
		return f, false
	}
	var wire sr.ConfluentHeader
	var err error
	for _, h := range headers {
		if h.Key == header {
			f.schema.id, f.schema.guid, f.header, err = wire.DecodeIDOrGUID(h.Value)
			f.payload, f.header, ok = data, append([]byte{}, f.header...), err == nil
		}
	}
	if ok {
		return f, true
	}
	f = frame{}
	f.schema.id, f.payload, err = wire.DecodeID(data)
	return f, err == nil && f.schema.id > 0
}

// schema converts between the data of one schema and JSON.
type schema struct {
	format, name string
	timeUnits    map[string]time.Duration

	decode  func(frame) (json.RawMessage, error)
	encoder func(message string) (encodeFunc, error)
	// messageName and messageCount are set for Protobuf. The name is empty if the schema lacks the type.
	messageName  func(frame) string
	messageCount int

	bytes   int       // an estimate of its memory, apart from its text
	expires time.Time // zero for a usable schema, which never changes
}

// describe returns what is known of the schema of a key or value.
func (s *schema) describe(f frame) *admin.Schema {
	described := &admin.Schema{Format: s.format, Name: s.name, TimeUnits: s.timeUnits}
	if f.schema != (schemaID{}) {
		described.ID = f.schema.String()
	}
	if s.messageName != nil {
		described.Name = s.messageName(f)
	}
	return described
}

// compileJSON takes only the title and the times from a JSON Schema, which is therefore usable even if it is invalid.
func compileJSON(text string) *schema {
	s := &schema{format: "JSON Schema", decode: decodeJSON, encoder: jsonEncoder}
	if v, err := jsontree.Parse(text, maxSchemaValues); err == nil {
		times := timeFields{}
		times.collect(v)
		s.name, s.timeUnits, s.bytes = v.MemberText("title"), times, len(text)
	}
	return s
}

func decodeJSON(f frame) (json.RawMessage, error) {
	var compact bytes.Buffer
	if json.Compact(&compact, f.payload) != nil {
		return nil, errors.New("it is not JSON")
	}
	return compact.Bytes(), nil
}
