package admin

import (
	"encoding/json"
	"slices"
	"time"
)

// Schema describes the schema of a key or a value.
type Schema struct {
	// ID is the number or the GUID that the record names. It is empty if the record names none.
	ID string
	// Format is Avro, Protobuf or JSON Schema, and Name is that of the data's type. Both are empty if unknown.
	Format, Name string
	// Encoding says whether the stored bytes are in the schema's form, or only look as if they began with an ID.
	Encoding Encoding
	// TimeUnits has the names of the fields whose numbers are times since 1970, each with its unit.
	TimeUnits map[string]time.Duration
}

// Encoding says whether data is in the binary form of a schema.
type Encoding int

const (
	// Encoded data needs its schema to be read.
	Encoded Encoding = iota
	// MaybeEncoded data begins with a schema's ID, but may also be a binary number.
	MaybeEncoded
	// NotEncoded data can be read as it is.
	NotEncoded
)

// The headers in which a serializer can put a schema's ID.
const keySchemaHeader, valueSchemaHeader = "__key_schema_id", "__value_schema_id"

// Encodings says whether a Decoder has left ReadableKey and ReadableValue encoded.
func (r *Record) Encodings() (key, value Encoding) {
	// Some decoders set no schemas, and tell only by DecodeError that they have left a part encoded.
	hasOnlyError := r.DecodeError != "" && r.KeySchema == nil && r.ValueSchema == nil
	encodingOf := func(stored, decoded []byte, s *Schema, header string) Encoding {
		switch {
		case decoded != nil:
		case s != nil:
			return s.Encoding
		case hasOnlyError && r.mayHaveSchema(stored, header):
			return Encoded
		}
		return NotEncoded
	}
	return encodingOf(r.Key, r.DecodedKey, r.KeySchema, keySchemaHeader), encodingOf(r.Value, r.DecodedValue, r.ValueSchema, valueSchemaHeader)
}

// mayHaveSchema tells binary data from text, because DecodeError does not say which part it is about.
// A registry's frame and the records of internal topics begin with a zero byte.
func (r *Record) mayHaveSchema(data []byte, header string) bool {
	namesSchema := func(h Header) bool { return h.Key == header }
	return len(data) > 0 && (data[0] == 0 || (slices.ContainsFunc(r.Headers, namesSchema) && !json.Valid(data)))
}

func (s *Schema) timeUnits() map[string]time.Duration {
	if s == nil {
		return nil
	}
	return s.TimeUnits
}
