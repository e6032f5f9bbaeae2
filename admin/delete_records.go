package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/klamm/klamm/protocol"
)

// RecordDeletion is a plan to delete the oldest records of a topic's partitions.
type RecordDeletion struct {
	Topic      string              `json:"topic"`
	TopicID    string              `json:"topicId"`
	Partitions []PartitionDeletion `json:"partitions"`
	// Records is the sum over the partitions.
	Records int64 `json:"records"`
}

// PartitionDeletion moves the log start offset of one partition.
type PartitionDeletion struct {
	Partition      int32 `json:"partition"`
	StartOffset    int64 `json:"startOffset"`
	NewStartOffset int64 `json:"newStartOffset"`
	HighWatermark  int64 `json:"highWatermark"`
	// Records counts offsets, so it includes transaction markers and records that compaction has removed.
	Records int64 `json:"records"`
}

// PlanRecordDeletion plans to delete the records before a position in some partitions of a topic,
// or in all for nil. It refuses a position beyond the end, and changes nothing.
func (c *Client) PlanRecordDeletion(ctx context.Context, topic string, partitions []int32, before Position) (*RecordDeletion, error) {
	if before.inFuture() {
		return nil, fmt.Errorf("%s is in the future; to delete all records, use the position end", before.time.UTC().Format(time.RFC3339))
	}
	if protocol.IsInternalTopic(topic) {
		return nil, refusal(protocol.ErrInvalidTopicException, new(fmt.Sprintf("only its coordinator removes records from the internal topic %q", topic)))
	}
	return call(ctx, c, func(ctx context.Context) (*RecordDeletion, error) {
		t, err := c.selectedTopic(ctx, topic, partitions)
		if err != nil {
			return nil, err
		}
		// Without DescribeConfigs, the broker's refusal comes only with the deletion.
		if err := c.protection(ctx).CheckRecordDeletion(topic); err != nil {
			return nil, err
		}
		configs, _ := c.configs(ctx, TopicResource(topic))
		if slices.ContainsFunc(configs, func(e ConfigEntry) bool { return e.Name == "cleanup.policy" && onlyCompacts(text(e.Value)) }) {
			return nil, fmt.Errorf("topic %q has cleanup.policy=compact, which allows no deletion by position; produce tombstones instead, or add delete to the policy", topic)
		}
		spans, err := c.resolve(ctx, t, before, false)
		if err != nil {
			return nil, err
		}
		plan := &RecordDeletion{Topic: topic, TopicID: protocol.UUID(t.TopicID).String()}
		for _, s := range spans {
			if wanted, ok := before.offsetIn(s); ok && wanted > s.end {
				return nil, fmt.Errorf("offset %d is beyond the end of %s, which is %d; name the partitions that have it, or use the position end to delete all records",
					wanted, topicIndex{topic, s.partition}, s.end)
			}
			plan.Partitions = append(plan.Partitions, PartitionDeletion{s.partition, s.start, s.at, s.end, s.at - s.start})
			plan.Records += s.at - s.start
		}
		return plan, nil
	})
}

// explainDeletion names the causes of POLICY_VIOLATION, because a DeleteRecords response has no message.
func explainDeletion(err error) error {
	if errors.Is(err, kerr.PolicyViolation) {
		return convert(err, "the topic is protected (klamm.policy.protected.topics) or mirrored, or its cleanup.policy lacks delete")
	}
	return convert(err, "")
}

func onlyCompacts(policy string) bool {
	return strings.Contains(policy, "compact") && !strings.Contains(policy, "delete")
}

// DeleteRecords deletes the records of a plan, and none that were produced since. If some
// partitions fail, the error names them, and the records of the others are deleted.
func (c *Client) DeleteRecords(ctx context.Context, plan *RecordDeletion) error {
	return c.run(ctx, func(ctx context.Context) error {
		t, err := c.topic(ctx, plan.Topic)
		if err != nil {
			return err
		}
		if protocol.UUID(t.TopicID).String() != plan.TopicID {
			return fmt.Errorf("topic %q was deleted and created again after the plan was made, so nothing was deleted", plan.Topic)
		}
		var offsets kadm.Offsets
		for _, p := range plan.Partitions {
			if p.NewStartOffset > p.StartOffset {
				offsets.AddOffset(plan.Topic, p.Partition, p.NewStartOffset, -1)
			}
		}
		if len(offsets) == 0 {
			return nil
		}
		results, err := c.adm.DeleteRecords(ctx, offsets)
		var failed []int32
		var first error
		for _, o := range offsets.Sorted() {
			if r, ok := results.Lookup(o.Topic, o.Partition); !ok || r.Err != nil {
				failed, first = append(failed, o.Partition), cmp.Or(first, r.Err, err, errors.New("the broker did not respond"))
			}
		}
		if first != nil {
			// run would replace an error that wraps a code of franz-go's, so it is converted first.
			return fmt.Errorf("the deletion failed in %d of %d partition(s) of %q, %v: %w", len(failed), len(offsets[plan.Topic]), plan.Topic, failed, explainDeletion(first))
		}
		return nil
	})
}
