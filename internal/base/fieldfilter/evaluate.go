package fieldfilter

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/jsonscan"
)

// Result is the outcome of a condition. In its order, "and" is the minimum and "or" is the maximum.
type Result int8

// The results. Unknown means that the outcome depends on data that cannot be read.
const (
	False Result = iota - 1
	Unknown
	True
)

// ResultOf returns True or False.
func ResultOf(holds bool) Result {
	if holds {
		return True
	}
	return False
}

// Part is the key or the value of a record.
type Part struct {
	// Data is JSON or other text. It is nil for a null key or a tombstone.
	Data []byte
	// Encoded is set if Data is in the binary form of a schema, and so cannot be compared.
	Encoded bool
	// TimeUnits has the names of the fields whose numbers are times since 1970, each with its unit.
	TimeUnits map[string]time.Duration

	validated, valid bool
}

func (p *Part) isJSON() bool {
	if !p.validated {
		p.validated, p.valid = true, json.Valid(p.Data)
	}
	return p.valid
}

func (p *Part) isJSONString() bool { return p.isJSON() && bytes.TrimSpace(p.Data)[0] == '"' }

// Condition is a parsed condition. It is safe for concurrent use.
type Condition struct {
	root        predicate
	comparisons []*comparison
}

// Evaluate applies the condition to a record. The result is Unknown if the matcher has stopped.
func (c Condition) Evaluate(m *Matcher, key, value Part) Result {
	result := c.root(&record{key, value, m})
	if m.Stopped() {
		return Unknown
	}
	return result
}

// Hints describes each comparison that has never met a field of a fitting type in the records so far.
// A misspelt name would otherwise look like a search without matches. It also describes each one that
// has ordered a number or a time by its bytes, or has met a time that it cannot read.
func (c Condition) Hints() (hints []string) {
	for _, each := range c.comparisons {
		switch {
		case each.metMisordered.Load():
			hints = append(hints, fmt.Sprintf("%q ordered texts by their bytes, although one side looked like a number or a time; "+
				"to compare numbers or times, write one without quotes", each.text))
		case each.metFitting.Load() && each.metOther.Load() && each.literal.isTime:
			hints = append(hints, fmt.Sprintf("the field in %q could not be read as a time in some records; see how they are printed", each.text))
		case each.metFitting.Load():
		case each.metNumber.Load() && each.literal.isTime:
			hints = append(hints, fmt.Sprintf("the field in %q is a number, and no schema says that it is a time; "+
				"if it has the milliseconds since 1970, compare it with %d", each.text, each.literal.period.start.UnixMilli()))
		case each.metOther.Load():
			hints = append(hints, fmt.Sprintf("the field in %q had another type in every record that was compared; see how a record is printed", each.text))
		case each.metNull.Load():
			hints = append(hints, fmt.Sprintf("the field in %q was missing or null in every record that was compared; write its name as it is printed", each.text))
		}
	}
	return hints
}

type record struct {
	key, value Part
	matcher    *Matcher
}

type predicate func(*record) Result

func not(inner predicate) predicate { return func(r *record) Result { return -inner(r) } }

func and(left, right predicate) predicate { return not(or(not(left), not(right))) }

func or(left, right predicate) predicate {
	return func(r *record) Result {
		first := left(r)
		if first == True {
			return True
		}
		return max(first, right(r))
	}
}

type stepKind uint8

const (
	memberStep stepKind = iota
	elementStep
	anyElementStep
)

// step leads from an object or an array to a value in it.
type step struct {
	kind  stepKind
	name  string
	index int
}

// comparison tests the field at a path against a literal.
type comparison struct {
	onKey     bool
	path      []step
	operator  operator
	literal   literal
	pattern   *Pattern // the compiled literal, for the operator ~
	fieldName string   // the last name in the path

	// These are for Hints.
	text                                     string
	metFitting, metOther, metNull, metNumber atomic.Bool
	// metMisordered is set once a number or a time has been ordered by its bytes, in which "99" follows "100".
	metMisordered atomic.Bool
}

func (c *comparison) noteField(field operand, fits bool) {
	met := &c.metOther
	switch {
	case fits || c.literal.isNull():
		met = &c.metFitting
	case field.isNull():
		met = &c.metNull
	}
	if !met.Load() { // a store for every record would slow down parallel searches
		met.Store(true)
	}
	if !fits && field.kind == numberKind && !c.metNumber.Load() {
		c.metNumber.Store(true)
	}
}

func (c *comparison) evaluate(r *record) Result {
	m, part := r.matcher, &r.value
	if c.onKey {
		part = &r.key
	}
	switch {
	case part.Data == nil:
		return ResultOf(c.holdsAt(m, nil, c.path, 0))
	case len(c.path) == 0 && c.literal.isNull() && !part.isJSON(): // the content does not matter
		return ResultOf(c.operator == notEqual)
	case part.Encoded:
		return Unknown
	case len(c.path) == 0 && c.wantsText() && !part.isJSONString(): // text such as 1.10 or true is also JSON
		return ResultOf(c.holds(m, operand{kind: stringKind, text: part.Data}))
	case part.isJSON(), len(part.Data) == 0 && len(c.path) > 0:
		return ResultOf(c.holdsAt(m, bytes.TrimSpace(part.Data), c.path, part.TimeUnits[c.fieldName]))
	case len(c.path) == 0: // keys are often plain text
		return ResultOf(c.holds(m, operand{kind: stringKind, text: part.Data}))
	}
	return Unknown
}

func (c *comparison) wantsText() bool { return c.literal.kind == stringKind }

// lastName returns the last name in a path, or "".
func lastName(path []step) string {
	for _, s := range slices.Backward(path) {
		if s.kind == memberStep {
			return s.name
		}
	}
	return ""
}

// holdsAt follows a path into JSON. An empty value stands for a missing field. The unit is 0 unless a schema
// says that the field is a time.
func (c *comparison) holdsAt(m *Matcher, value []byte, path []step, timeUnit time.Duration) bool {
	if len(path) == 0 {
		field := operandOf(value)
		field.timeUnit = timeUnit
		return c.holds(m, field)
	}
	first, rest := path[0], path[1:]
	if first.kind == memberStep {
		return c.holdsAt(m, jsonscan.Member(value, first.name), rest, timeUnit)
	}
	index := 0
	for element := range jsonscan.Elements(value) {
		if first.kind == elementStep && index == first.index {
			return c.holdsAt(m, element, rest, timeUnit)
		}
		if first.kind == anyElementStep && c.holdsAt(m, element, rest, timeUnit) {
			return true
		}
		index++
	}
	return first.kind == elementStep && c.holdsAt(m, nil, rest, timeUnit)
}
