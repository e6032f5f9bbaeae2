package decode

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/avro"
)

// compileAvro returns a function that prints Avro's JSON encoding, without the type names of unions.
func compileAvro(text string, references []reference) (decodeFunc, error) {
	var cache avro.SchemaCache
	for _, ref := range references {
		if _, err := cache.Parse(ref.text); err != nil {
			return nil, fmt.Errorf("%s: %w", ref.name, err)
		}
	}
	schema, err := cache.Parse(text)
	if err != nil {
		return nil, err
	}
	return func(f frame) (json.RawMessage, error) {
		var value any
		// The tags tell the encoder which branch of a union was written.
		rest, err := schema.Decode(f.payload, &value, avro.TaggedUnions())
		if err != nil {
			return nil, err
		}
		if len(rest) > 0 {
			return nil, fmt.Errorf("%d bytes follow the data", len(rest))
		}
		return schema.EncodeJSON(value)
	}, nil
}
