package admin

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// changingCoordinator has one group. Each of its Metadata responses names the next leader of the offsets topic.
type changingCoordinator struct{ leaders []int32 }

func (b *changingCoordinator) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.ListGroups.Int16() {
		return &kmsg.ListGroupsResponse{Groups: []kmsg.ListGroupsResponseGroup{{Group: "g"}}}, nil
	}
	topic := kmsg.MetadataResponseTopic{Partitions: offsetsPartitions{{Leader: b.leaders[0]}}}
	b.leaders = b.leaders[1:]
	return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{topic}}, nil
}

func TestGroupListIsIncompleteUnlessTheCoordinatorLeadsThroughout(t *testing.T) {
	tests := map[string]struct {
		leaders []int32
		want    error
	}{
		"it leads":            {[]int32{1, 1}, nil},
		"it learns that late": {[]int32{2, 1}, protocol.ErrNotCoordinator},
		"it is replaced":      {[]int32{1, 2}, protocol.ErrNotCoordinator},
	}
	for name, test := range tests {
		groups, err := listGroupsAt(t.Context(), &changingCoordinator{test.leaders}, 1, []int32{0})
		if len(groups) != 1 || !errors.Is(err, test.want) {
			t.Errorf("%s: got %v and %v, want one group and %v", name, groups, err, test.want)
		}
	}
}
