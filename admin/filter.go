package admin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/klamm/klamm/internal/base/fieldfilter"
	"github.com/klamm/klamm/internal/base/grammar"
)

// Filter is a condition on a record. It sees a key or value as it is decoded, if it is.
type Filter struct {
	evaluate  func(*fieldfilter.Matcher, *Record) fieldfilter.Result
	condition fieldfilter.Condition
	// findsPieces is set if the filter may be meant to find a piece of the stored bytes.
	findsPieces bool
}

// Hints says which comparisons of ParseWhere have not met a field of a fitting type in any record so far.
func (f Filter) Hints() []string { return f.condition.Hints() }

// Matches reports whether a record passes the filter. All pass the zero Filter.
func (f Filter) Matches(r *Record) bool {
	return f.evaluate == nil || f.evaluate(new(fieldfilter.Matcher), r) == fieldfilter.True
}

// evaluate returns Unknown if no filter rejects the record, but a filter cannot read it, and if the matcher has stopped.
func (s Selection) evaluate(m *fieldfilter.Matcher, r *Record) fieldfilter.Result {
	result := fieldfilter.True
	for _, f := range s.Filters {
		if f.evaluate == nil || result == fieldfilter.False {
			continue
		}
		own := f.evaluate(m, r)
		// The user sees the undecoded text, such as JSON with its spaces, and may search for a part of it.
		isDecoded := r.DecodedKey != nil || r.DecodedValue != nil
		if own != fieldfilter.True && s.DecodeOnlyToMatch && f.findsPieces && isDecoded {
			if f.evaluate(m, new(r.undecoded())) == fieldfilter.True {
				continue
			}
		}
		result = min(result, own)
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
		// Fields cannot be read from data that only looks encoded, and the record may have had no decoder.
		key, value := r.Encodings()
		keyIsEncoded := key != NotEncoded || (r.DecodedKey == nil && r.mayHaveSchema(r.Key, keySchemaHeader))
		valueIsEncoded := value != NotEncoded || (r.DecodedValue == nil && r.mayHaveSchema(r.Value, valueSchemaHeader))
		return condition.Evaluate(m,
			fieldfilter.Part{Data: r.ReadableKey(), Encoded: keyIsEncoded, TimeUnits: r.KeySchema.timeUnits()},
			fieldfilter.Part{Data: r.ReadableValue(), Encoded: valueIsEncoded, TimeUnits: r.ValueSchema.timeUnits()})
	}}, nil
}

// isBinary reports whether the operand of a filter is no text. Such a filter compares the stored bytes, and so
// needs no decoding.
func isBinary(operand string) bool {
	wanted := grammar.Escapes(operand)
	return strings.Contains(wanted, "\x00") || !utf8.ValidString(wanted)
}

// partFilter returns a filter for the key or the value. It does not trust the bytes of a part that is not decoded,
// because they can equal a text by chance: Avro's 25 is the character 2.
func partFilter(isKey, isRegexp bool, operand string, test partTest) Filter {
	comparesBytes, findsPieces := isBinary(operand), isRegexp && !isKey
	// A key with fields never equals such a text, although the user may mean that key.
	needsPlainKey := isKey && !isRegexp && !comparesBytes && !strings.HasPrefix(operand, "{")
	return Filter{findsPieces: findsPieces, evaluate: func(m *fieldfilter.Matcher, r *Record) fieldfilter.Result {
		key, value := r.Encodings()
		stored, decoded, isUnread := r.Value, r.DecodedValue, value != NotEncoded
		if isKey {
			stored, decoded, isUnread = r.Key, r.DecodedKey, key != NotEncoded
		}
		isEncoded := isUnread || decoded != nil
		trustsBytes := !isEncoded || comparesBytes || (isUnread && findsPieces) || isJSONText(stored)
		switch {
		case decoded != nil && (test(m, decoded) || testString(m, test, decoded)), trustsBytes && test(m, stored):
			return fieldfilter.True
		case isUnread && !comparesBytes, needsPlainKey && bytes.HasPrefix(decoded, []byte("{")):
			return fieldfilter.Unknown
		}
		return fieldfilter.False
	}}
}

// isJSONText recognizes the data of a JSON Schema whose ID is in a header. A number would be too short to tell.
func isJSONText(data []byte) bool {
	return len(data) > 0 && (data[0] == '{' || data[0] == '"') && json.Valid(data)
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
		return containing(text), nil
	}
	operand := text[len(field[0]):]
	test, err := parseTest(field[2]+field[4], operand)
	if err != nil {
		return Filter{}, fmt.Errorf("the filter %q is invalid: %w", text, err)
	}
	if field[1] != "" {
		return partFilter(field[1] == "key", field[2] == "~", operand, test), nil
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

func containing(operand string) Filter {
	text := grammar.Escapes(operand)
	wanted := []byte(text)
	inHeader := func(h Header) bool { return strings.Contains(h.Key, text) || bytes.Contains(h.Value, wanted) }
	comparesBytes := isBinary(operand)
	return Filter{findsPieces: true, evaluate: func(_ *fieldfilter.Matcher, r *Record) fieldfilter.Result {
		switch {
		case bytes.Contains(r.ReadableValue(), wanted), bytes.Contains(r.ReadableKey(), wanted), slices.ContainsFunc(r.Headers, inHeader):
			return fieldfilter.True
		case comparesBytes:
			return fieldfilter.ResultOf(bytes.Contains(r.Value, wanted) || bytes.Contains(r.Key, wanted))
		}
		// MaybeEncoded does not count, because keys that are numbers would make every search of their topic incomplete.
		if key, value := r.Encodings(); key == Encoded || value == Encoded {
			return fieldfilter.Unknown
		}
		return fieldfilter.False
	}}
}
