package fieldfilter

import (
	"regexp"
	"strings"
	"sync"
)

var (
	// formattedMember has a space after its colon, which compact JSON lacks.
	formattedMember = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\s*"([^"]+)"\s*:\s+(.+?),?\s*$`) })
	// partFilter matches the text filters that compare a whole key, value or header.
	partFilter = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(?:(?:key|value)[=~]|header:)`) })
)

// Suggest returns the condition that a text filter looks like, or "".
func Suggest(filter string) string {
	if partFilter().MatchString(filter) {
		return ""
	}
	filter = strings.TrimSpace(formattedMember().ReplaceAllString(filter, "value.$1 == $2"))
	for _, condition := range []string{filter, "value." + strings.TrimLeft(filter, "$.")} {
		if _, err := Parse(condition); err == nil {
			return condition
		}
	}
	return ""
}
