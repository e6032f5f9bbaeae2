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
)

// Decoder implements admin.Decoder. It is safe for concurrent use.
type Decoder struct {
	registry *registry // nil if there is none
	// decoding is held for each key and value, so that concurrent readers share one budget.
	decoding sync.Mutex
}

// New returns a decoder with the registry of a client's properties, if they name one. It does not connect.
func New(properties map[string]string) (*Decoder, error) {
	r, err := newRegistry(properties)
	return &Decoder{registry: r}, err
}

// HasRegistry reports whether the decoder can read more than the internal topics.
func (d *Decoder) HasRegistry() bool { return d.registry != nil }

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
	if d.registry == nil {
		return nil
	}
	for _, part := range []struct {
		name, header string
		data         []byte
		decoded      *json.RawMessage
	}{{"key", keyHeader, r.Key, &r.DecodedKey}, {"value", valueHeader, r.Value, &r.DecodedValue}} {
		f, ok := frameOf(part.data, part.header, r.Headers)
		if !ok {
			continue
		}
		s, err := d.registry.schema(ctx, f.schema)
		if err != nil {
			return err
		}
		if *part.decoded, err = d.decode(s, f); err != nil {
			*part.decoded = nil
			r.DecodeError = strings.TrimPrefix(fmt.Sprintf("%s; %s with schema %s: %s", r.DecodeError, part.name, f.schema, clip(err)), "; ")
		}
	}
	return nil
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

// frameOf reports false for data without a schema ID. No schema has the ID 0, with which a small
// integer in eight bytes begins.
func frameOf(data []byte, header string, headers []admin.Header) (f frame, ok bool) {
	if data == nil {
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
	decode  func(frame) (json.RawMessage, error)
	encoder func(message string) (encodeFunc, error)
	// messageName and messageCount are set for Protobuf. The name is empty if the schema lacks the type.
	messageName  func(frame) string
	messageCount int

	bytes   int       // an estimate of its memory, apart from its text
	expires time.Time // zero for a usable schema, which never changes
}

func decodeJSON(f frame) (json.RawMessage, error) {
	var compact bytes.Buffer
	if json.Compact(&compact, f.payload) != nil {
		return nil, errors.New("it is not JSON")
	}
	return compact.Bytes(), nil
}
