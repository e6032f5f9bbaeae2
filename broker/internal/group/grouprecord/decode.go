package grouprecord

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Decode parses a value. The result shares no memory with p, and an empty array
// becomes a nil slice.
func Decode[T any](p []byte) (*T, error) {
	value := new(T)
	return value, decode(p, reflect.ValueOf(value).Elem())
}

var errMalformed = errors.New("value is truncated or malformed")

func decode(p []byte, v reflect.Value) error {
	r := &kbin.Reader{Src: p}
	if version := r.Int16(); version != 0 {
		return fmt.Errorf("value has version %d, the newest known is 0", version)
	}
	readValue(r, v)
	if !r.Ok() {
		return errMalformed
	}
	return nil
}

// invalidate makes the reader fail.
func invalidate(r *kbin.Reader) { r.Span(-1) }

func readValue(r *kbin.Reader, v reflect.Value) {
	switch v.Kind() {
	case reflect.Int8:
		v.SetInt(int64(r.Int8()))
	case reflect.Int16:
		v.SetInt(int64(r.Int16()))
	case reflect.Uint16:
		v.SetUint(uint64(r.Uint16()))
	case reflect.Int32:
		v.SetInt(int64(r.Int32()))
	case reflect.Int64:
		v.SetInt(r.Int64())
	case reflect.String:
		v.SetString(r.CompactString())
	case reflect.Array:
		copy(v.Bytes(), r.Span(v.Len()))
	case reflect.Slice:
		readSlice(r, v)
	case reflect.Pointer:
		if v.Type().Elem().Kind() == reflect.String {
			v.Set(reflect.ValueOf(r.CompactNullableString()))
		} else if r.Int8() > 0 { // null is −1, or 0 in a tagged field
			v.Set(reflect.New(v.Type().Elem()))
			readStruct(r, v.Elem())
		}
	default:
		readStruct(r, v)
	}
}

func readSlice(r *kbin.Reader, v reflect.Value) {
	v.SetZero()
	switch n := int(r.Uvarint()) - 1; {
	case n <= 0:
	case n > len(r.Src): // every element takes at least a byte
		invalidate(r)
	case isBytes(v):
		v.SetBytes(bytes.Clone(r.Span(n)))
	default:
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := 0; i < n && r.Ok(); i++ {
			readValue(r, v.Index(i))
		}
	}
}

func readStruct(r *kbin.Reader, v reflect.Value) {
	fields := layoutOf(v.Type())
	for i, f := range fields {
		if !f.tagged {
			readValue(r, v.Field(i))
		} else if f.fallback != 0 {
			v.Field(i).SetInt(f.fallback)
		}
	}
	for count := r.Uvarint(); count > 0 && r.Ok(); count-- {
		tag := r.Uvarint()
		content := &kbin.Reader{Src: r.Span(int(r.Uvarint()))}
		if i := slices.IndexFunc(fields, func(f field) bool { return f.tagged && f.tag == tag }); i >= 0 {
			readValue(content, v.Field(i))
			if !content.Ok() {
				invalidate(r)
			}
		}
	}
}
