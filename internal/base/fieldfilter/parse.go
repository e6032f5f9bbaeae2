package fieldfilter

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
)

const (
	// maxBytes limits the text of a condition, and thereby its nesting.
	maxBytes = 1024
	// maxSteps limits the names and indexes of all paths. Each costs up to one pass over a record.
	maxSteps = 64
	// maxInstructions limits all compiled regular expressions. Each instruction may run for every byte
	// of a field, and the seven bytes of .{1000} compile to a thousand.
	maxInstructions = 1024
)

// Parse reads a condition. A time such as 2h counts back from this call.
func Parse(text string) (Condition, error) {
	if len(text) > maxBytes {
		return Condition{}, fmt.Errorf("it is longer than %d bytes", maxBytes)
	}
	p := parser{rest: text, now: time.Now()}
	root := p.disjunction()
	p.skipSpace()
	if p.rest != "" {
		p.expected(`"and", "or" or the end`)
	}
	if p.steps > maxSteps {
		p.fail(fmt.Errorf("its paths have more than %d names and indexes", maxSteps))
	}
	return Condition{root, p.comparisons}, p.err
}

// parser keeps its first error, and then behaves as at the end of the text.
type parser struct {
	rest         string
	now          time.Time
	steps        int
	instructions int
	comparisons  []*comparison
	err          error
}

func (p *parser) fail(err error) {
	if p.err == nil {
		p.rest, p.err = "", err
	}
}

func (p *parser) expected(what string) {
	place := "the end"
	if p.rest != "" {
		place = fmt.Sprintf("%.30q", p.rest)
	}
	p.fail(fmt.Errorf("expected %s at %s", what, place))
}

func (p *parser) skipSpace() { p.rest = strings.TrimLeftFunc(p.rest, unicode.IsSpace) }

// take skips a symbol if it comes next.
func (p *parser) take(symbol string) (found bool) {
	p.skipSpace()
	p.rest, found = strings.CutPrefix(p.rest, symbol)
	return found
}

// takeWhile returns the next characters that pass the test.
func (p *parser) takeWhile(test func(rune) bool) string {
	p.skipSpace()
	before := p.rest
	p.rest = strings.TrimLeftFunc(p.rest, test)
	return before[:len(before)-len(p.rest)]
}

// takeKeyword skips a whole word, in any case, if it comes next.
func (p *parser) takeKeyword(keyword string) bool {
	p.skipSpace()
	before := p.rest
	if strings.EqualFold(p.takeWhile(inName), keyword) {
		return true
	}
	p.rest = before
	return false
}

func inName(c rune) bool {
	return unicode.IsLetter(c) || unicode.IsDigit(c) || strings.ContainsRune("_-@$", c)
}

func inWord(c rune) bool { return inName(c) || strings.ContainsRune(".:+/", c) }

func (p *parser) disjunction() predicate {
	left := p.conjunction()
	if p.take("||") || p.takeKeyword("or") {
		return or(left, p.disjunction())
	}
	return left
}

func (p *parser) conjunction() predicate {
	left := p.term()
	if p.take("&&") || p.takeKeyword("and") {
		return and(left, p.conjunction())
	}
	return left
}

func (p *parser) term() predicate {
	switch {
	case p.take("!"), p.takeKeyword("not"):
		return not(p.term())
	case p.take("("):
		inner := p.disjunction()
		if !p.take(")") {
			p.expected(`")"`)
		}
		return inner
	}
	before := p.rest
	c := &comparison{onKey: p.takeKeyword("key")}
	if !c.onKey && !p.takeKeyword("value") {
		p.unknownField()
	}
	c.path = p.path()
	c.fieldName = lastName(c.path)
	p.steps += 1 + len(c.path)
	c.operator = p.operator()
	c.literal = p.literal()
	switch {
	case c.operator == matches:
		var err error
		if c.pattern, err = p.compile(string(c.literal.text)); err != nil {
			p.fail(err)
		}
	case c.literal.kind == keywordKind && c.operator != equal && c.operator != notEqual:
		p.fail(fmt.Errorf("%s has no order; compare it with == or !=", c.literal.text))
	}
	c.text = strings.TrimSpace(strings.TrimSuffix(before, p.rest))
	p.comparisons = append(p.comparisons, c)
	return c.evaluate
}

// compile compiles a regular expression, and counts it against maxInstructions.
func (p *parser) compile(text string) (*Pattern, error) {
	pattern, err := CompilePattern(text)
	if err != nil {
		return nil, err
	}
	p.instructions += pattern.instructions
	if p.instructions > maxInstructions {
		return nil, fmt.Errorf("its regular expressions compile to more than %d instructions; "+
			"shorten them, or replace large counts in braces with + or *", maxInstructions)
	}
	return pattern, nil
}

func (p *parser) path() (steps []step) {
	for {
		switch {
		case p.take("."):
			name := p.takeWhile(inName)
			if name == "" {
				p.expected("the name of a field")
			}
			steps = append(steps, step{kind: memberStep, name: name})
		case p.take("["):
			steps = append(steps, p.subscript())
			if !p.take("]") {
				p.expected(`"]"`)
			}
		default:
			return steps
		}
	}
}

func (p *parser) subscript() step {
	if p.take("*") {
		return step{kind: anyElementStep}
	}
	if name, ok := p.quoted(); ok {
		return step{kind: memberStep, name: name}
	}
	index, err := strconv.Atoi(p.takeWhile(unicode.IsDigit))
	if err != nil {
		p.expected("an index, * or a name in quotes")
	}
	return step{kind: elementStep, index: index}
}

func (p *parser) operator() operator {
	for _, o := range []operator{equal, notEqual, atMost, atLeast, less, greater, matches} {
		if p.take(string(o)) {
			return o
		}
	}
	if !p.take("=") {
		p.expected("one of == != < <= > >= ~")
	}
	return equal
}

func (p *parser) literal() literal {
	if text, ok := p.quoted(); ok {
		return newLiteral(text, true, p.now)
	}
	word := p.takeWhile(inWord)
	if word == "" {
		p.expected("a number, a text in quotes, true, false or null")
	}
	if root, _, _ := strings.Cut(word, "."); root == "key" || root == "value" {
		p.fail(fmt.Errorf("two fields cannot be compared; if %s is a text, put it in quotes", word))
	}
	return newLiteral(word, false, p.now)
}

// quoted reads a string if one comes next. Double quotes take JSON's escapes, and single quotes take none.
func (p *parser) quoted() (text string, found bool) {
	if p.take("'") {
		text, p.rest, found = strings.Cut(p.rest, "'")
		if !found {
			p.expected("a closing quote")
		}
		return text, true
	}
	if !strings.HasPrefix(p.rest, `"`) {
		return "", false
	}
	decoder := json.NewDecoder(strings.NewReader(p.rest))
	if decoder.Decode(&text) != nil {
		p.expected(`a string with a closing quote, and with \\ for a backslash,`)
		return "", true
	}
	p.rest = p.rest[decoder.InputOffset():]
	return text, true
}
