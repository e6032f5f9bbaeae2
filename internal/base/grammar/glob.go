package grammar

import (
	"regexp"
	"strings"
)

// IsGlob reports whether a text has a wildcard.
func IsGlob(text string) bool { return strings.ContainsAny(text, "*?") }

// Glob returns a test for the names that match one of the patterns. In a pattern, * stands for any
// text and ? for one character. It may begin with the kind, as in topics/shop.*.
func Glob(kind string, patterns ...string) func(name string) bool {
	wildcards := strings.NewReplacer(`\*`, ".*", `\?`, ".")
	var alternatives []string
	for _, pattern := range patterns {
		for _, text := range []string{pattern, Name(pattern, kind)} {
			alternatives = append(alternatives, wildcards.Replace(regexp.QuoteMeta(strings.ToValidUTF8(text, "?"))))
		}
	}
	return regexp.MustCompile(`(?s)^(` + strings.Join(alternatives, "|") + `)$`).MatchString
}
