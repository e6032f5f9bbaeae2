package replica

import (
	"testing"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
)

func TestOnlyRepeatedReportsWaitForTheNextHeartbeat(t *testing.T) {
	var s reportSet
	partitions := make([]Partition, 2*logreport.MaxLogs+1)
	for i := range partitions {
		partitions[i].tp = protocol.TopicPartition{Partition: int32(i)}
		s.put(&partitions[i], true, false)
	}
	heartbeat := func(logs int, partial, unsent bool) {
		t.Helper()
		if batch, got, _ := s.next(); len(batch) != logs || got != partial || s.hasUnsent() != unsent {
			t.Fatalf("%d logs, partial %v, unsent %v; want %d, %v, %v", len(batch), got, s.hasUnsent(), logs, partial, unsent)
		}
	}
	heartbeat(logreport.MaxLogs, true, true)
	heartbeat(logreport.MaxLogs, true, true)
	heartbeat(1, true, false)
	heartbeat(logreport.MaxLogs, true, false)

	// All but the last partition get a leader in the middle of a round.
	for i := range len(partitions) - 1 {
		s.put(&partitions[i], false, false)
	}
	heartbeat(1, false, false)
}
