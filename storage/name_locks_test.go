package storage

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/klamm/klamm/storage/vfs"
)

func TestEndOfAMoveDelaysOnlyChangesOfItsPartition(t *testing.T) {
	withSyncedStore(t, func(t *testing.T, s *syncedStore) {
		moved, deleted := tp("synced", 0), make(chan error, 1)
		future, err := s.CreateFuture(moved, s.dirs[1])
		check(t, err)
		check(t, s.Replace(moved, future, func(replace func() error) error {
			go func() { deleted <- s.Delete(moved) }()
			synctest.Wait()
			s.create(tp("other", 0), 0)
			check(t, s.SetAside(tp("synced", 1)))
			if len(deleted) > 0 {
				t.Error("the deletion has not waited for the move")
			}
			return replace()
		}))
		check(t, <-deleted)
		if _, exists := s.Get(moved); exists {
			t.Error("the moved log was not deleted")
		}
	})
}

func TestTruncationFreesSegmentsWithoutTheLogsLock(t *testing.T) {
	withSyncedStore(t, func(t *testing.T, s *syncedStore) {
		l, removed := s.logs[0], 0
		s.mem.SetHook(func(op vfs.Op) error {
			if op.Kind == "remove" && strings.Contains(op.Path, ".log") && l.mu.TryLock() {
				l.mu.Unlock()
				removed++
			}
			return nil
		})
		check(t, l.TruncateFullyAndStartAt(0))
		if removed != 1 {
			t.Errorf("%d segments were removed without the lock, want 1", removed)
		}
	})
}

func TestNamesThatDifferOnlyInCaseAreSetAsideTogether(t *testing.T) {
	withSyncedStore(t, func(t *testing.T, s *syncedStore) {
		s.create(tp("Synced", 0), 0)
		check(t, s.SetAsideAll(tp("Synced", 0), tp("synced", 0)))
		s.create(tp("synced", 0), 0)
		if _, exists := s.Get(tp("Synced", 0)); exists {
			t.Error("the log was not set aside")
		}
	})
}
