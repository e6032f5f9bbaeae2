package admin

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestReassignmentsHaveOldAndNewReplicas(t *testing.T) {
	list := kmsg.NewPtrListPartitionReassignmentsResponse()
	for _, p := range []struct {
		topic                      string
		partition                  int32
		replicas, adding, removing string
	}{
		{"t", 1, "3,4,1,2", "3,4", "1,2"},
		{"t", 0, "5,1,2", "5", "2"},
		{"a", 0, "1,2,3,4", "3,4", "2,4"}, // 4 is from an earlier target
		{"b", 0, "2,1", "-", "1"},
	} {
		one := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
		one.Partition, one.Replicas, one.AddingReplicas, one.RemovingReplicas = p.partition, ids(t, p.replicas), ids(t, p.adding), ids(t, p.removing)
		topic := kmsg.NewListPartitionReassignmentsResponseTopic()
		topic.Topic, topic.Partitions = p.topic, append(topic.Partitions, one)
		list.Topics = append(list.Topics, topic)
	}
	var got []string
	for _, m := range partitionsMoving(list) {
		var added []int32
		for _, c := range m.Copies {
			added = append(added, c.Broker)
		}
		got = append(got, fmt.Sprint(m.Topic, m.Partition, m.From, m.To, added))
	}
	want := []string{"a0 [1 2] [1 3] [3]", "b0 [2 1] [2] []", "t0 [1 2] [5 1] [5]", "t1 [1 2] [3 4] [3 4]"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
