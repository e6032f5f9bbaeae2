package grammar

import (
	"fmt"
	"iter"
	"regexp"
	"strings"
	"sync"
)

// WholeName compiles a regular expression that must match a whole name.
func WholeName(pattern string) (*regexp.Regexp, error) {
	// The pattern is checked alone, because one such as "a)(b" would fit into the group.
	if _, err := regexp.Compile(pattern); err != nil {
		return nil, err
	}
	if whole, err := regexp.Compile("^(?s:" + pattern + ")$"); err == nil {
		return whole, nil
	}
	// The pattern is valid by itself, so it ends within \Q, which would quote the parenthesis.
	return regexp.Compile("^(?s:" + pattern + `\E)$`)
}

// patternToken matches the parts of a regular expression that matter for wildcards. Its groups are a
// character of a name, the * or ? that repeats it, and a list in braces. The other alternatives
// skip quoted text, classes and escapes.
var patternToken = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(\\[.-]|[\pL\pN_-])([*?]+)|\{([\w.-]*(?:,[\w.-]*)+)\}|\\Q.*?(?:\\E|$)|\[\^?\]?(?:\[:\w+:\]|\\.|[^\]])*\]|\\x\w\w|\\[pP]?.`)
})

// AsGlob returns the regular expression that a pattern would be if its author has meant * and ? after
// a character of a name as wildcards, and {a,b} as alternatives. It returns any other pattern unchanged.
func AsGlob(pattern string) string {
	return patternToken().ReplaceAllStringFunc(pattern, func(token string) string {
		parts := patternToken().FindStringSubmatch(token)
		if strings.Trim(parts[3], "0123456789,") != "" { // numbers are a repetition
			return "(" + strings.ReplaceAll(parts[3], ",", "|") + ")"
		}
		if parts[2] == "" {
			return token
		}
		return parts[1] + strings.NewReplacer("*", ".*", "?", ".").Replace(parts[2])
	})
}

// GlobWarning returns "" unless a regular expression looks like a mistaken glob.
func GlobWarning(pattern string) string {
	meant := AsGlob(pattern)
	if meant == pattern {
		return ""
	}
	return fmt.Sprintf("'%.200s' is a regular expression, in which *, ? and {} apply to the character before them; if you mean a glob, write '%.200s'", pattern, meant)
}

// MissedByRegexp returns the names that a pattern matches as a glob, but not as a regular expression.
func MissedByRegexp(pattern string, names iter.Seq[string]) (missed []string) {
	meant := AsGlob(pattern)
	if meant == pattern {
		return nil
	}
	asWritten, errWritten := WholeName(pattern)
	asMeant, errMeant := WholeName(meant)
	if errWritten != nil || errMeant != nil {
		return nil
	}
	for name := range names {
		if asMeant.MatchString(name) && !asWritten.MatchString(name) {
			missed = append(missed, name)
		}
	}
	return missed
}
