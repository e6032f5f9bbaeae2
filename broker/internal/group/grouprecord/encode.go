package grouprecord

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Encode returns a value of version 0. T must be a struct as the package comment describes.
func Encode[T any](value *T) []byte {
	return appendValue(make([]byte, 2, 64), reflect.ValueOf(value).Elem())
}

func appendValue(p []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.Int8:
		return kbin.AppendInt8(p, int8(v.Int()))
	case reflect.Int16:
		return kbin.AppendInt16(p, int16(v.Int()))
	case reflect.Uint16:
		return kbin.AppendUint16(p, uint16(v.Uint()))
	case reflect.Int32:
		return kbin.AppendInt32(p, int32(v.Int()))
	case reflect.Int64:
		return kbin.AppendInt64(p, v.Int())
	case reflect.String:
		// kbin.AppendCompactString would leave out a string of over 32,767 bytes, which an old release may have stored.
		return kbin.AppendCompactBytes(p, []byte(v.String()))
	case reflect.Array:
		return append(p, v.Bytes()...)
	case reflect.Slice:
		return appendSlice(p, v)
	case reflect.Pointer:
		return appendNullable(p, v)
	}
	return appendStruct(p, v)
}

func appendSlice(p []byte, v reflect.Value) []byte {
	p = kbin.AppendCompactArrayLen(p, v.Len())
	if isBytes(v) {
		return append(p, v.Bytes()...)
	}
	for i := range v.Len() {
		p = appendValue(p, v.Index(i))
	}
	return p
}

func isBytes(v reflect.Value) bool { return v.Type().Elem().Kind() == reflect.Uint8 }

func appendNullable(p []byte, v reflect.Value) []byte {
	isStruct := v.Type().Elem().Kind() == reflect.Struct
	switch {
	case v.IsNil() && isStruct:
		return kbin.AppendInt8(p, -1)
	case v.IsNil():
		return append(p, 0)
	case isStruct:
		p = append(p, 1)
	}
	return appendValue(p, v.Elem())
}

func appendStruct(p []byte, v reflect.Value) []byte {
	var tagged []byte
	var count uint32
	for i, f := range layoutOf(v.Type()) {
		value := v.Field(i)
		switch {
		case !f.tagged:
			p = appendValue(p, value)
		case !f.omits(value):
			content := []byte{0} // null
			if value.Kind() != reflect.Pointer || !value.IsNil() {
				content = appendValue(nil, value)
			}
			count++
			tagged = append(kbin.AppendUvarint(kbin.AppendUvarint(tagged, f.tag), uint32(len(content))), content...)
		}
	}
	return append(kbin.AppendUvarint(p, count), tagged...)
}
