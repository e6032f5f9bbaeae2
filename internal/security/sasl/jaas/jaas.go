package jaas

import (
	"slices"
	"strings"
)

// Module is one login module. Its control flag is checked but not kept.
type Module struct {
	Class   string
	Options map[string]string
}

// Bool reports whether an option is true, in any case.
func (m Module) Bool(option string) bool { return strings.EqualFold(m.Options[option], "true") }

// Parse reads the modules of a sasl.jaas.config value.
func Parse(input string) ([]Module, error) {
	p := parser{scanner: scanner{input: input}}
	return p.modules(end)
}

// ParseFile reads a JAAS file and returns its sections by name. It replaces ${NAME} in option
// values with the system property of that name.
func ParseFile(input string, properties map[string]string) (map[string][]Module, error) {
	p := parser{scanner: scanner{input: input}, expands: true, properties: properties}
	sections := map[string][]Module{}
	for {
		name, err := p.nameOr(end, "a section name such as KafkaServer")
		if err != nil {
			return nil, err
		}
		if name.kind == end {
			return sections, nil
		}
		if _, ok := sections[name.text]; ok {
			return nil, p.errorAt(name.offset, "an earlier section has the same name")
		}
		if _, err := p.expect('{', "'{' after the section name"); err != nil {
			return nil, err
		}
		if sections[name.text], err = p.modules('}'); err != nil {
			return nil, err
		}
		if _, err := p.expect(';', "';' after the section"); err != nil {
			return nil, err
		}
	}
}

type parser struct {
	scanner
	expands    bool
	properties map[string]string
}

func (p *parser) expect(kind rune, what string) (token, error) {
	t, err := p.next()
	if err == nil && t.kind != kind {
		err = p.errorAt(t.offset, "expected "+what)
	}
	return t, err
}

// nameOr reads the name that starts the next item of a list, or the list's terminator.
func (p *parser) nameOr(terminator rune, what string) (token, error) {
	t, err := p.next()
	if err == nil && t.kind != text && t.kind != terminator {
		err = p.errorAt(t.offset, "expected "+what)
	}
	return t, err
}

func (p *parser) modules(terminator rune) ([]Module, error) {
	const flags = "required, requisite, sufficient or optional after the login module"
	var modules []Module
	for {
		class, err := p.nameOr(terminator, "the class of a login module, or the end of the list")
		if err != nil {
			return nil, err
		}
		if class.kind == terminator {
			return modules, nil
		}
		flag, err := p.expect(text, flags)
		if err != nil {
			return nil, err
		}
		if !slices.Contains([]string{"required", "requisite", "sufficient", "optional"}, strings.ToLower(flag.text)) {
			return nil, p.errorAt(flag.offset, "expected "+flags)
		}
		options, err := p.options()
		if err != nil {
			return nil, err
		}
		modules = append(modules, Module{class.text, options})
	}
}

func (p *parser) options() (map[string]string, error) {
	options := map[string]string{}
	for {
		key, err := p.nameOr(';', "an option or ';'; put values in double quotes")
		if err != nil {
			return nil, err
		}
		if key.kind == ';' {
			return options, nil
		}
		if _, err := p.expect('=', "'=' after the option's name"); err != nil {
			return nil, err
		}
		value, err := p.expect(text, "the option's value; put it in double quotes")
		if err != nil {
			return nil, err
		}
		if options[key.text], err = p.expand(value); err != nil {
			return nil, err
		}
	}
}

// expand substitutes system properties. Java leaves ${{...}} and an unclosed ${ as they are.
func (p *parser) expand(value token) (string, error) {
	if !p.expands {
		return value.text, nil
	}
	var out strings.Builder
	for rest := value.text; ; {
		before, after, _ := strings.Cut(rest, "${")
		name, after, closed := strings.Cut(after, "}")
		if !closed {
			return out.String() + rest, nil
		}
		property, ok := p.properties[name]
		switch {
		case name == "/":
			property = "/"
		case strings.HasPrefix(name, "{"):
			property = "${" + name + "}"
		case !ok:
			return "", p.errorAt(value.offset, "the value uses a system property that is not set; add -DNAME=VALUE to KAFKA_OPTS")
		}
		out.WriteString(before + property)
		rest = after
	}
}
