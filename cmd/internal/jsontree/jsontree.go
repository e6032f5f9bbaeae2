// Package jsontree parses JSON into a tree of a limited size.
//
// Unlike encoding/json, it keeps the order of members, the digits of numbers, and bytes of strings
// that are not UTF-8. It also takes what Avro's Java library takes in a schema: comments, and bare
// words such as NaN. A caller that needs strict JSON checks that first.
package jsontree

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/klamm/klamm/internal/base/jsonscan"
)

// Kind is the type of a value.
type Kind uint8

// The kinds. Any bare word other than null, true and false is a Number.
const (
	Null Kind = iota
	Bool
	Number
	String
	Array
	Object
)

// Value is a value with its parts.
type Value struct {
	Kind Kind
	// Name is that of the member, if the value is in an object.
	Name string
	// Source is the value as it is written, and Text is the content of a string.
	Source, Text string
	// Items are those of an array, or the members of an object.
	Items []*Value
}

// Member returns the last member of an object that has the name, or nil.
func (v *Value) Member(name string) *Value {
	for i := len(v.Items) - 1; i >= 0 && v.Kind == Object; i-- {
		if v.Items[i].Name == name {
			return v.Items[i]
		}
	}
	return nil
}

// MemberText returns the content of a member that is a string, or else "".
func (v *Value) MemberText(name string) string {
	if member := v.Member(name); member != nil {
		return member.Text
	}
	return ""
}

// Brief returns the beginning of the value, for an error.
func (v *Value) Brief() string {
	const most = 40
	text := strings.Join(strings.Fields(v.Source[:min(len(v.Source), most)]), " ")
	if len(v.Source) > most {
		return strings.ToValidUTF8(text, "") + "..."
	}
	return text
}

// maxDepth is that of encoding/json.
const maxDepth = 10_000

// ValueBytes is the memory of one value in a tree, apart from its text.
const ValueBytes = 88

// ErrTooManyValues means that the JSON exceeds the caller's limit.
var ErrTooManyValues = errors.New("the JSON is too large")

// Parse reads one value that consists of at most maxValues.
func Parse(text string, maxValues int) (*Value, error) {
	return (&parser{text: text, maxValues: maxValues}).parse()
}

// ParseShallow reads only the outermost level of strict JSON, which the caller has validated. The arrays
// and objects within it have their Source, but no Items.
func ParseShallow(text string, maxValues int) (*Value, error) {
	return (&parser{text: text, maxValues: maxValues, shallow: true}).parse()
}

func (p *parser) parse() (*Value, error) {
	v, err := p.value(0)
	p.skipSpace()
	if err == nil && p.at < len(p.text) {
		return nil, p.expected("the end")
	}
	return v, err
}

type parser struct {
	text              string
	at                int
	values, maxValues int
	shallow           bool
}

func (p *parser) expected(what string) error {
	return fmt.Errorf("expected %s at byte %d of the JSON", what, p.at+1)
}

func (p *parser) skipSpace() {
	for p.at < len(p.text) {
		rest := p.text[p.at:]
		switch {
		case rest[0] == ' ', rest[0] == '\t', rest[0] == '\n', rest[0] == '\r':
			rest = rest[1:]
		case strings.HasPrefix(rest, "//"):
			_, rest, _ = strings.Cut(rest, "\n")
		case strings.HasPrefix(rest, "/*"):
			_, rest, _ = strings.Cut(rest[2:], "*/")
		default:
			return
		}
		p.at = len(p.text) - len(rest)
	}
}

// take skips the next character if it is c.
func (p *parser) take(c byte) bool {
	p.skipSpace()
	found := p.at < len(p.text) && p.text[p.at] == c
	if found {
		p.at++
	}
	return found
}

