package group

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestUnassignedNewTopicStartsARebalance(t *testing.T) {
	for _, tt := range []struct {
		created  string
		assigned []int32
		want     state
	}{
		{"t", nil, preparing},
		{"t", []int32{0}, stable},
		{"other", nil, stable},
	} {
		for _, beforeSync := range []bool{true, false} {
			m, now := limitedMachine(nil), time.Time{}
			join := joinOf("g", "c", 3)
			join.Request.Protocols[0].Metadata = (&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}).AppendTo(nil)
			m.Handle(now, 1, join)
			m.Handle(now, 0, initialDelay{group: "g"})
			created := TopicsCreated{Topics: map[string]struct{}{tt.created: {}}}
			if beforeSync {
				m.Handle(now, 0, created)
			}
			assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: tt.assigned}}}
			m.Handle(now, 2, Sync{&kmsg.SyncGroupRequest{
				Group: "g", Generation: 1, MemberID: "c-1",
				GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: "c-1", MemberAssignment: assignment.AppendTo(nil)}},
			}}).Then(nil)
			if !beforeSync {
				m.Handle(now, 0, created)
			}
			if got := m.groups["g"].state; got != tt.want {
				t.Errorf("%+v, created before SyncGroup %v: the group is %s", tt, beforeSync, got)
			}
		}
	}
}
