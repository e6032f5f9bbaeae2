package fieldfilter

import (
	"strings"
	"testing"
)

func TestInterruptedMatchIsUnknown(t *testing.T) {
	long := strings.Repeat("x", 900_000)
	for text, value := range map[string]string{
		`value ~ ".{700}y"`:       long,
		`value ~ ".{700}$"`:       long,
		`not value.s ~ ".{700}y"`: `{"s":"` + long + `"}`,
		`value[*] ~ ".{700}y"`:    "[" + strings.Repeat(`"`+long[:900]+`",`, 1000) + "1]",
	} {
		c, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		m := &Matcher{ShouldStop: func() bool { return true }}
		if got := c.Evaluate(m, Part{}, Part{Data: []byte(value)}); got != Unknown {
			t.Errorf("%s: got %v", text, got)
		}
	}
}

func TestInterruptibleMatchHasTheUsualResult(t *testing.T) {
	text := []byte("a\xffé b\nend")
	for _, pattern := range []string{"^a", "^b", "^a$", "end$", `\bb\b`, "a.é", `\x{fffd}`, "(?m)b$", "(?i)END", "no.*"} {
		p, err := CompilePattern(pattern)
		if err != nil {
			t.Fatal(err)
		}
		p.instructions = maxDirectWork
		m := &Matcher{ShouldStop: func() bool { return false }}
		if got := m.Match(p, text); got != p.regexp.Match(text) {
			t.Errorf("%s: got %t", pattern, got)
		}
	}
}
