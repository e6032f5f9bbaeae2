package namerules

import (
	"fmt"
	"regexp"
	"strings"
)

// subjectRuleSyntax matches the first rule of a list. A rule may contain commas.
var subjectRuleSyntax = regexp.MustCompile(`^(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|$)`)

// SubjectRules maps the subjects of certificates to user names.
type SubjectRules struct {
	rules []subjectRule
}

type subjectRule struct {
	replacement *Replacement // nil for DEFAULT
	letterCase  string       // "L", "U" or ""
}

// ParseSubjectRules parses a value of ssl.principal.mapping.rules.
func ParseSubjectRules(text string) (*SubjectRules, error) {
	s := &SubjectRules{}
	for {
		if text = strings.TrimLeft(text, ", \t\r\n"); text == "" {
			return s, nil
		}
		m := subjectRuleSyntax.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("invalid rule at %q: expected DEFAULT or RULE:pattern/replacement/, optionally followed by L or U", text)
		}
		text = text[len(m[0]):]
		rule := subjectRule{letterCase: m[3]}
		if strings.HasPrefix(m[0], "RULE:") {
			pattern, err := Compile(m[1])
			if err != nil {
				return nil, err
			}
			if rule.replacement, err = pattern.replacement(m[2], true); err != nil {
				return nil, err
			}
		}
		s.rules = append(s.rules, rule)
	}
}

// Map returns the name that the first matching rule gives to a subject in the
// format of RFC 2253. It fails if no rule matches.
func (s *SubjectRules) Map(subject string) (string, error) {
	for _, rule := range s.rules {
		if rule.replacement == nil {
			return subject, nil
		}
		switch ok, err := rule.replacement.pattern.Matches(subject); {
		case err != nil:
			return "", err
		case !ok:
			continue
		}
		name, err := rule.replacement.All(subject)
		switch rule.letterCase {
		case "L":
			name = strings.ToLower(name)
		case "U":
			name = strings.ToUpper(name)
		}
		return name, err
	}
	return "", fmt.Errorf("no rule matches the subject %q", subject)
}
