package namerules

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// posixClasses are Java's ASCII classes, as the contents of a bracket class.
var posixClasses = map[string]string{
	"Lower": `a-z`, "Upper": `A-Z`, "Alpha": `a-zA-Z`, "Digit": `0-9`, "Alnum": `a-zA-Z0-9`, "XDigit": `0-9a-fA-F`,
	"ASCII": `\x00-\x7f`, "Blank": ` \t`, "Space": ` \t-\r`, "Cntrl": `\x00-\x1f\x7f`, "Graph": `\x21-\x7e`, "Print": `\x20-\x7e`,
	"Punct": `\x21-\x2f\x3a-\x40\x5b-\x60\x7b-\x7e`,
}

const (
	// sharedEscapes are the letters that mean the same after a backslash in Java and in regexp2.
	sharedEscapes = "aAbBcdDefGknrsStuwWxz"
	// anyButLineEnd is Java's dot.
	anyButLineEnd = `[^\n\r\u0085\u2028\u2029]`
)

var (
	quantifier  = regexp.MustCompile(`^(?:[*+?]|\{\d+(?:,\d*)?\})`)
	groupOpener = regexp.MustCompile(`^\((?:\?(?:[:=!>]|<[=!]|<[a-zA-Z][a-zA-Z0-9]*>|i?(?:-i)?[:)]))?`)
	// longEscape is an escape with arguments. A quantifier repeats all of it.
	longEscape = regexp.MustCompile(`^\\(?:x[0-9a-fA-F]{2}|x\{[0-9a-fA-F]+\}|u[0-9a-fA-F]{4}|0[0-7]{1,2}|c[A-Z]|k<[a-zA-Z][a-zA-Z0-9]*>)`)
	property   = regexp.MustCompile(`^\\([pP])(?:\{(\w+)\}|([A-Z]))`)
)

// translator rewrites a Java pattern in the dialect of regexp2.
type translator struct {
	rest   string
	out    []byte
	atom   int   // where the last element that a quantifier can repeat starts in out
	groups []int // where the open groups start in out
}

func translate(pattern string) (string, error) {
	if !utf8.ValidString(pattern) {
		return "", errors.New("it is not UTF-8")
	}
	t := &translator{rest: pattern}
	for t.rest != "" {
		if err := t.element(); err != nil {
			return "", err
		}
	}
	return string(t.out), nil
}

// emit consumes n bytes and writes text for them.
func (t *translator) emit(n int, text string) {
	t.rest, t.out = t.rest[n:], append(t.out, text...)
}

func (t *translator) copyRune() {
	_, n := utf8.DecodeRuneInString(t.rest)
	t.emit(n, t.rest[:n])
}

func (t *translator) element() error {
	if q := quantifier.FindString(t.rest); q != "" {
		t.emit(len(q), q)
		if strings.HasPrefix(t.rest, "+") { // a possessive quantifier is an atomic group
			repeated := string(t.out[t.atom:])
			t.out = t.out[:t.atom]
			t.emit(1, "(?>"+repeated+")")
		}
		return nil
	}
	t.atom = len(t.out)
	switch t.rest[0] {
	case '\\':
		return t.escape(false)
	case '[':
		return t.class()
	case '.':
		t.emit(1, anyButLineEnd)
	case '(':
		opener := groupOpener.FindString(t.rest)
		if opener == "(" && strings.HasPrefix(t.rest, "(?") {
			return errors.New("of the inline flags, only (?i) is supported")
		}
		if !strings.HasSuffix(opener, ")") {
			t.groups = append(t.groups, len(t.out))
		}
		t.emit(len(opener), opener)
	case ')':
		if len(t.groups) == 0 {
			return errors.New("a ) closes no group")
		}
		last := len(t.groups) - 1
		t.atom, t.groups = t.groups[last], t.groups[:last]
		t.copyRune()
	default:
		t.copyRune()
	}
	return nil
}

func (t *translator) class() error {
	t.copyRune()
	if strings.HasPrefix(t.rest, "^") {
		t.copyRune()
	}
	for first := true; t.rest != ""; first = false {
		switch {
		case t.rest[0] == ']' && first:
			t.emit(1, `\]`)
		case t.rest[0] == ']':
			t.copyRune()
			return nil
		case t.rest[0] == '[', strings.HasPrefix(t.rest, "&&"):
			return errors.New("nested character classes and && are not supported; list the characters in one class")
		case t.rest[0] == '\\':
			if err := t.escape(true); err != nil {
				return err
			}
		default:
			t.copyRune()
		}
	}
	return errors.New("a [ is not closed")
}

func (t *translator) escape(inClass bool) error {
	if len(t.rest) == 1 {
		return errors.New("it ends with a backslash")
	}
	if m := property.FindStringSubmatch(t.rest); m != nil {
		return t.property(len(m[0]), m[2]+m[3], m[1] == "P", inClass)
	}
	if escape := longEscape.FindString(t.rest); escape != "" {
		t.emit(len(escape), escape)
		return nil
	}
	c, n := utf8.DecodeRuneInString(t.rest[1:])
	switch {
	case c == 'Q':
		quoted, rest, _ := strings.Cut(t.rest[2:], `\E`)
		for _, c := range quoted {
			t.literal(c, inClass)
		}
		t.rest = rest
	case strings.ContainsRune(sharedEscapes, c), '0' <= c && c <= '9':
		t.emit(2, t.rest[:2])
	case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z':
		return fmt.Errorf(`\%c is not supported`, c)
	default:
		t.rest = t.rest[1+n:]
		t.literal(c, inClass)
	}
	return nil
}

func (t *translator) literal(c rune, inClass bool) {
	if !inClass {
		t.atom = len(t.out)
	}
	if c < utf8.RuneSelf {
		t.out = fmt.Appendf(t.out, `\x%02x`, c)
	} else {
		t.out = utf8.AppendRune(t.out, c)
	}
}

// property translates \p{name}, which is n bytes long.
func (t *translator) property(n int, name string, negated, inClass bool) error {
	set, posix := posixClasses[name]
	switch {
	case !posix && len(name) <= 2 && negated: // a Unicode category
		t.emit(n, `\P{`+name+`}`)
	case !posix && len(name) <= 2:
		t.emit(n, `\p{`+name+`}`)
	case !posix, negated && inClass:
		return fmt.Errorf("%s is not supported here", t.rest[:n])
	case inClass:
		t.emit(n, set)
	case negated:
		t.emit(n, "[^"+set+"]")
	default:
		t.emit(n, "["+set+"]")
	}
	return nil
}
