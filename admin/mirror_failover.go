package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
)

// PlanFailover describes what topics may lack if they become writable without the source. It changes nothing.
// What it cannot find out is a warning, because a failover must work on a cluster that is damaged too.
func (c *Client) PlanFailover(ctx context.Context, o PromotionOptions) (*Promotion, error) {
	m, err := c.Mirror(ctx, o.Mirror)
	if err != nil {
		return nil, err
	}
	p, err := c.newPromotion(m, o)
	if err != nil {
		return nil, err
	}
	p.Failover = true
	for _, problem := range m.LastKnownProblems {
		p.warnf("when the mirror last saw its source: %s", problem)
	}
	if len(p.copying()) == 0 {
		return p, nil
	}
	p.warnOfUnfinishedCopies()
	p.warnOfGroups(ctx)
	if err := p.warnOfRetention(ctx); err != nil {
		p.warnf("retention begins with the failover, and what it deletes is unknown: %v", err)
	}
	p.warnf("a failover can commit a transaction in one partition and abort it in another; use klamm backup restore if atomicity matters more than recency")
	return p, nil
}

func (p *Promotion) warnOfUnfinishedCopies() {
	var first, open, kept []string
	for _, t := range p.copying() {
		if t.SourceDeleted {
			kept = append(kept, t.Name)
		} else if !t.CaughtUp {
			first = append(first, t.Name)
		}
		for _, part := range t.Partitions {
			if part.OpenTransactions > 0 {
				open = append(open, topicIndex{t.Name, part.Partition}.String())
			}
		}
	}
	if len(first) > 0 {
		p.warnf("the first copy of these topics has not ended, so their copied groups start at the beginning, "+
			"and consumers of other topics may skip input whose output they lack: %s", grammar.Some(first))
	}
	if len(open) > 0 {
		p.warnf("the open transactions of these partitions will be aborted: %s", grammar.Some(open))
	}
	if len(kept) > 0 {
		p.warnf("%s: %s", keptText, grammar.Some(kept))
	}
}

func (p *Promotion) warnOfGroups(ctx context.Context) {
	if p.status.GroupPattern == "" {
		p.warnf("the mirror copies no group offsets, so consumers start where their auto.offset.reset says")
		return
	}
	here := p.c.localPositions(ctx, 0, p.copying())
	if here.Err != nil {
		p.warnf("some groups could not be checked: %v", here.Err)
	}
	for _, conflict := range mirrorgroups.FirstOfEachGroup(here.Conflicts(nil)) {
		outcome := "otherwise it continues at the lower offset"
		if conflict.InUse {
			outcome = "otherwise it keeps its offset, because it has members here"
		}
		p.warnf("%s; %s", conflict.ConflictText(p.Mirror), outcome)
	}
	if moved := here.Moved(nil); len(moved) > 0 {
		p.warnf("%s: %s", movedText, grammar.Some(groupNames(moved)))
	}
}

// secureGroups keeps the groups of some paused topics from skipping records. A coordinator that is unavailable does not stop a failover.
func (p *Promotion) secureGroups(ctx context.Context, topics []*MirrorTopic) {
	if len(topics) == 0 {
		return
	}
	logs := make(mirrorgroups.Logs)
	for _, t := range topics {
		for _, part := range t.Partitions {
			logs[t.Name] = append(logs[t.Name], mirrorgroups.Log{Start: part.LogStartOffset, End: part.LogEndOffset})
		}
	}
	err := p.c.withCoordinators(ctx, brokerTimeout, func(cluster mirrorgroups.Cluster) error {
		return mirrorgroups.FailOver(ctx, cluster, topicIDs(topics), logs)
	})
	if err != nil {
		p.warnf("some groups of %s may be in conflict or outside the log, so check them with klamm group describe: %v",
			grammar.Some(slices.Sorted(maps.Keys(topicIDs(topics)))), err)
	}
}