func (p *parser) value(depth int) (_ *Value, err error) {
	p.values++
	if p.values > p.maxValues {
		return nil, fmt.Errorf("%w: it has more than %d values", ErrTooManyValues, p.maxValues)
	}
	if depth > maxDepth {
		return nil, fmt.Errorf("the JSON is nested more than %d levels deep", maxDepth)
	}
	p.skipSpace()
	v, start := new(Value), p.at
	switch {
	case p.take('{'):
		v.Kind = Object
		err = p.items(v, '}', depth)
	case p.take('['):
		v.Kind = Array
		err = p.items(v, ']', depth)
	case p.take('"'):
		v.Kind = String
		v.Text, err = p.restOfString()
	default:
		v.Kind, err = p.word()
	}
	v.Source = p.text[start:p.at]
	return v, err
}

func (p *parser) word() (Kind, error) {
	start := p.at
	for p.at < len(p.text) && strings.IndexByte(" \t\r\n,:[]{}\"/", p.text[p.at]) < 0 {
		p.at++
	}
	switch p.text[start:p.at] {
	case "":
		return Null, p.expected("a value")
	case "null":
		return Null, nil
	case "true", "false":
		return Bool, nil
	}
	return Number, nil
}

func (p *parser) items(v *Value, end byte, depth int) (err error) {
	if p.shallow && depth > 0 {
		bracket := p.at - 1
		p.at = bracket + jsonscan.Length(p.text[bracket:])
		return nil
	}
	for !p.take(end) {
		if len(v.Items) > 0 && !p.take(',') {
			return p.expected("a comma or " + string(end))
		}
		var name string
		if v.Kind == Object {
			if !p.take('"') {
				return p.expected("a name in quotes")
			}
			if name, err = p.restOfString(); err != nil {
				return err
			}
			if !p.take(':') {
				return p.expected("a colon")
			}
		}
		item, err := p.value(depth + 1)
		if err != nil {
			return err
		}
		item.Name = name
		v.Items = append(v.Items, item)
	}
	return nil
}

// ErrSurrogate is an escape that stands for no character. encoding/json would replace it with U+FFFD.
var ErrSurrogate = errors.New("a string has half of a surrogate pair")

// restOfString reads what follows an opening quote.
func (p *parser) restOfString() (string, error) {
	var text strings.Builder
	for {
		rest := p.text[p.at:]
		i := strings.IndexAny(rest, `"\`)
		if i < 0 {
			return "", p.expected("a closing quote")
		}
		p.at += i + 1
		if rest[i] == '"' && text.Len() == 0 {
			return rest[:i], nil
		}
		if text.Len() == 0 {
			text.Grow(contentLength(rest))
		}
		text.WriteString(rest[:i])
		if rest[i] == '"' {
			return text.String(), nil
		}
		r, err := p.escape()
		if err != nil {
			return "", err
		}
		text.WriteRune(r)
	}
}

// contentLength finds the closing quote, so that a long string is allocated only once.
func contentLength(text string) (length int) {
	for ; length < len(text) && text[length] != '"'; length++ {
		if text[length] == '\\' {
			length++
		}
	}
	return length
}

// escape reads what follows a backslash.
func (p *parser) escape() (rune, error) {
	if p.at < len(p.text) {
		if i := strings.IndexByte(`"\/bfnrt`, p.text[p.at]); i >= 0 {
			p.at++
			return rune("\"\\/\b\f\n\r\t"[i]), nil
		}
	}
	r, ok := p.codeUnit("u")
	if !ok {
		return 0, p.expected("an escape")
	}
	if !utf16.IsSurrogate(r) {
		return r, nil
	}
	low, _ := p.codeUnit(`\u`) // zero is no part of a pair
	if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
		return 0, ErrSurrogate
	}
	return r, nil
}

func (p *parser) codeUnit(prefix string) (rune, bool) {
	digits, ok := strings.CutPrefix(p.text[p.at:], prefix)
	if !ok || len(digits) < 4 {
		return 0, false
	}
	unit, err := strconv.ParseUint(digits[:4], 16, 16)
	p.at += len(prefix) + 4
	return rune(unit), err == nil
}
