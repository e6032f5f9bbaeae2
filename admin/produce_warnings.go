package admin

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/internal/base/grammar"
)

// ProduceWarnings returns a function to call with each record before Produce gets it. The function warns of a
// given partition that is not the key's, and of a timestamp that will expire at once or be replaced. It returns
// each kind of warning only once, and is not safe for concurrent use.
func (c *Client) ProduceWarnings(ctx context.Context, o ProduceOptions) (func(Record) []string, error) {
	if o.Partition == nil && !o.KeepPartitions && !o.KeepTimestamps {
		return func(Record) []string { return nil }, nil
	}
	return call(ctx, c, func(ctx context.Context) (func(Record) []string, error) {
		t, err := c.topic(ctx, o.Topic)
		var configs map[string]string
		if err == nil && o.KeepTimestamps {
			configs, err = produceConfigs(ctx, c.metadataSource(), o.Topic)
		}
		if err != nil {
			return nil, err
		}
		return newRecordCheck(o, len(t.Partitions), configs).warnings, nil
	})
}

// recordCheck finds the records that a topic accepts, although the result is unlikely to be the intended one.
type recordCheck struct {
	options     ProduceOptions
	partitions  int
	partitioner kgo.TopicPartitioner

	configsKnown, appendTime bool
	retentionMs              int64 // negative if records do not expire

	number                           int // of the current record, from 1
	partitionWarned, timestampWarned bool
}

const (
	// assumedRetentionMs stands in for a retention that the principal may not read. Few topics have a shorter one.
	assumedRetentionMs = 60 * 60 * 1000
	// A record that expires within maxExpiryMarginMs, and within a tenth of the retention, counts as expired.
	maxExpiryMarginMs = 60 * 60 * 1000
)

func newRecordCheck(o ProduceOptions, partitions int, configs map[string]string) *recordCheck {
	check := &recordCheck{
		options:     o,
		partitions:  partitions,
		partitioner: kgo.StickyKeyPartitioner(nil).ForTopic(o.Topic), // it hashes keys as the producer does
		appendTime:  configs["message.timestamp.type"] == "LogAppendTime",
		retentionMs: assumedRetentionMs,
	}
	if retentionMs, err := strconv.ParseInt(configs["retention.ms"], 10, 64); err == nil {
		check.configsKnown, check.retentionMs = true, retentionMs
		if !strings.Contains(configs["cleanup.policy"], "delete") {
			check.retentionMs = -1
		}
	}
	return check
}

func (c *recordCheck) warnings(r Record) (warnings []string) {
	c.number++
	if !c.partitionWarned {
		if warning := c.checkPartition(r); warning != "" {
			c.partitionWarned, warnings = true, append(warnings, warning)
		}
	}
	if !c.timestampWarned {
		if warning := c.checkTimestamp(r); warning != "" {
			c.timestampWarned, warnings = true, append(warnings, warning)
		}
	}
	return warnings
}

func (c *recordCheck) checkPartition(r Record) string {
	given := int(c.options.givenPartition(r))
	if r.Key == nil || given < 0 || given >= c.partitions { // Produce refuses a partition that does not exist
		return ""
	}
	hashed := c.partitioner.Partition(&kgo.Record{Key: r.Key}, c.partitions)
	if hashed == given {
		return ""
	}
	// The user has probably looked the partition up, and omitting it would leave the key's values in place.
	if r.Value == nil && c.options.Partition != nil {
		return fmt.Sprintf("the tombstone deletes the key %.40q only in partition %d; Java's hash (murmur2) puts that key in partition %d, "+
			"so this is right only if its producer uses another hash, as librdkafka does", r.Key, given, hashed)
	}
	var steps []string
	if c.options.Partition != nil {
		steps = append(steps, "omit the partition")
	}
	if c.options.KeepPartitions {
		steps = append(steps, "pass --repartition")
	}
	return fmt.Sprintf("the key %.40q goes to partition %d, but Java's hash (murmur2) puts it in partition %d; "+
		"%s, unless the topic's producers use another hash, as librdkafka does", r.Key, given, hashed, strings.Join(steps, " and "))
}

func (c *recordCheck) checkTimestamp(r Record) string {
	const remedy = "to give the records the current time, produce them with --reset-timestamps"
	marginMs := min(c.retentionMs/10, maxExpiryMarginMs)
	switch ms := r.Timestamp.UnixMilli(); {
	case !c.options.KeepTimestamps || r.Timestamp.IsZero():
		return ""
	case c.appendTime:
		return "the broker replaces the records' timestamps; to keep them, set message.timestamp.type=CreateTime on the topic"
	case ms < 0 || c.retentionMs < 0 || time.Now().UnixMilli()-ms <= c.retentionMs-marginMs: // -1 means no timestamp
		return ""
	case !c.configsKnown:
		return fmt.Sprintf("record %d has the timestamp %s, and can be deleted at once if that is beyond the topic's retention, "+
			"which needs DescribeConfigs to check; %s", c.number, grammar.FormatTime(ms), remedy)
	default:
		return fmt.Sprintf("record %d has the timestamp %s, which is near or beyond the topic's retention.ms=%d, "+
			"so such records can be deleted at once; %s, or raise retention.ms first", c.number, grammar.FormatTime(ms), c.retentionMs, remedy)
	}
}
