package fieldfilter

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
)

var (
	// formattedMember has a space after its colon, which compact JSON lacks.
	formattedMember = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\s*"([^"]+)"\s*:\s+(.+?),?\s*$`) })
	// partFilter matches the text filters that compare a whole key, value or header. It leaves out key==TEXT,
	// which as a filter searches for a key that begins with an equals sign.
	partFilter = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(?:(?:key|value)(?:~|=[^=]|=$)|header:)`) })
)

// Suggest returns the condition that a text filter looks like, or "".
func Suggest(filter string) string {
	if partFilter().MatchString(filter) || CorrectFilter(filter) != "" {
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

// SuggestFilter returns the text filter that does what an invalid condition was meant to do, or "".
// Only a filter can compare a header, or search a whole record for a word.
func SuggestFilter(condition string) string {
	_, err := Parse(condition)
	if mistake, ok := errors.AsType[filterError](err); ok {
		return mistake.filter
	}
	return ""
}

// CorrectFilter returns the filter for a text that compares a header in the syntax of a condition, or "".
func CorrectFilter(filter string) string {
	if partFilter().MatchString(filter) || !strings.ContainsAny(filter, "=~") {
		return ""
	}
	return SuggestFilter(filter)
}

// filterError is the error of a comparison that only a text filter can make.
type filterError struct {
	error
	filter string
}

// unknownField fails at a path that begins with neither key nor value, and works out what was meant.
func (p *parser) unknownField() {
	if p.err != nil {
		return
	}
	text := p.rest
	p.expected("a field such as value.total or key.id")
	ahead := parser{rest: strings.TrimLeft(text, "$.")}
	switch name := ahead.takeWhile(inName); {
	case strings.EqualFold(name, "header"), strings.EqualFold(name, "headers"):
		p.err = filterError{p.err, ahead.headerFilter()}
	case len(p.comparisons) == 0 && name != "" && !strings.ContainsAny(text, "=<>~"):
		p.err = filterError{p.err, strings.TrimSpace(text)}
	case name != "":
		p.err = fmt.Errorf("%w; for a field of the value, write value.%.100s", p.err, name)
	}
}

// headerFilter reads the rest of a comparison of a header. It returns the general form if no filter is equivalent.
func (p *parser) headerFilter() string {
	const generalForm = "header:NAME=TEXT"
	var names []string // a header's name may contain dots
	if p.take(":") {
		names = append(names, p.takeWhile(inName))
	}
	for _, s := range p.path() {
		names = append(names, s.name)
	}
	filter := "header:" + strings.Join(names, ".")
	p.skipSpace()
	if p.err != nil || filter == "header:" {
		return generalForm
	}
	if p.rest == "" {
		return filter
	}
	switch op, l := p.operator(), p.literal(); {
	case p.err != nil:
	case op == notEqual && l.isNull():
		return filter
	case op == equal && !l.isNull():
		return filter + "=" + string(l.text)
	case op == matches:
		return filter + "~" + string(l.text)
	}
	return generalForm
}
