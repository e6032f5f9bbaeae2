package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
)

// maxHeaders limits the headers that a page shows of one record.
const maxHeaders = 20

// recordRow is a record, shortened for the page.
type recordRow struct {
	offset        int64
	cells         []any
	needsRegistry bool
}

func (v *viewer) records(ctx context.Context, q query) (g.Node, error) {
	from, err := admin.ParsePosition(cmp.Or(strings.TrimSpace(q.Get("from")), strconv.Itoa(-pageRows)), time.Now())
	if err = cmp.Or(err, q.checkNotations()); err != nil {
		return nil, badRequestf("%v", err)
	}
	t, err := v.cluster.Topic(ctx, q.Get("name"))
	if err != nil {
		return nil, err
	}
	p, err := choosePartition(t, q.Get("partition"))
	if err != nil {
		return nil, err
	}
	q.Set("partition", fmt.Sprint(p.Partition))
	var rows []recordRow
	list := el("p.empty", "This partition is offline. ", link(to("/explain", "name", fmt.Sprintf("%s/%d", t.Name, p.Partition)), "Explain why"))
	if p.Leader >= 0 {
		selection := admin.Selection{Topic: t.Name, Partitions: []int32{p.Partition}, From: from, Limit: pageRows, ReadCommitted: q.Has("committed")}
		selection.Decoder = admin.TolerantDecoder(v.cfg.Decoder)
		if rows, err = v.readRows(ctx, q, selection); err != nil {
			return v.topicTop(ctx, t, "records"), err
		}
		list = recordsTable(rows)
	}
	hint := registryHint(slices.ContainsFunc(rows, func(r recordRow) bool { return r.needsRegistry }))
	return group(v.topicTop(ctx, t, "records"), hint, card(
		q.form([]string{"name"},
			el("label", "Partition", el("input", attrs("type", "number", "name", "partition", "min", "0", "value", q.Get("partition")))),
			q.field("From", "from", "start, an offset, -50, 15m or a time"), submit("Read"),
			el("span.muted.end", "Start ", number(p.StartOffset), " · High watermark ", number(p.HighWatermark)),
			q.options([]string{"key", "value", "committed"}, q.notationFields(), q.checkbox("Committed only", "committed"))),
		list, recordsPager(q, p, rows),
	)), nil
}

func (v *viewer) readRows(ctx context.Context, q query, selection admin.Selection) (rows []recordRow, err error) {
	err = v.cluster.Read(ctx, selection, func(records []admin.Record) error {
		for _, r := range records {
			rows = append(rows, recordRow{r.Offset, recordCells(q, r), needsRegistry(r)})
		}
		return nil
	})
	return rows, err
}

func recordsTable(rows []recordRow) g.Node {
	if len(rows) == 0 {
		return empty("This partition has no records from that position on.")
	}
	return el("div.records", table(rows, recordColumns(), func(r recordRow) []any { return r.cells }))
}

// choosePartition defaults to the first partition that has records.
func choosePartition(t *admin.Topic, text string) (admin.Partition, error) {
	index, err := strconv.Atoi(text)
	if text == "" {
		index, err = max(0, slices.IndexFunc(t.Partitions, func(p admin.Partition) bool { return p.HighWatermark > p.StartOffset })), nil
	}
	if err != nil || index < 0 || index >= len(t.Partitions) {
		return admin.Partition{}, badRequestf("Topic %s has no partition %q; it has 0 to %d.", t.Name, text, len(t.Partitions)-1)
	}
	return t.Partitions[index], nil
}

func recordColumns() []string {
	return []string{"Offset.num.tight", "Time.tight.muted", "Key.key", "Value.value", ".links.tight"}
}

// recordCells are one line, whose value unfolds to the whole record.
func recordCells(q query, r admin.Record) []any {
	key, value := partsOf(r)
	part := func(p recordPart, show func([]byte, notation) g.Node) g.Node {
		data, _ := p.shown(q)
		return show(data, q.notation(p.name()))
	}
	_, valueIsDecoded := value.shown(q)
	headers := g.Map(r.Headers[:min(len(r.Headers), maxHeaders)], func(h admin.Header) g.Node {
		return el("code", content([]byte(h.Key), asAuto), ": ", content(h.Value, asAuto))
	})
	if more := len(r.Headers) - maxHeaders; more > 0 {
		headers = append(headers, muted("and ", number(more), " more headers"))
	}
	return []any{
		r.Offset, exactTime(r.Timestamp.UnixMilli()), el("div", g.If(key.hasFailed, group(pill(warn, "not decoded"), " ")), part(key, preview)),
		el("details",
			el("summary", g.If(value.hasFailed, pill(warn, "not decoded")), g.If(valueIsDecoded, pill(accent, "decoded")),
				el("span.preview", part(value, preview)),
				g.If(len(r.Headers) > 0, el("small", counted(len(r.Headers), "header")))),
			el("dl", fact("Key", part(key, unfolded)), fact("Value", part(value, unfolded)),
				g.If(len(headers) > 0, fact("Headers", el("div.chips", headers))), g.If(key.hasFailed || value.hasFailed, fact("Not decoded", clip(r.DecodeError))))),
		link(recordURL(q, r), "Open"),
	}
}

// recordsPager links to the neighbouring pages. Offsets can have gaps, so pages may overlap.
func recordsPager(q query, p admin.Partition, rows []recordRow) g.Node {
	first := max(p.StartOffset, p.HighWatermark-pageRows)
	if len(rows) > 0 {
		first = rows[0].offset
	}
	if asked, err := grammar.Integer(strings.TrimSpace(q.Get("from"))); err == nil && asked >= 0 {
		first = min(first, asked)
	}
	var older, newer string
	if first > p.StartOffset {
		older = q.with("from", fmt.Sprint(max(p.StartOffset, first-pageRows)))
	}
	if len(rows) == pageRows && rows[pageRows-1].offset+1 < p.HighWatermark {
		newer = q.with("from", fmt.Sprint(rows[pageRows-1].offset+1))
	}
	return g.If(older+newer != "", el("div.pager", el("span"), button(older, "Older"), button(newer, "Newer")))
}
