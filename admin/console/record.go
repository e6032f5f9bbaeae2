package console

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
)

// recordURL keeps the notations of the query.
func recordURL(q query, r admin.Record) string {
	return "/record" + q.only("key", "value").with("name", r.Topic, "partition", fmt.Sprint(r.Partition), "offset", fmt.Sprint(r.Offset))
}

// readRecord returns exactly the record that the query names.
func (v *viewer) readRecord(ctx context.Context, q query, decoder admin.Decoder) (found admin.Record, _ error) {
	offset, err := grammar.Integer(strings.TrimSpace(q.Get("offset")))
	if err != nil || offset < 0 || q.Get("partition") == "" {
		return found, badRequestf("A record needs a partition and an offset, got %q and %q.", q.Get("partition"), q.Get("offset"))
	}
	t, err := v.cluster.Topic(ctx, q.Get("name"))
	if err != nil {
		return found, err
	}
	p, err := choosePartition(t, q.Get("partition"))
	if err != nil {
		return found, err
	}
	if offset < p.StartOffset || (p.HighWatermark >= 0 && offset >= p.HighWatermark) {
		return found, notFoundf("%s-%d has no offset %d. Its log starts at %d, and its high watermark is %d.", t.Name, p.Partition, offset, p.StartOffset, p.HighWatermark)
	}
	from, _ := admin.ParsePosition(fmt.Sprint(offset), time.Time{}) // every offset is a position
	until, _ := admin.ParsePosition(fmt.Sprint(offset+1), time.Time{})
	selection := admin.Selection{Topic: t.Name, Partitions: []int32{p.Partition}, From: from, Until: &until, Decoder: decoder}
	err = v.cluster.Read(ctx, selection, func(records []admin.Record) error {
		found = records[0]
		return nil
	})
	if err == nil && (found.Topic == "" || found.Offset != offset) {
		err = notFoundf("%s-%d has no record at offset %d. The offset holds a transaction marker, or its record has been removed.", t.Name, p.Partition, offset)
	}
	return found, err
}

func (v *viewer) record(ctx context.Context, q query) (g.Node, error) {
	if err := q.checkNotations(); err != nil {
		return nil, err
	}
	r, err := v.readRecord(ctx, q, admin.TolerantDecoder(v.cfg.Decoder))
	if err != nil {
		return nil, err
	}
	download := func(part string, data []byte) g.Node {
		return g.If(len(data) > 0, link("/download"+q.only("name", "partition", "offset").with("part", part), "Download"))
	}
	key, value := partsOf(r)
	partCard := func(p recordPart) g.Node {
		data, isDecoded := p.shown(q)
		return card(
			el("div.bar", el("h2", p.heading), muted(size(int64(len(p.raw)))), g.If(isDecoded, pill(accent, "decoded")),
				g.If(p.schemaText() != "", muted(breakable(p.schemaText()))), el("span.links.end", download(p.name(), p.raw))),
			el("div.explanation", fullContent(data, q.notation(p.name()))))
	}
	indexes := make([]int, len(r.Headers))
	for i := range indexes {
		indexes[i] = i
	}
	return group(
		title(group(link("/topics", "Topics"), " / ", link(to("/search", "name", r.Topic), named(r.Topic)), " / Record"), nil,
			group("Partition ", r.Partition, " · Offset ", number(r.Offset), " · ", exactTime(r.Timestamp.UnixMilli()))),
		g.If(key.hasFailed || value.hasFailed, notice(warn, []string{"Not decoded: " + r.DecodeError})), registryHint(needsRegistry(r)),
		card(q.form([]string{"name", "partition"}, q.field("Offset", "offset", ""), q.notationFields(), submit("Show"), el("span.end.buttons",
			button(to("/records", "name", r.Topic, "partition", r.Partition, "from", max(0, r.Offset-5)), "Surrounding records"),
			button(sameKeyURL(r), "Records with this key")))),
		partCard(key), partCard(value),
		g.If(len(r.Headers) > 0, card(el("div.bar", el("h2", "Headers")), pagedTable(q, indexes, []string{"Name.text.quarter.top", "Value.text", ".links.top"}, func(i int) []any {
			h := r.Headers[i]
			return []any{content([]byte(h.Key), asAuto), el("div.scroll", content(h.Value, asAuto)), download(headerPart(i), h.Value)}
		}))),
	), nil
}

// sameKeyURL returns a search for the record's key, or "" if it is empty or too long for a URL.
func sameKeyURL(r admin.Record) string {
	if len(r.Key) == 0 || len(r.ReadableKey()) > maxValueBytes {
		return ""
	}
	filter := []byte("key=")
	for _, b := range r.ReadableKey() {
		if b < ' ' || b > '~' || b == '\\' {
			filter = fmt.Appendf(filter, `\x%02x`, b)
		} else {
			filter = append(filter, b)
		}
	}
	return to("/search", "name", r.Topic, "q", string(filter))
}

func headerPart(index int) string { return fmt.Sprint("header-", index) }

// download returns the bytes of a record's key, value or header.
func (v *viewer) download(ctx context.Context, q query) (g.Node, error) {
	r, err := v.readRecord(ctx, q, nil)
	if err != nil {
		return nil, err
	}
	if r.Truncated {
		return nil, badRequestf("The record is too large for the console: %s. Read it with klamm topic consume --max-record-size.", r.DecodeError)
	}
	parts := []attachment{{"key", r.Key}, {"value", r.Value}}
	for i, h := range r.Headers {
		parts = append(parts, attachment{headerPart(i), h.Value})
	}
	i := slices.IndexFunc(parts, func(a attachment) bool { return a.name == q.Get("part") && a.data != nil })
	if i < 0 {
		return nil, notFoundf("The record has no part %q, or it is null.", q.Get("part"))
	}
	return attachment{fmt.Sprintf("%s-%d-%d-%s.bin", r.Topic, r.Partition, r.Offset, parts[i].name), parts[i].data}, nil
}
