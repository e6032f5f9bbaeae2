package fieldfilter

import (
	"bytes"
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/base/jsonscan"
)

type operator string

const (
	equal    operator = "=="
	notEqual operator = "!="
	less     operator = "<"
	atMost   operator = "<="
	greater  operator = ">"
	atLeast  operator = ">="
	matches  operator = "~"
)

type operandKind uint8

const (
	stringKind operandKind = iota
	numberKind
	keywordKind   // null, true or false
	containerKind // an array or an object
)

// operand is one side of a comparison. The text of a string is unquoted.
type operand struct {
	kind operandKind
	text []byte
	// timeUnit is set if a schema says that a number is a time since 1970.
	timeUnit time.Duration
}

func (o operand) isNull() bool { return o.kind == keywordKind && string(o.text) == "null" }

// operandOf takes a missing field as null.
func operandOf(value []byte) operand {
	if len(value) == 0 {
		return operand{kind: keywordKind, text: []byte("null")}
	}
	switch value[0] {
	case '"':
		return operand{kind: stringKind, text: jsonscan.Unquote(value)}
	case '{', '[':
		return operand{kind: containerKind, text: value}
	case 'n', 't', 'f':
		return operand{kind: keywordKind, text: value}
	}
	return operand{kind: numberKind, text: value}
}

// literal is the right side of a comparison, with the number or time that its text spells, if any.
type literal struct {
	operand
	number                   decimal
	period                   period
	isNumber, isTime, quoted bool
}

func newLiteral(text string, quoted bool, now time.Time) literal {
	l := literal{operand: operand{kind: stringKind, text: []byte(text)}, quoted: quoted}
	l.number, l.isNumber = parseDecimal(text)
	if quoted || !l.isNumber {
		l.period, l.isTime = parsePeriod(text, now)
	}
	switch {
	case quoted:
	case l.isNumber:
		l.kind = numberKind
	case text == "null", text == "true", text == "false":
		l.kind = keywordKind
	}
	return l
}

func (c *comparison) holds(m *Matcher, field operand) bool {
	if c.operator == matches {
		c.noteField(field, !field.isNull())
		return !field.isNull() && m.Match(c.pattern, field.text)
	}
	order, ok := c.compare(field)
	c.noteField(field, ok && !field.isNull())
	switch {
	case !ok:
		return c.operator == notEqual
	case order < 0:
		return c.operator == less || c.operator == atMost || c.operator == notEqual
	case order > 0:
		return c.operator == greater || c.operator == atLeast || c.operator == notEqual
	}
	return c.operator == equal || c.operator == atMost || c.operator == atLeast
}

// compare orders a field against a literal. It reports false if their types differ.
func (c *comparison) compare(field operand) (order int, ok bool) {
	l := &c.literal
	// Protobuf's JSON has 64-bit integers in quotes, so a number on either side decides.
	if l.isNumber && (field.kind == numberKind || (field.kind == stringKind && l.kind == numberKind)) {
		switch string(field.text) { // as Avro and Protobuf are printed
		case "Infinity":
			return 1, true
		case "-Infinity":
			return -1, true
		}
		number, ok := parseDecimal(string(field.text))
		return number.compare(l.number), ok
	}
	if field.kind == numberKind && field.timeUnit > 0 && l.isTime {
		at, ok := timeOf(field.text, field.timeUnit)
		return l.period.locate(at), ok
	}
	if field.kind == stringKind && l.kind == stringKind {
		return c.compareStrings(field.text)
	}
	return bytes.Compare(field.text, l.text), field.kind == l.kind
}

// compareStrings compares two times as times, and other strings by their bytes. It reports false if only
// one side is a time, unless the literal may be meant as a text.
func (c *comparison) compareStrings(field []byte) (order int, ok bool) {
	l := &c.literal
	// As texts, times with different zones or precisions would be out of order.
	if at, isTime := parseTime(field); isTime && len(l.text) > 0 {
		return l.period.locate(at), l.isTime
	}
	order = bytes.Compare(field, l.text)
	switch {
	case c.operator == equal || c.operator == notEqual:
		return order, order == 0 || !l.isTime || l.quoted || l.period.isAge
	case l.isTime && !l.quoted:
		return 0, false
	case c.metMisordered.Load():
	case l.isTime, len(l.text) > 0 && isDecimal(field):
		c.metMisordered.Store(true)
	}
	return order, true
}

func isDecimal(text []byte) bool {
	_, ok := parseDecimal(string(text))
	return ok
}

// decimal is sign × 0.digits × 10^exponent. A float64 would take neighbouring 64-bit IDs as equal.
type decimal struct {
	sign     int
	digits   string // without zeros at either end
	exponent int64
}

func parseDecimal(text string) (_ decimal, ok bool) {
	d := decimal{sign: 1}
	if rest, negative := strings.CutPrefix(text, "-"); negative {
		d.sign, text = -1, rest
	} else {
		text = strings.TrimPrefix(text, "+")
	}
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		exponent, err := strconv.ParseInt(text[i+1:], 10, 32)
		if err != nil {
			return decimal{}, false
		}
		d.exponent, text = exponent, text[:i]
	}
	whole, fraction, _ := strings.Cut(text, ".")
	digits := whole + fraction
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return decimal{}, false
	}
	digits = strings.TrimLeft(digits, "0")
	if digits == "" {
		return decimal{}, true
	}
	d.exponent += int64(len(digits) - len(fraction))
	d.digits = strings.TrimRight(digits, "0")
	return d, true
}

func (d decimal) compare(other decimal) int {
	magnitude := cmp.Or(cmp.Compare(d.exponent, other.exponent), strings.Compare(d.digits, other.digits))
	return cmp.Or(cmp.Compare(d.sign, other.sign), d.sign*magnitude)
}
