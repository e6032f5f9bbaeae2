package wire

import (
	"iter"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// These functions find fields by the names that kmsg gives them, so that a new API needs no change here.

// TagsOf returns the unknown tagged fields at the top level of a request or response.
func TagsOf(message interface{ Key() int16 }) *kmsg.Tags {
	if req, ok := message.(*kmsg.ListOffsetsRequest); ok {
		return &req.UnknownTags // consumers send many of these
	}
	return reflect.ValueOf(message).Elem().FieldByName("UnknownTags").Addr().Interface().(*kmsg.Tags)
}

// ErrorCodes yields all error codes of a response, including zeros. The code of a struct precedes those of its entries.
func ErrorCodes(resp kmsg.Response) iter.Seq[int16] {
	return func(yield func(int16) bool) { yieldCodes(reflect.ValueOf(resp).Elem(), yield) }
}

// FirstErrorCode returns the code of the whole response if its API has one, or else that of its first entry.
func FirstErrorCode(resp kmsg.Response) int16 {
	for code := range ErrorCodes(resp) {
		return code
	}
	return 0
}

func yieldCodes(v reflect.Value, yield func(int16) bool) (more bool) {
	switch {
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			if !yieldCodes(v.Index(i), yield) {
				return false
			}
		}
	case v.Kind() == reflect.Struct:
		if code := v.FieldByName("ErrorCode"); code.IsValid() && !yield(int16(code.Int())) {
			return false
		}
		for i := range v.NumField() {
			if !yieldCodes(v.Field(i), yield) {
				return false
			}
		}
	}
	return true
}