// warnOfRetention says what the topics' own retention may delete. Until now only the source's deletions have applied,
// so a copied config can be about to delete the last copy. The counts are upper bounds, because retention deletes whole segments.
func (p *Promotion) warnOfRetention(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	resp, err := p.c.topicsToCompare(ctx, p.copying())
	if err != nil {
		return err
	}
	var resources []ConfigResource
	for _, t := range resp.Topics {
		resources = append(resources, TopicResource(text(t.Topic)))
	}
	configs, err := describeConfigs(ctx, &configReader{c: p.c}, resources, deletingConfigs...)
	if err != nil {
		return err
	}
	byAge, sizeLimits := make(map[int64][]topicMetadata), make(map[string]int64)
	for _, t := range resp.Topics {
		ms, bytes := retentionOf(configs[TopicResource(text(t.Topic))])
		if ms >= 0 && ms < time.Now().UnixMilli() {
			byAge[ms] = append(byAge[ms], t)
		}
		if bytes >= 0 {
			sizeLimits[text(t.Topic)] = bytes
		}
	}
	before := len(p.Warnings)
	for _, ms := range slices.Sorted(maps.Keys(byAge)) {
		err = cmp.Or(err, p.warnOfOldRecords(ctx, ms, byAge[ms]))
	}
	if len(sizeLimits) > 0 {
		err = cmp.Or(err, p.warnOfLargePartitions(ctx, resp.Brokers, sizeLimits))
	}
	if kept := slices.Compact(slices.Sorted(slices.Values(p.expiringKept))); len(kept) > 0 {
		p.warnf("retention is about to delete records of these topics, which the source has deleted: %s", grammar.Some(kept))
	}
	if len(p.Warnings) > before {
		p.warnf("to keep those records, first run klamm mirror pause %s, and change the retention with klamm topic alter", p.Mirror)
	}
	return err
}

// warnOfExpiry warns of a topic's retention. The topics that the source has deleted share one warning, because they
// accumulate, and would bury the others.
func (p *Promotion) warnOfExpiry(topic, format string, args ...any) {
	if p.status.topic(topic).SourceDeleted {
		p.expiringKept = append(p.expiringKept, topic)
	} else {
		p.warnf(format, args...)
	}
}

// retentionOf returns a topic's limits, which are negative if they do not apply.
func retentionOf(configs []ConfigEntry) (ms, bytes int64) {
	values := make(map[string]string)
	for _, entry := range configs {
		values[entry.Name] = text(entry.Value)
	}
	limit := func(key string) int64 {
		value, err := strconv.ParseInt(values[key], 10, 64)
		if err != nil || !strings.Contains(values["cleanup.policy"], "delete") {
			return -1
		}
		return value
	}
	return limit("retention.ms"), limit("retention.bytes")
}

// retentionLookahead is the default of log.retention.check.interval.ms. A record that expires within it is as good as expired.
const retentionLookahead = 5 * time.Minute

func (p *Promotion) warnOfOldRecords(ctx context.Context, retentionMs int64, topics []topicMetadata) (err error) {
	kept := p.c.listOffsets(ctx, time.Now().Add(retentionLookahead).UnixMilli()-retentionMs, false, topics...)
	for _, described := range topics {
		t := p.status.topic(text(described.Topic))
		var old, all int64
		for _, part := range t.Partitions {
			first := kept[topicIndex{t.Name, part.Partition}]
			if first.err != nil || part.LogEndOffset < 0 {
				err = cmp.Or(err, about("topic", t.Name, first.err))
				continue
			}
			if first.offset < 0 {
				first.offset = part.LogEndOffset
			}
			old, all = old+max(first.offset-part.LogStartOffset, 0), all+part.LogEndOffset-part.LogStartOffset
		}
		if old > 0 {
			p.warnOfExpiry(t.Name, "retention is about to delete up to %d of the %d record(s) of %s, because of retention.ms=%d", old, all, t.Name, retentionMs)
		}
	}
	return err
}

func (p *Promotion) warnOfLargePartitions(ctx context.Context, running []kmsg.MetadataResponseBroker, limits map[string]int64) error {
	usage, err := p.c.usageOf(ctx, running)
	if err != nil {
		return err
	}
	excess, all := make(map[string]int64), make(map[string]int64)
	for tp, size := range usage.PartitionBytes() {
		if limit, isLimited := limits[tp.Topic]; isLimited {
			excess[tp.Topic] += max(size-limit, 0)
			all[tp.Topic] += size
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(excess)) {
		if excess[topic] > 0 {
			p.warnOfExpiry(topic, "retention is about to delete up to %s of the %s of %s, because of retention.bytes=%d",
				grammar.FormatSize(excess[topic]), grammar.FormatSize(all[topic]), topic, limits[topic])
		}
	}
	return nil
}
