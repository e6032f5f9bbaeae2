package console

import (
	"context"
	"net/url"
	"slices"
	"strings"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
)

// Encoder turns JSON into data with a schema. It must be safe for concurrent use.
type Encoder interface {
	// TopicSchemas names the schemas that a topic's keys and values are expected to have, such as
	// "the subject orders-value", or returns empty names. It returns within a few seconds.
	TopicSchemas(ctx context.Context, topic string) (key, value string, _ error)
	// EncodeRecord encodes the JSON of a record's key, its value or both by those schemas. valueMessage is the
	// value's type in a Protobuf schema, or empty for the first type.
	EncodeRecord(ctx context.Context, r *admin.Record, key, value bool, valueMessage string) error
}

// recordPart is the key or the value of a record.
type recordPart struct {
	heading      string
	raw, decoded []byte
	schema       *admin.Schema
	// hasFailed is set if the record's DecodeError is about this part.
	hasFailed bool
}

func partsOf(r admin.Record) (key, value recordPart) {
	key = recordPart{heading: "Key", raw: r.Key, decoded: r.DecodedKey, schema: r.KeySchema}
	value = recordPart{heading: "Value", raw: r.Value, decoded: r.DecodedValue, schema: r.ValueSchema}
	if r.DecodeError != "" {
		keyEncoding, valueEncoding := r.Encodings()
		isAboutRecord := key.schema == nil && value.schema == nil
		key.hasFailed, value.hasFailed = keyEncoding == admin.Encoded, valueEncoding == admin.Encoded || isAboutRecord
	}
	return key, value
}

func (p recordPart) name() string { return strings.ToLower(p.heading) }

// shown returns the decoded part, unless the user has chosen a notation for its bytes.
func (p recordPart) shown(q query) (data []byte, isDecoded bool) {
	if p.decoded != nil && q.notation(p.name()) == asAuto {
		return p.decoded, true
	}
	return p.raw, false
}

// schemaText names the format, the type and the ID of the part's schema, as far as they are known.
func (p recordPart) schemaText() string {
	s := p.schema
	if s == nil || s.Encoding != admin.Encoded {
		return ""
	}
	known := []string{s.Format, clip(s.Name), choose(s.ID == "", "", "schema "+s.ID)}
	return strings.Join(slices.DeleteFunc(known, func(text string) bool { return text == "" }), " · ")
}

// needsRegistry reports whether the decoder has found a schema's ID in a record, and has had no registry to ask.
func needsRegistry(r admin.Record) bool {
	key, value := r.Encodings()
	return r.DecodeError == "" && (key == admin.Encoded || value == admin.Encoded)
}

func registryHint(isNeeded bool) g.Node {
	const hint = "Data with a schema's ID is not decoded. To read and search it, start the console with --schema-registry URL " +
		"(docs/reference/console.md#decoding)."
	return g.If(isNeeded, notice(warn, []string{hint}))
}

// topicSchemas is Encoder.TopicSchemas. A registry that fails only causes a warning, so that plain records can be sent.
func (v *viewer) topicSchemas(ctx context.Context, topic string) (key, value string, warnings []string) {
	if v.cfg.Encoder == nil {
		return "", "", nil
	}
	key, value, err := v.cfg.Encoder.TopicSchemas(ctx, topic)
	if err != nil {
		warnings = []string{"The console cannot tell whether the topic expects a schema: " + err.Error()}
	}
	return key, value, warnings
}

// encodeOption offers to encode a part of the record in the form, if the topic has a schema for it.
func (q query) encodeOption(part, schema string) g.Node {
	isNewForm := !q.Has("token")
	if isNewForm {
		q = query{url.Values{"encode-" + part: {"1"}}}
	}
	return g.If(schema != "", q.checkbox("Encode the "+part+" from JSON by "+schema, "encode-"+part))
}

// encodeRecord encodes the parts that the form has chosen, and decodes them again, so that the review shows
// what consumers will read. It warns of the other parts that have a schema.
func (v *viewer) encodeRecord(ctx context.Context, q query, r *admin.Record) (warnings []string, _ error) {
	encodesKey, encodesValue := q.Has("encode-key") && r.Key != nil, q.Has("encode-value") && r.Value != nil
	warnings = v.plainTextWarnings(ctx, r.Topic, r.Key != nil && !encodesKey, r.Value != nil && !encodesValue)
	if !encodesKey && !encodesValue {
		return warnings, nil
	}
	if v.cfg.Encoder == nil || v.cfg.Decoder == nil {
		return nil, badRequestf("The console has no schemas to encode the record by.")
	}
	err := v.cfg.Encoder.EncodeRecord(ctx, r, encodesKey, encodesValue, q.trimmed("message"))
	if err == nil {
		err = v.cfg.Decoder.Decode(ctx, r)
	}
	if err != nil {
		return nil, badRequestf("The record cannot be encoded: %v", err)
	}
	if encodesKey {
		warnings = append(warnings, "Compaction replaces a record only if its key has the same bytes and the same partition. "+
			"A key with an earlier schema has other bytes; see docs/operate/tasks.md#erase-a-key.")
	}
	return warnings, nil
}

func (v *viewer) plainTextWarnings(ctx context.Context, topic string, keyIsPlain, valueIsPlain bool) []string {
	if !keyIsPlain && !valueIsPlain {
		return nil
	}
	keySchema, valueSchema, warnings := v.topicSchemas(ctx, topic)
	warn := func(part, schema string, isPlain bool) {
		if isPlain && schema != "" {
			warnings = append(warnings, "The "+part+" is plain text, although the topic has "+schema+", and consumers may fail on it. "+
				"To encode it, go back and select \"Encode the "+part+"\".")
		}
	}
	warn("key", keySchema, keyIsPlain)
	warn("value", valueSchema, valueIsPlain)
	return warnings
}

// storedPart shows a key or a value as it will be stored. Plain JSON is not formatted, because its spaces are stored too.
func storedPart(p recordPart) g.Node {
	switch {
	case p.decoded != nil:
		return group(el("div", pill(accent, "encoded"), " ", muted(p.schemaText(), " · ", size(int64(len(p.raw))))),
			fullContent(p.decoded, asAuto), el("div", content(p.raw, asHex)))
	case isJSON(p.raw):
		return el("div.content", coloured(string(p.raw)))
	}
	return fullContent(p.raw, asText)
}
