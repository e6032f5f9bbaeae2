package console

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/protocol"
)

func suggestions(id string, values []string) g.Node {
	return el("datalist", attrs("id", id), g.Map(values, func(value string) g.Node { return el("option", attrs("value", value)) }))
}

func (v *viewer) resetForm(ctx context.Context, q query) (heading, fields g.Node, _ error) {
	d, err := v.cluster.Group(ctx, q.Get("id"))
	if err != nil {
		return nil, nil, err
	}
	var topics []string
	for _, p := range d.Partitions {
		topics = append(topics, p.Topic)
	}
	return group(link("/groups", "Groups"), " / ", groupLink(d.ID), " / Reset offsets"), group(hidden("id", d.ID),
		g.If(len(d.Members) > 0, notice(warn, []string{"The group has " + counted(len(d.Members), "member") + ". Its offsets can be reset only while it has none."})),
		q.input("Move to", "to", "start, end, an offset, -N for the last N records, a time, or a duration such as 2h", g.Attr("required"), attrs("list", "positions")),
		q.input("Topic", "topic", "Leave it empty for all partitions in which the group has an offset.", attrs("list", "topics")),
		q.input("Partitions", "partitions", "Such as 0,3. Leave it empty for all of the topic."),
		suggestions("positions", []string{"start", "end"}), suggestions("topics", slices.Compact(topics))), nil
}

func (v *viewer) parseReset(ctx context.Context, q query) (admin.OffsetReset, error) {
	position, err := admin.ParsePosition(q.trimmed("to"), time.Now())
	reset := admin.OffsetReset{Group: q.Get("id"), To: &position}
	switch {
	case err != nil:
		return reset, badRequestf("%v", err)
	case q.trimmed("topic") == "" && q.trimmed("partitions") != "":
		return reset, badRequestf("Name the topic that the partitions belong to.")
	case q.trimmed("topic") == "":
		return reset, nil
	}
	t, err := v.cluster.Topic(ctx, q.trimmed("topic"))
	if err != nil {
		return reset, err
	}
	var partitions []int32
	for text := range strings.FieldsSeq(strings.ReplaceAll(q.Get("partitions"), ",", " ")) {
		p, err := choosePartition(t, text)
		if err != nil {
			return reset, err
		}
		partitions = append(partitions, p.Partition)
	}
	slices.Sort(partitions)
	reset.Topics = map[string][]int32{t.Name: slices.Compact(partitions)}
	return reset, nil
}

func (v *viewer) proposeReset(ctx context.Context, q query) (*proposal, error) {
	reset, err := v.parseReset(ctx, q)
	if err != nil {
		return nil, err
	}
	plan, err := v.cluster.PlanOffsetReset(ctx, reset)
	if err != nil {
		return nil, err
	} else if plan.NewGroup {
		return nil, notFoundf("The group %q does not exist.", clip(plan.Group))
	}
	page := to("/group", "id", plan.Group)
	return &proposal{
		question: "Reset the offsets of " + clip(plan.Group) + "?", verb: "Reset the offsets", cancel: page,
		details: func(q query) g.Node { return planDetails(q, plan) },
		apply: func(ctx context.Context) (string, g.Node, error) {
			return "Reset the offsets of " + clip(plan.Group), button(page, "Open the group"), v.applyReset(ctx, plan)
		},
	}, nil
}

// applyReset refuses a plan whose old offsets are out of date, because its effect is then not the confirmed one.
func (v *viewer) applyReset(ctx context.Context, plan *admin.OffsetPlan) error {
	d, err := v.cluster.Group(ctx, plan.Group)
	if err != nil {
		return err
	}
	offsets := map[protocol.TopicPartition]int64{}
	for _, p := range d.Partitions {
		offsets[protocol.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = p.Offset
	}
	for _, change := range plan.Changes {
		tp := protocol.TopicPartition{Topic: change.Topic, Partition: change.Partition}
		if now := sizeIn(offsets, tp); now != change.From {
			return failure{http.StatusConflict, "", fmt.Sprintf("The group's offset in %s has gone from %s to %s since the review, so nothing was reset. Review the reset again.",
				tp, number(change.From), number(now))}
		}
	}
	return v.cluster.ResetOffsets(ctx, plan)
}

func planDetails(q query, plan *admin.OffsetPlan) g.Node {
	var again, skipped int64
	for _, change := range plan.Changes {
		if change.From >= 0 {
			again, skipped = again+max(0, change.From-change.To), skipped+max(0, change.To-change.From)
		}
	}
	return group(
		g.If(plan.Omitted > 0, notice(warn, []string{"The reset leaves out " + counted(plan.Omitted, "partition") + " without an offset. To include those, name the topic."})),
		el("dl.tiles", tile("Partitions", number(len(plan.Changes))), tile("Offsets to read again", number(again)), alarmTile(warn, "Offsets to skip", int(skipped))),
		card(pagedTable(q, plan.Changes, []string{"Partition.name", "Old offset.num", "New offset.num", "Effect.text"}, func(change admin.OffsetChange) []any {
			effect := "no change"
			switch {
			case change.From < 0:
				effect = "first offset"
			case change.To < change.From:
				effect = "reads " + number(change.From-change.To) + " again"
			case change.To > change.From:
				effect = "skips " + number(change.To-change.From)
			}
			return []any{
				named(fmt.Sprint(change.Topic, "-", change.Partition)), number(change.From), el("strong", number(change.To)),
				group(effect, " ", g.If(change.Clamped, pill(warn, "limited to the log"))),
			}
		})))
}
