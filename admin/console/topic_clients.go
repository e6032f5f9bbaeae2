package console

import (
	"context"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
)

// groupInTopic returns a group with only its partitions of a topic, and its lag in those.
func groupInTopic(whole *admin.Group, t *admin.Topic) *admin.Group {
	part := &admin.Group{GroupSummary: whole.GroupSummary, Members: whole.Members, Problems: whole.Problems}
	hasOffset := map[int32]bool{}
	for _, p := range whole.Partitions {
		if p.Topic == t.Name {
			part.Partitions, part.Lag, hasOffset[p.Partition] = append(part.Partitions, p), part.Lag+max(0, p.Lag), p.Offset >= 0
		}
	}
	for _, p := range t.Partitions {
		if p.HighWatermark != 0 && !hasOffset[p.Partition] {
			part.PartitionsWithoutOffset++
		}
	}
	return part
}

func (v *viewer) topicGroups(ctx context.Context, q query, t *admin.Topic) (g.Node, error) {
	groups, problems, err := v.describeGroups(ctx)
	if err != nil {
		return nil, err
	}
	var readers []*admin.Group
	incomplete := 0
	for _, whole := range groups {
		if part := groupInTopic(whole, t); len(part.Partitions) > 0 {
			readers = append(readers, part)
		} else if len(whole.Problems) > 0 {
			incomplete++
		}
	}
	if incomplete > 0 {
		problems = append(problems, "Groups that could not be described completely, and may also read this topic: "+number(incomplete))
	}
	v.lags.Load().active.sort(readers)
	return group(notice(warn, problems), card(el("div.bar", muted("These groups have an offset or an assignment in the topic.")),
		pagedTable(q, readers, []string{"Group.name", "Type", "State", "Members.num", "Partitions.num", "Lag in this topic.num"}, groupCells))), nil
}

func (v *viewer) topicProducers(ctx context.Context, q query, topic string) (g.Node, error) {
	described, err := v.cluster.Producers(ctx, topic)
	if err != nil {
		return nil, err
	}
	columns := []string{"Producer ID", "Epoch", "Partition", "Last sequence.num", "Last timestamp", "Open transaction"}
	return group(notice(warn, described.Problems), card(
		el("div.bar", muted("Brokers track only idempotent and transactional producers, and remember them after they disconnect.")),
		pagedTable(q, described.Producers, columns, func(p admin.ProducerState) []any {
			open := link(to("/records", "name", topic, "partition", p.Partition, "from", p.TransactionStart), "since offset ", number(p.TransactionStart))
			return []any{p.ID, p.Epoch, p.Partition, number(p.LastSequence), exactTime(p.LastTimestampMs), choose(p.TransactionStart < 0, g.Text("–"), open)}
		}))), nil
}
