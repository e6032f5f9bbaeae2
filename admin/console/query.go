package console

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	g "maragu.dev/gomponents"
)

// query is the parameters of a request.
type query struct{ url.Values }

// with returns a link to the same page with parameters changed. An empty value removes its
// parameter. Unless it sets the page number, the link leads to the first page.
func (q query) with(pairs ...string) string {
	changed := maps.Clone(q.Values)
	changed.Del("page")
	changed.Del("seen") // it is valid for one reload of a live tail
	for i := 0; i+1 < len(pairs); i += 2 {
		changed.Set(pairs[i], pairs[i+1])
		if pairs[i+1] == "" {
			changed.Del(pairs[i])
		}
	}
	return "?" + changed.Encode()
}

// only returns the query without all other parameters.
func (q query) only(names ...string) query {
	kept := url.Values{}
	for _, name := range names {
		if q.Has(name) {
			kept.Set(name, q.Get(name))
		}
	}
	return query{kept}
}

// filterText is the parameter q in lower case.
func (q query) filterText() string { return strings.ToLower(strings.TrimSpace(q.Get("q"))) }

// matches reports whether one of the texts contains the filter text, in any case.
func (q query) matches(texts ...string) bool {
	wanted := q.filterText()
	return wanted == "" || strings.Contains(strings.ToLower(strings.Join(texts, "\n")), wanted)
}

// form submits its fields to the same page, together with the parameters to keep.
func (q query) form(keep []string, fields ...any) g.Node {
	return el("form.bar", g.Map(append(keep, "live"), func(name string) g.Node {
		return g.If(q.Get(name) != "", hidden(name, q.Get(name)))
	}), group(fields...))
}

func (q query) search(placeholder string) g.Node {
	return el("input", attrs("type", "search", "name", "q", "value", q.Get("q"), "placeholder", placeholder, "aria-label", "Filter", "size", strconv.Itoa(len(placeholder))))
}

func (q query) field(label, name, placeholder string) g.Node {
	return el("label", label, el("input", attrs("name", name, "value", q.Get(name), "placeholder", placeholder, "size", strconv.Itoa(max(20, len(placeholder))))))
}

func (q query) checkbox(label, name string) g.Node {
	return el("label.check", el("input", attrs("type", "checkbox", "name", name, "value", "1"), g.If(q.Has(name), g.Attr("checked"))), label)
}

// options folds the rarer fields of a form away, unless one of their parameters is in use.
func (q query) options(names []string, fields ...any) g.Node {
	used := slices.ContainsFunc(names, func(name string) bool { return q.Get(name) != "" && q.Get(name) != string(asAuto) })
	return el("details.options", g.If(used, g.Attr("open")), el("summary", "Options"), el("div.line", fields...))
}

func (q query) impairedOnly() g.Node { return q.checkbox("Impaired only", "impaired") }

// viewTab selects one of a page's tables.
func (q query) viewTab(view string, label ...any) g.Node {
	return tab(q.with("view", view, "q", ""), q.Get("view") == view, label...)
}

// pageRows is the length of a table.
const pageRows = 50

// paged is one page of a list.
type paged[T any] struct {
	rows               []T
	first, last, total int    // first and last count from 1
	previous, next     string // links, or empty
}

// paginate selects the page that the query asks for, or the nearest one that exists.
func paginate[T any](q query, all []T) paged[T] {
	pages := (len(all) + pageRows - 1) / pageRows
	number, _ := strconv.Atoi(q.Get("page"))
	number = max(1, min(number, pages))
	from, to := (number-1)*pageRows, min(number*pageRows, len(all))
	p := paged[T]{rows: all[from:to], first: from + 1, last: to, total: len(all)}
	if number > 1 {
		p.previous = q.with("page", strconv.Itoa(number-1))
	}
	if number < pages {
		p.next = q.with("page", strconv.Itoa(number+1))
	}
	return p
}

func (p paged[T]) pager() g.Node {
	return g.If(p.total > pageRows, el("div.pager",
		el("span", number(p.first), "–", number(p.last), " of ", number(p.total)), button(p.previous, "Previous"), button(p.next, "Next")))
}
