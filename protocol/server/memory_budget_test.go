package server

import (
	"testing"

	"github.com/klamm/klamm/internal/base/resources"
)

func TestLargeNodeReadsARequestBesideHundredsOfSlowOnes(t *testing.T) {
	memory := NewMemory(resources.Limits{MemoryBytes: 24 << 30}.Budget().RequestBytes)
	for admitted := range 501 {
		if !memory.eager.tryAcquire(int64(classSize(class(900 << 10)))) {
			t.Fatalf("only %d requests of 900 KiB get their buffers without a wait", admitted)
		}
	}
}
