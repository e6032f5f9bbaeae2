package sharedsync

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// volume counts the syncs of a running Flusher that needs two logs.
type volume struct {
	*Flusher
	syncs    int
	syncTime time.Duration
	err      error
}

func withVolume(t *testing.T, test func(t *testing.T, v *volume, a, b *Member)) {
	synctest.Test(t, func(t *testing.T) {
		v := &volume{}
		v.Flusher = New(Config{
			MinLogs: 2,
			Backlog: new(Backlog),
			Paused:  func(_, _ time.Duration) {},
			Sync: func() error {
				v.syncs++
				time.Sleep(v.syncTime)
				return v.err
			},
		})
		go v.Run(t.Context())
		synctest.Wait()
		test(t, v, &Member{Flusher: v.Flusher}, &Member{Flusher: v.Flusher})
	})
}

// expectAfterAwait waits for the round of a log's append, and checks what it has covered.
func (v *volume) expectAfterAwait(t *testing.T, m *Member, end, syncedTo int64, syncs int) {
	t.Helper()
	m.RoundFor(end).Await()
	synctest.Wait()
	if m.SyncedTo() != syncedTo || v.syncs != syncs {
		t.Errorf("the log is synced to %d after %d syncs, want %d after %d", m.SyncedTo(), v.syncs, syncedTo, syncs)
	}
}

func TestRoundCountsEachLogOnceUntilItWithdraws(t *testing.T) {
	withVolume(t, func(t *testing.T, v *volume, a, b *Member) {
		a.Queue(1, 10)
		a.Queue(2, 10)
		v.expectAfterAwait(t, a, 2, 0, 0)
		b.Queue(5, 10)
		b.Flushed(5)
		v.expectAfterAwait(t, a, 2, 0, 0)
		b.Queue(6, 10)
		b.Reset()
		v.expectAfterAwait(t, a, 2, 0, 0)
		b.Queue(4, 10)
		b.Flushed(3)
		v.expectAfterAwait(t, a, 1, 2, 1)
		if b.SyncedTo() != 4 || b.RoundFor(4) != nil || b.RoundFor(5) != nil {
			t.Errorf("the other log is synced to %d, or still has a round", b.SyncedTo())
		}
		if b.Reset(); b.SyncedTo() != 0 {
			t.Error("a truncated log still counts as synced")
		}
	})
}

func TestFailedSyncEndsTheSharing(t *testing.T) {
	withVolume(t, func(t *testing.T, v *volume, a, b *Member) {
		v.err = errors.New("input/output error")
		for end := range int64(2) {
			a.Queue(end+1, 10)
			b.Queue(end+1, 10)
			v.expectAfterAwait(t, a, end+1, 0, 1)
			v.err = nil
		}
	})
}

func TestCallersStopWaitingForASlowSync(t *testing.T) {
	withVolume(t, func(t *testing.T, v *volume, a, b *Member) {
		v.syncTime = time.Second
		a.Queue(1, 10)
		b.Queue(1, 10)
		began := time.Now()
		v.expectAfterAwait(t, a, 1, 0, 1)
		if waited := time.Since(began); waited != baseTimeout+2*timeoutPerLog {
			t.Errorf("the caller has waited for %v", waited)
		}
		time.Sleep(time.Second)
		if a.SyncedTo() != 1 {
			t.Error("the late sync does not count")
		}
	})
}

func TestLogThatIsCopiedInBulkPreventsASharedSync(t *testing.T) {
	withVolume(t, func(t *testing.T, v *volume, a, b *Member) {
		a.Queue(1, maxBacklogBytes)
		a.Queue(2, 2*maxBacklogBytes)
		b.Queue(1, 10)
		v.expectAfterAwait(t, b, 1, 0, 0)
	})
}
