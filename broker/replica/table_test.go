package replica

import (
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
)

func TestLookupDoesNotAllocate(t *testing.T) {
	m, want, topic := NewManager(Config{}, zerolog.Nop()), new(Partition), protocol.UUID{1}
	m.partitions.add(partitionKey{topic, 3}, want)
	allocations := testing.AllocsPerRun(10, func() {
		if got, _ := m.Partition(topic, 3); got != want {
			t.Errorf("got %p, want %p", got, want)
		}
		if _, ok := m.Partition(topic, 4); ok {
			t.Error("found a partition that was not added")
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}
