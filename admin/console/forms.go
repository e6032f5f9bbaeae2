package console

import (
	"strings"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/internal/base/grammar"
)

func hidden(name, value string) g.Node {
	return el("input", attrs("type", "hidden", "name", name, "value", value))
}

// input is a field of an action's form, with a hint below it.
func (q query) input(label, name, hint string, more ...any) g.Node {
	return el("label", el("span", label), el("input", attrs("name", name, "value", q.Get(name), "autocomplete", "off"), group(more...)), el("small", hint))
}

func (q query) textarea(label, name, rows, hint string) g.Node {
	// Browsers drop a line break at the start of the element.
	return el("label", el("span", label), el("textarea", attrs("name", name, "rows", rows, "spellcheck", "false"), "\n", q.typed(name)), el("small", hint))
}

// typed returns the text of a textarea, whose line breaks browsers send as CRLF.
func (q query) typed(name string) string { return strings.ReplaceAll(q.Get(name), "\r\n", "\n") }

func (q query) trimmed(name string) string { return strings.TrimSpace(q.Get(name)) }

// count returns a number from 1 to limit, or 0 for an empty field.
func (q query) count(label, name string, limit int64) (int64, error) {
	if q.trimmed(name) == "" {
		return 0, nil
	}
	n, err := grammar.Integer(q.trimmed(name))
	if err != nil || n < 1 || n > limit {
		return 0, badRequestf("%s must be a number from 1 to %s, got %q.", label, number(limit), clip(q.Get(name)))
	}
	return n, nil
}

// assignment is a line of the form NAME=VALUE.
type assignment struct{ name, value string }

// maxAssignments limits the configs of a topic and the headers of a record.
const maxAssignments = 100

func (q query) assignments(name string) (all []assignment, _ error) {
	for line := range strings.SplitSeq(q.typed(name), "\n") {
		if strings.TrimSpace(line) == "" {
			continue
		}
		left, right, ok := strings.Cut(line, "=")
		if !ok || strings.TrimSpace(left) == "" {
			return nil, badRequestf("Each line of the %s must be NAME=VALUE, got %q.", name, clip(line))
		}
		if all = append(all, assignment{strings.TrimSpace(left), strings.TrimSpace(right)}); len(all) > maxAssignments {
			return nil, badRequestf("The form takes at most %d %s.", maxAssignments, name)
		}
	}
	return all, nil
}

func assignmentChips(all []assignment) g.Node {
	return choose(len(all) == 0, muted("None"), el("div.chips", g.Map(all, func(a assignment) g.Node { return el("code", breakable(a.name+"="+a.value)) })))
}

// facts lists what a change consists of.
func facts(entries ...any) g.Node { return el("section.card.narrow", el("dl.facts", entries...)) }

func fact(label string, body ...any) g.Node { return group(el("dt", label), el("dd", body...)) }
