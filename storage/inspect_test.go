package storage

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRunListsTheDamageThatAReadHasMetUntilItIsRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := fullReplica(t)
		r.store.cfg.ScrubInterval = 0
		go r.store.Run(t.Context(), nil)
		for _, offset := range []int64{3, 24} { // The second is in the active segment.
			r.flip(offset, 100, 1)
			s, err := r.Read(offset, 1, replicaEnd, true)
			check(t, err)
			if s.Verify() == nil {
				t.Fatalf("the damaged batch %d passes the verification", offset)
			}
			s.Release()
			time.Sleep(2 * inspectionPause)
			r.expectDamage(offset, offset+1)
			expectEqual(t, "the damaged logs", len(r.store.DamagedLogs()), 1)

			check(t, r.repair(fullReplica(t)))
			time.Sleep(2 * inspectionPause)
			expectEqual(t, "the logs that are watched after the repair", len(r.store.health.list()), 0)
		}
	})
}
