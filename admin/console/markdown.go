package console

import (
	"regexp"
	"strings"
	"sync"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/internal/manual"
)

// markdown renders the part of Markdown that the manual uses. Everything else stays text.
type markdown struct {
	// href returns the URL for the target of a link, or "" to show only its text.
	href func(target string) string
}

const fence = "```"

// The expressions are compiled on first use, because every node links this package.
var (
	listMarker = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(-|\d+\.) `) })
	inlineMark = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile("`([^`]+)`" + `|\*\*(.+?)\*\*|\*(\pL[^*]*)\*|!?\[([^\[\]]+)\]\(([^)]+)\)|\\([[:punct:]])`)
	})
)

// span returns the number of lines up to the first after the start that does not continue the block.
func span(lines []string, continues func(line string) bool) int {
	n := 1
	for n < len(lines) && continues(lines[n]) {
		n++
	}
	return n
}

func (m markdown) blocks(lines []string) (nodes g.Group) {
	for len(lines) > 0 {
		node, used := m.block(lines)
		nodes, lines = append(nodes, node), lines[min(used, len(lines)):]
	}
	return nodes
}

// block renders the first block, and says how many lines it has.
func (m markdown) block(lines []string) (g.Node, int) {
	first := lines[0]
	level, heading := manual.HeadingOf(first)
	switch {
	case strings.TrimSpace(first) == "" || strings.HasPrefix(first, "<!--"):
		return group(), 1
	case level > 0:
		return el("h"+string(rune('0'+level)), attrs("id", manual.AnchorOf(heading)), m.inline(heading)), 1
	case strings.HasPrefix(first, fence):
		n := span(lines, func(line string) bool { return line != fence })
		return el("pre", strings.Join(lines[1:n], "\n")), n + 1
	case strings.HasPrefix(first, "    "):
		n := span(lines, func(line string) bool { return line == "" || strings.HasPrefix(line, "    ") })
		return el("pre", strings.TrimRight(strings.Join(lines[:n], "\n"), "\n")), n
	case strings.HasPrefix(first, "|"):
		n := span(lines, func(line string) bool { return strings.HasPrefix(line, "|") })
		return m.table(lines[:n]), n
	case listMarker().MatchString(first):
		return m.list(lines)
	}
	n := span(lines, func(line string) bool {
		return line != "" && !strings.HasPrefix(line, fence) && !strings.HasPrefix(line, "<!--") && !strings.HasPrefix(line, "- ")
	})
	return el("p", m.inline(strings.Join(lines[:n], " "))), n
}

func (m markdown) list(lines []string) (_ g.Node, used int) {
	var items g.Group
	for used < len(lines) {
		marker := listMarker().FindString(lines[used])
		if marker == "" {
			break
		}
		indent := strings.Repeat(" ", len(marker))
		n := span(lines[used:], func(line string) bool { return line == "" || strings.HasPrefix(line, " ") })
		item := []string{lines[used][len(marker):]}
		for _, line := range lines[used+1 : used+n] {
			item = append(item, strings.TrimPrefix(line, indent))
		}
		items, used = append(items, el("li", m.blocks(item))), used+n
	}
	if start, _, numbered := strings.Cut(listMarker().FindString(lines[0]), "."); numbered {
		return el("ol", attrs("start", start), items), used
	}
	return el("ul", items), used
}

// table takes the headings, the line below them, and the rows.
func (m markdown) table(lines []string) g.Node {
	row := func(tag, line string) g.Node {
		line = strings.ReplaceAll(strings.TrimSpace(line), `\|`, "\x00")
		cells := strings.Split(strings.TrimSuffix(line[1:], "|"), "|")
		return el("tr", g.Map(cells, func(cell string) g.Node {
			return el(tag, m.inline(strings.ReplaceAll(strings.TrimSpace(cell), "\x00", "|")))
		}))
	}
	return el("div.sideways", el("table", row("th", lines[0]), g.Map(lines[min(2, len(lines)):], func(line string) g.Node { return row("td", line) })))
}

func (m markdown) inline(text string) (nodes g.Group) {
	done := 0
	for _, at := range inlineMark().FindAllStringSubmatchIndex(text, -1) {
		has := func(i int) bool { return at[2*i] >= 0 }
		part := func(i int) string { return text[at[2*i]:at[2*i+1]] }
		var node g.Node
		switch {
		case has(1):
			node = el("code", breakable(part(1)))
		case has(2):
			node = el("strong", m.inline(part(2)))
		case has(3):
			node = el("em", m.inline(part(3)))
		case has(6):
			node = g.Text(part(6))
		case m.href(part(5)) != "":
			node = link(m.href(part(5)), m.inline(part(4)))
		default:
			node = m.inline(part(4))
		}
		nodes, done = append(nodes, g.Text(text[done:at[0]]), node), at[1]
	}
	return append(nodes, g.Text(text[done:]))
}
