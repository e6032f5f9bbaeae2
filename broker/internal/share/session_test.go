package share

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
)

func partitions(indexes ...int32) (ids []sharestate.Partition) {
	for _, index := range indexes {
		ids = append(ids, sharestate.Partition{Index: index})
	}
	return ids
}

func newTestService() *Service {
	return New(Config{Share: config.Share{MaxSessions: 2}, SessionPartitions: 4, Static: config.FromMap(nil)}, zerolog.Nop())
}

// expecter returns a function that checks the error of Open or Continue.
func expecter(t *testing.T) func(want error) func(*Session, error) *Session {
	return func(want error) func(*Session, error) *Session {
		return func(x *Session, err error) *Session {
			if t.Helper(); !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
			return x
		}
	}
}

func TestSessionsAndTheirPartitionsAreLimited(t *testing.T) {
	s, expect := newTestService(), expecter(t)
	a := expect(nil)(s.Open(t.Context(), "g", "a", partitions(0, 1, 1)))
	expect(protocol.ErrShareSessionLimitReached)(s.Open(t.Context(), "other", "b", partitions(0, 1, 2)))
	b := expect(nil)(s.Open(t.Context(), "g", "b", partitions(0, 1)))
	expect(protocol.ErrShareSessionLimitReached)(s.Open(t.Context(), "g", "c", nil))
	expect(protocol.ErrShareSessionLimitReached)(s.Continue("g", "a", 1, partitions(2), nil))
	expect(nil)(s.Continue("g", "a", 1, partitions(1), partitions(0)))
	expect(nil)(s.Continue("g", "a", 2, partitions(2), nil))
	a.Close()
	b.Close()
	if stats := s.Stats(); stats.Sessions != 0 || stats.SessionPartitions != 0 || len(s.groups) != 0 {
		t.Errorf("%+v and %d groups are left", stats, len(s.groups))
	}
}

func TestSessionEpochWrapsAround(t *testing.T) {
	s, expect := newTestService(), expecter(t)
	expect(nil)(s.Open(t.Context(), "g", "a", nil)).epoch = math.MaxInt32
	expect(protocol.ErrInvalidShareSessionEpoch)(s.Continue("g", "a", 1, nil, nil))
	expect(nil)(s.Continue("g", "a", math.MaxInt32, nil, nil))
	expect(nil)(s.Continue("g", "a", 1, nil, nil))
}

func TestSessionEndsOnlyWithItsOwnConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, expect := newTestService(), expecter(t)
		first, closeFirst := context.WithCancel(t.Context())
		second, closeSecond := context.WithCancel(t.Context())
		expect(nil)(s.Open(first, "g", "a", partitions(0)))
		expect(nil)(s.Open(second, "g", "a", partitions(0)))
		closeFirst()
		synctest.Wait()
		expect(nil)(s.Continue("g", "a", 1, nil, nil))
		closeSecond()
		synctest.Wait()
		expect(protocol.ErrShareSessionNotFound)(s.Continue("g", "a", 2, nil, nil))
		if stats := s.Stats(); stats.Evictions != 1 || stats.SessionPartitions != 0 {
			t.Errorf("%+v", stats)
		}
	})
}

func TestOnlyTheLatestFetchOfASessionWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLetterTest(t)
		s.sessionPartitions.most = 1
		topic, _ := s.image.Load().Topic("dlq.online")
		id := sharestate.Partition{TopicID: topic.ID}
		x := expecter(t)(nil)(s.Open(t.Context(), "g", "a", []sharestate.Partition{id}))
		x.group.partitions[id] = newPartition(s.Service, x.group, id, nil, 0) // its state is never loaded
		var waiting [3]atomic.Bool
		for i := range waiting {
			acquire := x.Fetch(FetchRequest{MaxRecords: 1, MaxBytes: 1, Deadline: time.Now().Add(time.Hour), Authorized: func(string) bool { return true }})
			waiting[i].Store(true)
			go func() {
				acquire(t.Context())
				waiting[i].Store(false)
			}()
			synctest.Wait()
			if !waiting[i].Load() || i > 0 && waiting[i-1].Load() {
				t.Fatalf("fetch %d must wait, and the one before it must return", i)
			}
		}
		x.Close()
		if synctest.Wait(); waiting[2].Load() {
			t.Error("a fetch waits after its session has closed")
		}
	})
}

func TestFloodOfGroupsLeavesARunningApplicationItsSessions(t *testing.T) {
	for _, flood := range []struct {
		name func(i int) string
		// want is the result of a further session, for which the flood's names must show that they belong together.
		want error
	}{
		{func(i int) string { return fmt.Sprint("tmp-", i) }, nil},
		{func(i int) string { return strings.Repeat("t", i+1) }, protocol.ErrShareSessionLimitReached},
	} {
		s, expect := New(Config{Share: config.Share{MaxSessions: 100}, Static: config.FromMap(nil)}, zerolog.Nop()), expecter(t)
		for i := range 20 {
			expect(nil)(s.Open(t.Context(), "billing", fmt.Sprint(i), nil))
		}
		for i := range 200 {
			if _, err := s.Open(t.Context(), flood.name(i), "m", nil); (err == nil) != (i < 80) {
				t.Fatalf("session %d of the flood: %v", i, err)
			}
		}
		for i := range 20 {
			expect(nil)(s.Continue("billing", fmt.Sprint(i), 1, nil, nil))
		}
		for i := range 12 {
			expect(flood.want)(s.Open(t.Context(), "billing", fmt.Sprint("further", i), nil))
		}
		expect(protocol.ErrShareSessionLimitReached)(s.Open(t.Context(), "billing", "beyond the eighth", nil))
	}
}

func TestLargestApplicationRestartsAfterOthersHaveExceededTheLimit(t *testing.T) {
	s, expect := New(Config{Share: config.Share{MaxSessions: 80}, Static: config.FromMap(nil)}, zerolog.Nop()), expecter(t)
	var sessions []*Session
	for i := range 70 {
		sessions = append(sessions, expect(nil)(s.Open(t.Context(), "orders", fmt.Sprint(i), nil)))
	}
	for i := range 19 {
		expect(nil)(s.Open(t.Context(), "billing", fmt.Sprint(i), nil))
	}
	sessions[0].Close()
	expect(nil)(s.Open(t.Context(), "billing", "during the restart", nil))
	for _, x := range sessions {
		x.Close()
	}
	for i := range 70 {
		expect(nil)(s.Open(t.Context(), "orders", fmt.Sprint(i), nil))
	}
	expect(protocol.ErrShareSessionLimitReached)(s.Open(t.Context(), "orders", "further", nil))
}
