package grouprecord

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/klamm/klamm/protocol"
)

// JSON returns the data of a key and a value as Kafka's dump tool prints them. The value's
// is nil for a tombstone.
func JSON(key, value []byte) (keyData, valueData json.RawMessage, err error) {
	k, err := DecodeKey(key)
	if err != nil {
		return nil, nil, err
	}
	schema := schemas[k.Type]
	keyData = appendJSON([]byte(`{"groupId":`), reflect.ValueOf(k.Group))
	if schema.name != "" {
		keyData = appendJSON(append(keyData, `,"`+schema.name+`":`...), reflect.ValueOf(k.Name))
	}
	keyData = append(keyData, '}')
	if value == nil {
		return keyData, nil, nil
	}
	v := reflect.New(schema.value).Elem()
	if err := decode(value, v); err != nil {
		return nil, nil, err
	}
	return keyData, appendJSON(nil, v), nil
}

// KeyText returns a key's data behind its type, as Kafka's dump tool prints it.
func KeyText[T any](key []byte, data T) string { return typed("type", key, data) }

// ValueText returns a value's data behind its version, or <DELETE> for a tombstone.
func ValueText[T any](value []byte, data T) string {
	if len(value) < 2 {
		return "<DELETE>"
	}
	return typed("version", value, data)
}

func typed[T any](name string, field []byte, data T) string {
	var text bytes.Buffer
	enc := json.NewEncoder(&text)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(data); err != nil {
		panic(err) // strings and numbers
	}
	return fmt.Sprintf(`{"%s":"%d","data":%s}`, name, int16(binary.BigEndian.Uint16(field)), bytes.TrimSpace(text.Bytes()))
}

// Data returns a struct as JSON, with Kafka's spelling of the fields' names.
func Data[T any](v T) json.RawMessage { return appendJSON(nil, reflect.ValueOf(v)) }

func appendJSON(p []byte, v reflect.Value) []byte {
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		return appendJSON(p, v.Elem())
	case v.Kind() == reflect.Struct:
		return appendObject(p, v)
	case v.Kind() == reflect.Array:
		v = reflect.ValueOf(v.Interface().(protocol.UUID).String())
	case v.Kind() == reflect.Slice && isBytes(v):
		v = reflect.ValueOf(append([]byte{}, v.Bytes()...)) // not null
	case v.Kind() == reflect.Slice:
		p = append(p, '[')
		for i := range v.Len() {
			p = append(appendJSON(p, v.Index(i)), ',')
		}
		return append(bytes.TrimSuffix(p, []byte(",")), ']')
	}
	text := bytes.NewBuffer(p)
	encoder := json.NewEncoder(text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(v.Interface()) // it cannot fail for a scalar
	return bytes.TrimSuffix(text.Bytes(), []byte("\n"))
}

func appendObject(p []byte, v reflect.Value) []byte {
	p = append(p, '{')
	for i, f := range layoutOf(v.Type()) {
		if value := v.Field(i); !f.omits(value) {
			p = append(appendJSON(append(p, `"`+f.name+`":`...), value), ',')
		}
	}
	return append(bytes.TrimSuffix(p, []byte(",")), '}')
}
