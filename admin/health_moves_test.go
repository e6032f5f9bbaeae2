package admin

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAddedReplicasAreNotMissing(t *testing.T) {
	// Broker 2 was added by a reassignment that a later one to broker 3 has replaced.
	move := Reassignment{From: []int32{1}, To: []int32{3}}
	for _, c := range []struct {
		isr         []int32
		underMinISR []string
	}{{[]int32{1}, nil}, {[]int32{2}, []string{"t-0"}}} {
		p := kmsg.MetadataResponseTopicPartition{Leader: c.isr[0], Replicas: []int32{3, 1, 2}, ISR: c.isr}
		var h Health
		topics := []topicMetadata{{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{p}}}
		h.checkPartitions(topics, map[topicIndex]Reassignment{{"t", 0}: move}, map[string]int{"t": 2})
		if !slices.Equal(h.UnderMinISR, c.underMinISR) || len(h.UnderReplicated) > 0 {
			t.Errorf("with the ISR %v: under min ISR %v, under-replicated %v", c.isr, h.UnderMinISR, h.UnderReplicated)
		}
	}
}
