package admin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/klamm/klamm/internal/base/grammar"
)

// Filter is a condition on a record. It sees a key or value as it is decoded, if it is.
type Filter struct{ matches func(*Record) bool }

// Matches reports whether a record passes the filter. All pass the zero Filter.
func (f Filter) Matches(r *Record) bool { return f.matches == nil || f.matches(r) }

var filterField = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(?:(key|value)([=~])|header:([^=~]*)([=~]?))`) })

// ParseFilter reads one of these conditions. TEXT may have the escapes \t, \n and \xNN.
//
//	TEXT                                          the key, the value or a header contains it
//	key=TEXT, value=TEXT, header:NAME=TEXT        that part equals it
//	key~REGEXP, value~REGEXP, header:NAME~REGEXP  that part has a match
//	header:NAME                                   the record has that header
func ParseFilter(text string) (Filter, error) {
	field := filterField().FindStringSubmatch(text)
	if field == nil {
		return containing([]byte(grammar.Escapes(text))), nil
	}
	test, err := parseTest(field[2]+field[4], text[len(field[0]):])
	if err != nil {
		return Filter{}, fmt.Errorf("the filter %q is invalid: %w", text, err)
	}
	switch field[1] {
	case "key":
		return Filter{func(r *Record) bool { return test(r.ReadableKey()) || testString(test, r.DecodedKey) }}, nil
	case "value":
		return Filter{func(r *Record) bool { return test(r.ReadableValue()) || testString(test, r.DecodedValue) }}, nil
	}
	return Filter{func(r *Record) bool {
		return slices.ContainsFunc(r.Headers, func(h Header) bool { return h.Key == field[3] && test(h.Value) })
	}}, nil
}

// testString tests the text of a decoded string, so that key=4711 finds the Avro key "4711".
func testString(test func([]byte) bool, decoded json.RawMessage) bool {
	if len(decoded) == 0 || decoded[0] != '"' {
		return false
	}
	var text string
	return json.Unmarshal(decoded, &text) == nil && test([]byte(text))
}

func parseTest(operator, operand string) (func([]byte) bool, error) {
	switch operator {
	case "":
		return func([]byte) bool { return true }, nil
	case "=":
		wanted := []byte(grammar.Escapes(operand))
		return func(b []byte) bool { return bytes.Equal(b, wanted) }, nil
	}
	pattern, err := regexp.Compile(operand)
	if err != nil {
		return nil, err
	}
	if regexp.QuoteMeta(operand) == operand {
		wanted := []byte(operand)
		return func(b []byte) bool { return bytes.Contains(b, wanted) }, nil
	}
	return pattern.Match, nil
}

func containing(wanted []byte) Filter {
	text := string(wanted)
	inHeader := func(h Header) bool { return strings.Contains(h.Key, text) || bytes.Contains(h.Value, wanted) }
	return Filter{func(r *Record) bool {
		return bytes.Contains(r.ReadableValue(), wanted) || bytes.Contains(r.ReadableKey(), wanted) || slices.ContainsFunc(r.Headers, inHeader)
	}}
}
