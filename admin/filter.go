package admin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/klamm/klamm/internal/base/fieldfilter"
	"github.com/klamm/klamm/internal/base/grammar"
)

// Filter is a condition on a record. It sees a key or value as it is decoded, if it is.
type Filter struct {
	evaluate  func(*fieldfilter.Matcher, *Record) fieldfilter.Result
	condition fieldfilter.Condition
}

// Hints says which comparisons of ParseWhere have not met a field of a fitting type in any record so far.
func (f Filter) Hints() []string { return f.condition.Hints() }

// Matches reports whether a record passes the filter. All pass the zero Filter.
func (f Filter) Matches(r *Record) bool {
	return f.evaluate == nil || f.evaluate(new(fieldfilter.Matcher), r) == fieldfilter.True
}

// evaluateAll returns Unknown if no filter rejects the record, but one cannot read it, and if the matcher has stopped.
func evaluateAll(m *fieldfilter.Matcher, filters []Filter, r *Record) fieldfilter.Result {
	result := fieldfilter.True
	for _, f := range filters {
		if f.evaluate != nil && result != fieldfilter.False {
			result = min(result, f.evaluate(m, r))
		}
	}
	if m.Stopped() {
		return fieldfilter.Unknown
	}
	return result
}

// ParseWhere reads a condition on the fields of keys and values that are JSON or are decoded, such as
//
//	value.total > 100 and (value.status == "PAID" or value.lines[*].sku ~ "^A")
//
// docs/reference/cli.md has the syntax. A record does not pass if the condition depends on a field
// of other data; see Selection.OnUnreadable.
func ParseWhere(text string) (Filter, error) {
	condition, err := fieldfilter.Parse(text)
	if err != nil {
		return Filter{}, fmt.Errorf("the condition %.100q is invalid: %w", text, err)
	}
	return Filter{condition: condition, evaluate: func(m *fieldfilter.Matcher, r *Record) fieldfilter.Result {
		return condition.Evaluate(m,
			fieldfilter.Part{Data: r.ReadableKey(), Encoded: r.keyIsEncoded()},
			fieldfilter.Part{Data: r.ReadableValue(), Encoded: r.valueIsEncoded()})
	}}, nil
}

func (r *Record) keyIsEncoded() bool {
	return r.DecodedKey == nil && r.mayHaveSchema(r.Key, "__key_schema_id")
}

func (r *Record) valueIsEncoded() bool {
	return r.DecodedValue == nil && r.mayHaveSchema(r.Value, "__value_schema_id")
}

// mayHaveSchema tells binary data from text, because DecodeError does not say which part it is about.
// A registry's frame and the records of internal topics begin with a zero byte.
func (r *Record) mayHaveSchema(data []byte, header string) bool {
	namesSchema := func(h Header) bool { return h.Key == header }
	return len(data) > 0 && (data[0] == 0 || (slices.ContainsFunc(r.Headers, namesSchema) && !json.Valid(data)))
}

// textFilter returns a filter whose result is Unknown if it finds nothing in a part that failed to decode.
func textFilter(matches func(*fieldfilter.Matcher, *Record) bool, isEncoded func(*Record) bool) Filter {
	return Filter{evaluate: func(m *fieldfilter.Matcher, r *Record) fieldfilter.Result {
		found := matches(m, r)
		if !found && r.DecodeError != "" && isEncoded(r) {
			return fieldfilter.Unknown
		}
		return fieldfilter.ResultOf(found)
	}}
}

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
		matches := func(m *fieldfilter.Matcher, r *Record) bool {
			return test(m, r.ReadableKey()) || testString(m, test, r.DecodedKey)
		}
		return textFilter(matches, (*Record).keyIsEncoded), nil
	case "value":
		matches := func(m *fieldfilter.Matcher, r *Record) bool {
			return test(m, r.ReadableValue()) || testString(m, test, r.DecodedValue)
		}
		return textFilter(matches, (*Record).valueIsEncoded), nil
	}
	return Filter{evaluate: func(m *fieldfilter.Matcher, r *Record) fieldfilter.Result {
		matches := func(h Header) bool { return h.Key == field[3] && test(m, h.Value) }
		return fieldfilter.ResultOf(slices.ContainsFunc(r.Headers, matches))
	}}, nil
}

// A partTest tests a key, a value or the value of a header.
type partTest func(*fieldfilter.Matcher, []byte) bool

// testString tests the text of a decoded string, so that key=4711 finds the Avro key "4711".
func testString(m *fieldfilter.Matcher, test partTest, decoded json.RawMessage) bool {
	if len(decoded) == 0 || decoded[0] != '"' {
		return false
	}
	var text string
	return json.Unmarshal(decoded, &text) == nil && test(m, []byte(text))
}

func parseTest(operator, operand string) (partTest, error) {
	switch operator {
	case "":
		return func(*fieldfilter.Matcher, []byte) bool { return true }, nil
	case "=":
		wanted := []byte(grammar.Escapes(operand))
		return func(_ *fieldfilter.Matcher, b []byte) bool { return bytes.Equal(b, wanted) }, nil
	}
	pattern, err := fieldfilter.CompilePattern(operand)
	if err != nil {
		return nil, err
	}
	if regexp.QuoteMeta(operand) == operand {
		wanted := []byte(operand)
		return func(_ *fieldfilter.Matcher, b []byte) bool { return bytes.Contains(b, wanted) }, nil
	}
	return func(m *fieldfilter.Matcher, b []byte) bool { return m.Match(pattern, b) }, nil
}

func containing(wanted []byte) Filter {
	text := string(wanted)
	inHeader := func(h Header) bool { return strings.Contains(h.Key, text) || bytes.Contains(h.Value, wanted) }
	matches := func(_ *fieldfilter.Matcher, r *Record) bool {
		return bytes.Contains(r.ReadableValue(), wanted) || bytes.Contains(r.ReadableKey(), wanted) || slices.ContainsFunc(r.Headers, inHeader)
	}
	return textFilter(matches, func(r *Record) bool { return r.keyIsEncoded() || r.valueIsEncoded() })
}
