package console

import (
	"fmt"
	"net/url"
	"strings"

	g "maragu.dev/gomponents"
)

// el returns an element. The tag may be followed by classes, as in "span.pill.good". A child
// that is not a node is formatted and escaped as text, and nil is left out.
func el(tag string, children ...any) g.Node {
	tag, classes, _ := strings.Cut(tag, ".")
	return g.El(tag, g.If(classes != "", g.Attr("class", strings.ReplaceAll(classes, ".", " "))), group(children...))
}

// group joins children as el takes them.
func group(children ...any) g.Group {
	var nodes g.Group
	for _, child := range children {
		switch c := child.(type) {
		case nil:
		case g.Group:
			nodes = append(nodes, c...)
		case g.Node:
			nodes = append(nodes, c)
		default:
			// HTML escaping would turn NUL into U+FFFD before termsafe sees it.
			nodes = append(nodes, g.Text(strings.ReplaceAll(fmt.Sprint(c), "\x00", `\u0000`)))
		}
	}
	return nodes
}

// attrs takes pairs of a name and a value, which is escaped.
func attrs(pairs ...string) (nodes g.Group) {
	for i := 0; i+1 < len(pairs); i += 2 {
		nodes = append(nodes, g.Attr(pairs[i], pairs[i+1]))
	}
	return nodes
}

// choose returns a if the condition holds, and otherwise b.
func choose[T any](condition bool, a, b T) T {
	if condition {
		return a
	}
	return b
}

// to returns the URL of a page, with pairs of a parameter and its value.
func to(path string, pairs ...any) string {
	values := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		values.Set(fmt.Sprint(pairs[i]), fmt.Sprint(pairs[i+1]))
	}
	return path + "?" + values.Encode()
}

func link(href string, children ...any) g.Node {
	return el("a", g.Attr("href", href), group(children...))
}

// button is a link that is disabled if href is empty.
func button(href, label string) g.Node {
	return el("a.button", g.If(href != "", g.Attr("href", href)), label)
}

func muted(children ...any) g.Node { return el("span.muted", children...) }

func mono(text string) g.Node { return el("span.mono", breakable(text)) }

// tone is a CSS class that sets a colour.
type tone string

const (
	neutral tone = "neutral"
	accent  tone = "accent"
	good    tone = "good"
	warn    tone = "warn"
	bad     tone = "bad"
)

func pill(t tone, children ...any) g.Node { return el("span.pill."+string(t), children...) }

func card(children ...any) g.Node { return el("section.card", children...) }

func empty(text string) g.Node { return el("p.empty", text) }

// title is a page's heading with a badge, a remark and buttons. Any but the heading may be nil.
func title(heading, badge, remark any, buttons ...g.Node) g.Node {
	return el("div.title", el("h1", heading), badge, g.If(remark != nil, el("p", remark)), g.If(len(buttons) > 0, el("div.end", g.Group(buttons))))
}

// notice lists items, and is nothing without any. A string may name pages of the manual.
func notice[T any](t tone, items []T) g.Node {
	return g.If(len(items) > 0, el("div.notice."+string(t), el("ul", g.Map(items, func(item T) g.Node {
		if message, ok := any(item).(string); ok {
			return el("li", advice(message))
		}
		return el("li", item)
	}))))
}

func tile(label string, value ...any) g.Node { return el("div", el("dt", label), el("dd", value...)) }

// alarmTile is coloured unless the count is zero.
func alarmTile(t tone, label string, count int) g.Node {
	return el("div."+string(choose(count > 0, t, neutral)), el("dt", label), el("dd", number(count)))
}

func chipsTile(label string, chips g.Group) g.Node {
	return el("div.wide", el("dt", label), el("dd.chips", chips, g.If(len(chips) == 0, muted("None"))))
}

func tab(href string, current bool, label ...any) g.Node {
	return link(href, g.If(current, g.Attr("aria-current", "page")), group(label...))
}

// omittedColumn stands for a column that table leaves out, together with its cells.
const omittedColumn = "(omitted)"

// table has a row of cells for each item. A column is a heading, which may be followed by the
// classes of its cells, as in "Lag.num". Only cells of the classes name and text wrap. On a narrow
// screen, the cells of a row flow like words, each after its heading.
func table[T any](items []T, columns []string, cells func(T) []any) g.Node {
	if len(items) == 0 {
		return empty("Nothing to show.")
	}
	headings := g.Map(columns, func(column string) g.Node {
		heading, classes, _ := strings.Cut(column, ".")
		return g.If(column != omittedColumn, el("th."+classes, heading))
	})
	return el("table.list", el("tr", headings), g.Map(items, func(item T) g.Node {
		var row g.Group
		for i, cell := range cells(item) {
			if columns[i] == omittedColumn {
				continue
			}
			heading, classes, _ := strings.Cut(columns[i], ".")
			row = append(row, el("td."+classes, g.If(heading != "" && heading != "State", g.Attr("data-label", heading)), cell))
		}
		return el("tr", row)
	}))
}

// pagedTable is table for the page that the query selects.
func pagedTable[T any](q query, items []T, columns []string, cells func(T) []any) g.Node {
	p := paginate(q, items)
	return group(table(p.rows, columns, cells), p.pager())
}

// cardTop is the top of a card, with a link to the page that has the rest if href is set.
func cardTop(heading string, remark any, href, label string) g.Node {
	return el("div.bar", el("h2", heading), g.If(remark != nil, muted(remark)), g.If(href != "", el("span.links.end", link(href, label))))
}

func submit(label string) g.Node { return el("button", label) }

// partitionState is the badge of a partition.
func partitionState[ID ~int32](leader ID, replicas, isr []ID) g.Node {
	switch {
	case leader < 0:
		return pill(bad, "offline")
	case len(isr) < len(replicas):
		return pill(warn, "under-replicated")
	}
	return pill(good, "in sync")
}
