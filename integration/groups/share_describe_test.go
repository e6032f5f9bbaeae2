//go:build integration

package groups

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/protocol"
)

func TestShareGroupsOfOneRequestShareTheirBarriers(t *testing.T) {
	t.Parallel()
	const groups, records = 120, 200
	w := harness.NewWorld(t, harness.StartLed(t, 2, shareSettings()...))
	// The groups' coordinator has to ask another broker for their state.
	w.CreateOn(protocol.OffsetsTopic, []int32{1, 2})
	w.CreateOn(protocol.ShareGroupStateTopic, []int32{2, 1})
	q := queueIn(w)
	q.put(records)
	describe := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for i := range groups {
		reset := &kmsg.AlterShareGroupOffsetsRequest{GroupID: fmt.Sprint("group-", i), Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: q.name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: int64(i)}},
		}}}
		_, err := grouptest.Ask(w, reset.GroupID, reset, func(r *kmsg.AlterShareGroupOffsetsResponse) int16 { return r.ErrorCode })
		check.NoError(t, err)
		describe.Groups = append(describe.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: reset.GroupID})
	}
	describe.Groups = append(describe.Groups, describe.Groups[0])

	before := w.Count(protocol.ShareGroupStateTopic)
	resp := harness.AskAt[*kmsg.DescribeShareGroupOffsetsResponse](w, 1, describe)
	for i, g := range describe.Groups {
		p, want := resp.Groups[i].Topics[0].Partitions[0], int64(i%groups)
		if resp.Groups[i].GroupID != g.GroupID || p.StartOffset != want || p.Lag != records-want {
			t.Errorf("%s is described as %+v, want the start offset %d", g.GroupID, resp.Groups[i], want)
		}
	}
	if barriers := w.Count(protocol.ShareGroupStateTopic) - before; barriers >= groups {
		t.Errorf("the description of %d groups wrote %d barriers", groups, barriers)
	}
}
