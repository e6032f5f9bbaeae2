package wire

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrUnencodable says that a message has a field that is too long for the protocol.
var ErrUnencodable = errors.New("a field is too long for the protocol, such as a string of over 32,767 bytes")

// Message is a request, a response or a record of kmsg.
type Message interface{ AppendTo([]byte) []byte }

// Append encodes a message behind dst. It returns an error where the message's own AppendTo returns nil.
func Append(dst []byte, m Message) ([]byte, error) {
	if dst == nil {
		dst = []byte{} // a message without fields would leave it nil
	}
	encoded := m.AppendTo(dst)
	if encoded == nil {
		return nil, fmt.Errorf("encode %T: %w", m, ErrUnencodable)
	}
	return encoded, nil
}

// AppendResponse is Append for a response. It shortens the error messages that are too long, in the response itself.
// They often repeat a string of the request, which may already have the greatest length.
func AppendResponse(dst []byte, resp kmsg.Response) ([]byte, error) {
	if encoded, err := Append(dst, resp); err == nil {
		return encoded, nil
	}
	shortenMessages(reflect.ValueOf(resp), false)
	return Append(dst, resp)
}

// shortenMessages shortens the strings that only people read. A name must not change.
func shortenMessages(v reflect.Value, isMessage bool) {
	switch v.Kind() {
	case reflect.String:
		if isMessage && v.Len() > math.MaxInt16 {
			v.SetString(ShortenMessage(v.String()))
		}
	case reflect.Pointer:
		if v.IsNil() {
			return
		}
		text := v.Elem()
		if !isMessage {
			shortenMessages(text, false)
		} else if text.Len() > math.MaxInt16 {
			v.Set(reflect.ValueOf(new(ShortenMessage(text.String())))) // other responses may share the old string
		}
	case reflect.Slice:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() == reflect.Struct; i++ {
			shortenMessages(v.Index(i), false)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				shortenMessages(value, strings.HasSuffix(field.Name, "ErrorMessage") || field.Name == "StatusDetail")
			}
		}
	}
}

// ShortenMessage cuts the middle out of an error message that is too long for the protocol. The beginning says what
// has failed, and the end says why.
func ShortenMessage(text string) string {
	if len(text) <= math.MaxInt16 {
		return text
	}
	const kept = 1024
	return strings.ToValidUTF8(text[:kept]+"…"+text[len(text)-kept:], "")
}
