package console

import (
	"cmp"
	"context"
	"io/fs"
	"slices"
	"strings"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/docs"
	"github.com/klamm/klamm/internal/manual"
)

// manualURL takes a page and an optional anchor, as in operate/nodes.md#add-a-voter. It returns "" if
// the page is unknown, which happens if a broker of a later release names it.
func manualURL(target string) string {
	name, anchor, hasAnchor := strings.Cut(target, "#")
	if info, err := fs.Stat(docs.Pages(), name); err == nil && !info.IsDir() {
		return to("/manual", "page", name) + choose(hasAnchor, "#"+anchor, "")
	}
	if manual.HasMoved(name) {
		return manualURL(manual.MovedPages)
	}
	return ""
}

func renderManual(p manual.Page, lines []string) g.Node {
	return el("div.prose", markdown{href: func(target string) string {
		if strings.HasPrefix(target, "https://") {
			return target
		}
		return manualURL(p.Resolve(target))
	}}.blocks(lines))
}

func showManual(_ context.Context, q query) (g.Node, error) {
	p, found := manual.Read(cmp.Or(q.Get("page"), manual.Index))
	if !found {
		return nil, notFoundf("The manual has no page %q.", clip(q.Get("page")))
	}
	return still{group(el("p.muted", link("/manual", "Manual"), " / ", p.Name), card(renderManual(p, p.Lines)))}, nil
}

// advice is a message in which the paths of the manual are links.
func advice(message string) (nodes g.Group) {
	done := 0
	for _, at := range manual.Mentions().FindAllStringSubmatchIndex(message, -1) {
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
		p, _ := manual.Read(name)
		// A whole page says nothing about one problem, so it is offered only if no section applies.
		if heading, lines := p.Section(anchor); anchor != "" && heading != "" {
			sections = append(sections, el("details.help", el("summary", "What to do: ", el("strong", heading)),
				el("p", "The nodes and topics in these steps are examples.", g.If(h.ClusterID != "", group(" $CLUSTER is ", mono(h.ClusterID), "."))),
				renderManual(p, lines), el("p", link(manualURL(target), "Read this in the manual"))))
		}
	}
	if len(sections) == 0 && len(targets) > 0 {
		return el("p.muted", advice("For what to do, see docs/"+targets[0]))
	}
	return g.If(len(sections) > 0, card(sections))
}
