package liveness

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func TestOmittedBacklogsCountForEveryUndescribedPartition(t *testing.T) {
	topic := strings.Repeat("t", 249)
	var all []Backlog
	for i := range int32(MaxBacklogs + 2) {
		all = append(all, Backlog{Topic: topic, Partition: i, Behind: []protocol.NodeID{protocol.NodeID(i)}, Records: 1 << 60, NeedsLeader: true})
	}
	var tags kmsg.Tags
	TagBacklogs(&tags, all)
	got := BacklogsOf(&tags)
	for partition, want := range map[int32][]protocol.NodeID{7: {7}, MaxBacklogs: {MaxBacklogs, MaxBacklogs + 1}} {
		if behind := got.Behind(protocol.TopicPartition{Topic: topic, Partition: partition}); !slices.Equal(behind, want) {
			t.Errorf("in partition %d, brokers %v are behind, want %v", partition, behind, want)
		}
	}
}
