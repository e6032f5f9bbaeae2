package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/admin"
)

func (c *Console) topics(ctx context.Context, q query) (any, error) {
	topics, err := c.cfg.Cluster.Topics(ctx)
	matches := q.filter()
	return paginate(q, slices.DeleteFunc(topics, func(t admin.TopicSummary) bool {
		return !matches(t.Name) || q.Has("impaired") && t.Offline+t.UnderReplicated == 0
	})), err
}

type topicPage struct {
	*admin.Topic
	Offsets int64 // between the starts and the high watermarks
	Table   paged[admin.Partition]
}

func (c *Console) topic(ctx context.Context, q query) (any, error) {
	t, err := c.cfg.Cluster.Topic(ctx, q.Get("name"))
	if err != nil {
		return nil, err
	}
	p, wanted := topicPage{Topic: t}, q.filterText()
	var rows []admin.Partition
	for _, part := range t.Partitions {
		if part.StartOffset >= 0 {
			p.Offsets += max(0, part.HighWatermark-part.StartOffset)
		}
		impaired := part.Leader < 0 || len(part.ISR) < len(part.Replicas)
		if (wanted == "" || wanted == fmt.Sprint(part.Partition)) && (impaired || !q.Has("impaired")) {
			rows = append(rows, part)
		}
	}
	p.Table = paginate(q, rows)
	return p, nil
}

// maxHeaders limits the headers that a page shows of one record.
const maxHeaders = 20

type recordsPage struct {
	*admin.Topic
	Partition    admin.Partition
	Records      []shownRecord
	Older, Newer string // links, or empty
}

type shownRecord struct {
	Offset, TimestampMs int64
	Key, Value          content
	Headers             []shownHeader
	MoreHeaders         int
}

type shownHeader struct{ Key, Value content }

func (c *Console) records(ctx context.Context, q query) (any, error) {
	t, err := c.cfg.Cluster.Topic(ctx, q.Get("name"))
	if err != nil {
		return nil, err
	}
	p := recordsPage{Topic: t}
	if p.Partition, err = choosePartition(t, q.Get("partition")); err != nil {
		return nil, err
	}
	from, err := parsePosition(q.Get("from"))
	if err != nil {
		return nil, err
	}
	selection := admin.Selection{Topic: t.Name, Partitions: []int32{p.Partition.Partition}, From: from, Limit: pageRows, ReadCommitted: q.Has("committed")}
	err = c.cfg.Cluster.Read(ctx, selection, func(records []admin.Record) error {
		for _, r := range records {
			p.Records = append(p.Records, showRecord(r))
		}
		return nil
	})
	p.link(q)
	return p, err
}

// link sets the links to the neighbouring pages. Offsets can have gaps, so pages may overlap.
func (p *recordsPage) link(q query) {
	to := func(offset int64) string {
		return q.With("partition", fmt.Sprint(p.Partition.Partition), "from", fmt.Sprint(offset))
	}
	if len(p.Records) == 0 {
		return
	}
	first := p.Records[0].Offset
	if asked, err := strconv.ParseInt(q.Get("from"), 10, 64); err == nil && asked >= 0 {
		first = min(first, asked)
	}
	if first > p.Partition.StartOffset {
		p.Older = to(max(p.Partition.StartOffset, first-pageRows))
	}
	if next := p.Records[len(p.Records)-1].Offset + 1; len(p.Records) == pageRows && next < p.Partition.HighWatermark {
		p.Newer = to(next)
	}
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

// parsePosition defaults to the last page.
func parsePosition(text string) (admin.Position, error) {
	position, err := admin.ParsePosition(cmp.Or(strings.TrimSpace(text), strconv.Itoa(-pageRows)), time.Now())
	if err != nil {
		return position, badRequestf("%v", err)
	}
	return position, nil
}

func showRecord(r admin.Record) shownRecord {
	shown := shownRecord{
		Offset: r.Offset, TimestampMs: r.Timestamp.UnixMilli(), Key: contentOf(r.Key), Value: contentOf(r.Value),
		MoreHeaders: max(0, len(r.Headers)-maxHeaders),
	}
	for _, h := range r.Headers[:min(len(r.Headers), maxHeaders)] {
		shown.Headers = append(shown.Headers, shownHeader{contentOf([]byte(h.Key)), contentOf(h.Value)})
	}
	return shown
}
