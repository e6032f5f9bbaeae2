package storage

import (
	"fmt"
	"testing"

	"github.com/klamm/klamm/storage/internal/checkpoint"
)

// offsetFieldsEnd is the end of the last offset delta in a batch's header.
const offsetFieldsEnd = 27

// The damage is in a header that the search for the cut may read, and nothing has noticed it yet.
func TestTruncationDoesNotCutAtADamagedHeader(t *testing.T) {
	const end = 25
	healthy := fullReplica(t)
	for damaged := int64(20); damaged <= end; damaged++ {
		for at := range offsetFieldsEnd {
			for _, bits := range []byte{0x01, 0x04, 0xff} {
				t.Run(fmt.Sprintf("offset %d, byte %d, bits %#x", damaged, at, bits), func(t *testing.T) {
					r := fullReplica(t)
					r.flip(damaged, at, bits)
					check(t, r.TruncateTo(end))
					r.appendFrom(end)
					r.scrub()
					check(t, r.repair(healthy))
					r.expectIntact()
				})
			}
		}
	}
}

func TestTruncationIntoAGapOfAHealthyLogFindsNoDamage(t *testing.T) {
	for end := int64(16); end <= 19; end++ {
		r := fullReplica(t, 16, 17, 18)
		check(t, r.TruncateTo(end))
		if damage, size := r.Damage(), r.Size(); len(damage) > 0 || r.LEO() != end || size != 16*replicaBatchBytes {
			t.Errorf("after a truncation to %d, the log ends at %d, and has %d bytes and the damage %v", end, r.LEO(), size, damage)
		}
	}
}

func TestEpochsAreRebuiltDespiteADamagedLength(t *testing.T) {
	r := fullReplica(t)
	closeStore(t, r.store, 1)
	r.flip(3, 11, 1)
	r.removeFiles(checkpoint.EpochsFile)
	r.open(r.mem.Kill())
	r.expectDamage(3, 4)
	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}
