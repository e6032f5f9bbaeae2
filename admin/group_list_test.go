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
		broker := &changingCoordinator{test.leaders}
		groups, err := listGroupsAt(t.Context(), broker, 1, func() error { return checkLeads(t.Context(), broker, 1, []int32{0}) })
		if len(groups) != 1 || !errors.Is(err, test.want) {
			t.Errorf("%s: got %v and %v, want one group and %v", name, groups, err, test.want)
		}
	}
}

// brokerList is a broker that lists these brokers.
type brokerList []kmsg.MetadataResponseBroker

func (l brokerList) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	return &kmsg.MetadataResponse{Brokers: l}, nil
}

func TestCoordinatorThatStillListsAFencedBrokerIsBehind(t *testing.T) {
	running := brokerList{{NodeID: 1}, {NodeID: 2}}
	if err := checkKnowsFencings(t.Context(), brokerList{{NodeID: 2}, {NodeID: 1}}, running); err != nil {
		t.Errorf("with the same brokers: %v", err)
	}
	err := checkKnowsFencings(t.Context(), brokerList{{NodeID: 1}, {NodeID: 2}, {NodeID: 3}}, running)
	if !errors.Is(err, protocol.ErrNotCoordinator) {
		t.Errorf("with a fenced broker: got %v, want NOT_COORDINATOR", err)
	}
}
