package console

import (
	"context"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	_ "github.com/klamm/klamm/docs" // sets manual.Pages
	"github.com/klamm/klamm/internal/base/manual"
)

// manualPage is a page of the manual.
type manualPage struct {
	name  string // its path below docs
	lines []string
}

func readManual(name string) (_ manualPage, found bool) {
	text, err := manual.Pages.ReadFile(name)
	return manualPage{name, strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")}, err == nil
}

// manualURL takes a page and an optional anchor, as in quorum.md#add-a-voter. It returns "" if the
// page does not exist, which happens if a broker of another release names it.
func manualURL(target string) string {
	name, anchor, hasAnchor := strings.Cut(target, "#")
	if info, err := fs.Stat(manual.Pages, name); err != nil || info.IsDir() {
		return ""
	}
	return to("/manual", "page", name) + choose(hasAnchor, "#"+anchor, "")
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

func manualNames() (names []string) {
	_ = fs.WalkDir(manual.Pages, ".", func(name string, entry fs.DirEntry, err error) error { // embedded files do not fail
		if err == nil && !entry.IsDir() {
			names = append(names, name)
		}
		return err
	})
	return names
}

func showManual(_ context.Context, q query) (g.Node, error) {
	if q.Get("page") == "" {
		return group(title("Manual", nil, "These pages describe the release of klamm that serves this console."),
			card(el("ul.contents", g.Map(manualNames(), func(name string) g.Node {
				p, _ := readManual(name)
				heading, _ := p.section("")
				return el("li", link(manualURL(name), strings.ReplaceAll(heading, "`", "")), el("small", name))
			})))), nil
	}
	p, found := readManual(q.Get("page"))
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
