package namerules

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dlclark/regexp2/v2"
)

// matchTimeout bounds the backtracking of one match.
const matchTimeout = time.Second

// Pattern is a regular expression in Java's syntax.
type Pattern struct {
	text  string
	part  *regexp2.Regexp
	whole *regexp2.Regexp
}

// Compile parses a pattern.
func Compile(text string) (*Pattern, error) {
	p := &Pattern{text: text}
	expr, err := translate(text)
	if err == nil {
		p.part, err = compile(expr)
	}
	if err == nil {
		p.whole, err = compile(`\A(?:` + expr + `)\z`)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid pattern %q: %w", text, err)
	}
	return p, nil
}

func compile(expr string) (*regexp2.Regexp, error) {
	// The RE2 option restricts \d, \s and \w to ASCII, as in Java.
	re, err := regexp2.Compile(expr, regexp2.RE2, regexp2.OptionMaintainCaptureOrder())
	if err != nil {
		return nil, err
	}
	re.MatchTimeout = matchTimeout
	return re, nil
}

// String returns the text that was compiled.
func (p *Pattern) String() string { return p.text }

// Matches reports whether the pattern matches all of s. It fails if the match
// takes too long.
func (p *Pattern) Matches(s string) (bool, error) {
	ok, err := p.whole.MatchString(s)
	if err != nil {
		return false, p.tooSlow()
	}
	return ok, nil
}

func (p *Pattern) tooSlow() error {
	return fmt.Errorf("the pattern %q backtracks too much; simplify it", p.text)
}

// Replacement substitutes a template for the matches of a pattern.
type Replacement struct {
	pattern *Pattern
	parts   []part
}

// part is literal text, or a reference if group is not negative.
type part struct {
	text  string
	group int
}

// Replacement parses a template in the syntax of Java's Matcher.replaceAll: $1
// and ${name} refer to groups, and a backslash quotes the next character.
func (p *Pattern) Replacement(template string) (*Replacement, error) {
	return p.replacement(template, false)
}

// replacement keeps a reference to a missing group as text if lenient is set.
func (p *Pattern) replacement(template string, lenient bool) (*Replacement, error) {
	r := &Replacement{pattern: p}
	for rest := template; rest != ""; {
		next, n, err := p.nextPart(rest, lenient)
		if err != nil {
			return nil, fmt.Errorf("invalid replacement %q: %w", template, err)
		}
		r.parts, rest = append(r.parts, next), rest[n:]
	}
	return r, nil
}

// nextPart returns the first part of a template and its length.
func (p *Pattern) nextPart(s string, lenient bool) (part, int, error) {
	switch {
	case s == `\`:
		return part{}, 0, errors.New("it ends with a backslash")
	case s[0] == '\\':
		return part{s[1:2], -1}, 2, nil
	case s[0] != '$':
		return part{s[:1], -1}, 1, nil
	case strings.HasPrefix(s, "${"):
		name, _, closed := strings.Cut(s[2:], "}")
		group := p.part.GroupNumberFromName(name)
		if !closed || name == "" || group < 0 {
			return part{}, 0, fmt.Errorf("the pattern has no group named %q", name)
		}
		return part{group: group}, len(name) + 3, nil
	case len(s) == 1 || !isDigit(s[1]):
		return part{}, 0, errors.New(`a $ must be followed by a group; write \$ for a dollar sign`)
	}
	// A reference takes as many digits as still name a group.
	groups := len(p.part.GetGroupNumbers()) - 1
	group, n := int(s[1]-'0'), 2
	for ; n < len(s) && isDigit(s[n]) && group*10+int(s[n]-'0') <= groups; n++ {
		group = group*10 + int(s[n]-'0')
	}
	switch {
	case group <= groups:
		return part{group: group}, n, nil
	case lenient && groups > 0:
		return part{s[:n], -1}, n, nil
	}
	return part{}, 0, fmt.Errorf("the pattern has no group %d", group)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// All replaces every match in s.
func (r *Replacement) All(s string) (string, error) { return r.replace(s, true) }

// First replaces the first match in s.
func (r *Replacement) First(s string) (string, error) { return r.replace(s, false) }

func (r *Replacement) replace(s string, all bool) (string, error) {
	var out strings.Builder
	re, done := r.pattern.part, 0
	m, err := re.FindStringMatch(s)
	for ; m != nil; m, err = re.FindNextMatch(m) {
		start, length := m.ByteRange()
		out.WriteString(s[done:start])
		done = start + length
		for _, p := range r.parts {
			if p.group < 0 {
				out.WriteString(p.text)
			} else {
				out.WriteString(m.GroupByNumber(p.group).String())
			}
		}
		if !all {
			break
		}
	}
	if err != nil {
		return "", r.pattern.tooSlow()
	}
	return out.String() + s[done:], nil
}
