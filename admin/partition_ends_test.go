package admin

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFirstPartitions(t *testing.T) {
	three := topicMetadata{Partitions: make([]kmsg.MetadataResponseTopicPartition, 3)}
	for limit, want := range map[int][]int{0: nil, 2: {2}, 3: {3}, 4: {3, 1}, 7: {3, 3}} {
		var got []int
		for _, topic := range firstPartitions([]topicMetadata{three, three}, limit) {
			got = append(got, len(topic.Partitions))
		}
		if !slices.Equal(got, want) {
			t.Errorf("limit %d: the topics have %v partitions, want %v", limit, got, want)
		}
	}
}
