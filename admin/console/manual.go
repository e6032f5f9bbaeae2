package console

import (
	"cmp"
	"context"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/docs"
)

// manualPage is a page of the manual.
type manualPage struct {
	name  string // its path below docs
	lines []string
}

func readManual(name string) (_ manualPage, found bool) {
	text, err := docs.Pages().ReadFile(name)
	return manualPage{name, strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")}, err == nil
}

// The index lists the pages. Its last section has those that brokers of earlier releases name.
const (
	manualIndex = "README.md"
	movedPages  = "pages-that-have-moved"
)

// manualURL takes a page and an optional anchor, as in operate/nodes.md#add-a-voter. It returns "" if
// the page is unknown, which happens if a broker of a later release names it.
func manualURL(target string) string {
	name, anchor, hasAnchor := strings.Cut(target, "#")
	if info, err := fs.Stat(docs.Pages(), name); err == nil && !info.IsDir() {
		return to("/manual", "page", name) + choose(hasAnchor, "#"+anchor, "")
	}
	index, _ := readManual(manualIndex)
	_, moved := index.section(movedPages)
	if slices.ContainsFunc(moved, func(row string) bool { return strings.HasPrefix(row, "| "+name+" |") }) {
		return manualURL(manualIndex + "#" + movedPages)
	}
	return ""
}

func (p manualPage) render(lines []string) g.Node {
	return el("div.prose", markdown{href: func(target string) string {
		switch {
		case strings.HasPrefix(target, "https://"):
			return target
		case strings.HasPrefix(target, "#"):
			return manualURL(p.name + target)
		}
		return manualURL(path.Join(path.Dir(p.name), target))
	}}.blocks(lines))
}

// section returns the heading with an anchor and the lines below it. For "" it returns the page's title.
func (p manualPage) section(anchor string) (heading string, lines []string) {
	var level, start int
	inCode := false
	for i, line := range p.lines {
		inCode = inCode != strings.HasPrefix(line, fence)
		switch l, text := headingOf(line); {
		case inCode || l == 0:
		case heading == "" && (anchor == "" || anchorOf(text) == anchor):
			heading, level, start = text, l, i+1
		case heading != "" && l <= level:
			return heading, p.lines[start:i]
		}
	}
	return heading, choose(heading == "", nil, p.lines[start:])
}

func showManual(_ context.Context, q query) (g.Node, error) {
	p, found := readManual(cmp.Or(q.Get("page"), manualIndex))
	if !found {
		return nil, notFoundf("The manual has no page %q.", clip(q.Get("page")))
	}
	return still{group(el("p.muted", link("/manual", "Manual"), " / ", p.name), card(p.render(p.lines)))}, nil
}

var manualPath = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\bdocs/([\w/-]+\.md(#[\w-]+)?)`) })

// advice is a message in which the paths of the manual are links.
func advice(message string) (nodes g.Group) {
	done := 0
	for _, at := range manualPath().FindAllStringSubmatchIndex(message, -1) {
		if href := manualURL(message[at[2]:at[3]]); href != "" {
			nodes, done = append(nodes, breakable(message[done:at[0]]), link(href, message[at[0]:at[1]])), at[1]
		}
	}
	return append(nodes, breakable(message[done:]))
}

// manualSections has the steps for the problems, each section once.
func manualSections(h *admin.Health) g.Node {
	var targets []string
	var sections g.Group
	for _, problem := range h.Details {
		target := strings.TrimPrefix(problem.Help, "docs/")
		if target == "" || slices.Contains(targets, target) {
			continue
		}
		targets = append(targets, target)
		name, anchor, _ := strings.Cut(target, "#")
		p, _ := readManual(name)
		// A whole page says nothing about one problem, so it is offered only if no section applies.
		if heading, lines := p.section(anchor); anchor != "" && heading != "" {
			sections = append(sections, el("details.help", el("summary", "What to do: ", el("strong", heading)),
				el("p", "The nodes and topics in these steps are examples.", g.If(h.ClusterID != "", group(" $CLUSTER is ", mono(h.ClusterID), "."))),
				p.render(lines), el("p", link(manualURL(target), "Read this in the manual"))))
		}
	}
	if len(sections) == 0 && len(targets) > 0 {
		return el("p.muted", advice("For what to do, see docs/"+targets[0]))
	}
	return g.If(len(sections) > 0, card(sections))
}
