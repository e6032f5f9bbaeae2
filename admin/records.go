package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin/internal/fetched"
)

// Bytes is a key or a value. Its JSON is null, a string if it is valid UTF-8, or else
// {"base64": "..."}.
type Bytes []byte

// MarshalJSON implements json.Marshaler.
func (b Bytes) MarshalJSON() ([]byte, error) {
	switch {
	case b == nil:
		return []byte("null"), nil
	case utf8.Valid(b):
		return json.Marshal(string(b))
	}
	return json.Marshal(map[string][]byte{"base64": b})
}

// UnmarshalJSON implements json.Unmarshaler.
func (b *Bytes) UnmarshalJSON(data []byte) error {
	var text *string
	if !bytes.HasPrefix(data, []byte("{")) && json.Unmarshal(data, &text) == nil {
		*b = nil
		if text != nil {
			*b = append(Bytes{}, *text...)
		}
		return nil
	}
	var binary map[string][]byte
	if json.Unmarshal(data, &binary) != nil || len(binary) != 1 || binary["base64"] == nil {
		return errors.New(`a key or value must be null, a string, or {"base64": "..."}; write other JSON as a string`)
	}
	*b = binary["base64"]
	return nil
}

// Header is a header of a record.
type Header struct {
	Key   string `json:"key"`
	Value Bytes  `json:"value"`
}

// headerJSON also has the bytes of a key that is not UTF-8, which a JSON string cannot hold.
type headerJSON struct {
	Key       string `json:"key"`
	KeyBase64 []byte `json:"keyBase64,omitempty"`
	Value     Bytes  `json:"value"`
}

// MarshalJSON implements json.Marshaler.
func (h Header) MarshalJSON() ([]byte, error) {
	out := headerJSON{Key: h.Key, Value: h.Value}
	if !utf8.ValidString(h.Key) {
		out.KeyBase64 = []byte(h.Key)
	}
	return json.Marshal(out)
}

// UnmarshalJSON implements json.Unmarshaler. It refuses unknown fields.
func (h *Header) UnmarshalJSON(data []byte) error {
	var in headerJSON
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&in)
	h.Key, h.Value = in.Key, in.Value
	if in.KeyBase64 != nil {
		h.Key = string(in.KeyBase64)
	}
	return err
}

// Record is a record of a topic.
type Record struct {
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	Offset    int64     `json:"offset"`
	Timestamp time.Time `json:"timestamp"`
	Key       Bytes     `json:"key"`
	Value     Bytes     `json:"value"`
	Headers   []Header  `json:"headers"`

	// A Decoder sets these. DecodeError says why a part that has a schema ID stayed undecoded.
	DecodedKey   json.RawMessage `json:"decodedKey,omitempty"`
	DecodedValue json.RawMessage `json:"decodedValue,omitempty"`
	DecodeError  string          `json:"decodeError,omitempty"`
	// A Decoder also sets these for each part that has a schema, even if it cannot decode the part.
	KeySchema   *Schema `json:"-"`
	ValueSchema *Schema `json:"-"`

	// Truncated is set if the record exceeds Config.ReadLimit, and only its beginning is here.
	// DecodeError then has the reason.
	Truncated bool `json:"truncated,omitempty"`
}

// ReadableKey returns the decoded key, or else the key itself.
func (r *Record) ReadableKey() []byte { return decodedOr(r.DecodedKey, r.Key) }

// ReadableValue returns the decoded value, or else the value itself.
func (r *Record) ReadableValue() []byte { return decodedOr(r.DecodedValue, r.Value) }

func decodedOr(decoded json.RawMessage, raw Bytes) []byte {
	if decoded != nil {
		return decoded
	}
	return raw
}

// Decoder turns keys and values into JSON.
type Decoder interface {
	// Decode sets the decoded fields of a record. It returns an error only if it cannot tell
	// what the record holds, as when a schema registry is down.
	Decode(context.Context, *Record) error
}

// latestJSONTime is the last time that JSON can hold. Clients can choose any timestamp.
var latestJSONTime = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)

// printableTime limits a time to what JSON can hold, in UTC.
func printableTime(t time.Time) time.Time {
	return time.UnixMilli(max(-1, min(t.UnixMilli(), latestJSONTime.UnixMilli()))).UTC()
}

// load sets the record to a fetched one. It reuses the memory of its headers.
func (r *Record) load(from *kgo.Record) {
	at := printableTime(from.Timestamp)
	headers := nonNil(r.Headers[:0])
	for _, h := range from.Headers {
		headers = append(headers, Header{h.Key, h.Value})
	}
	*r = Record{Topic: from.Topic, Partition: from.Partition, Offset: from.Offset, Timestamp: at, Key: from.Key, Value: from.Value, Headers: headers}
	r.DecodeError = fetched.Truncation(from)
	r.Truncated = r.DecodeError != ""
}

// undecoded returns the record as it was before its decoding, apart from its schemas.
func (r *Record) undecoded() Record {
	plain := *r
	plain.DecodedKey, plain.DecodedValue, plain.DecodeError = nil, nil, ""
	return plain
}
