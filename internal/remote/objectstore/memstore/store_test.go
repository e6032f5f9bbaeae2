package memstore

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/storetest"
)

func TestConformance(t *testing.T) {
	storetest.Run(t, func(*testing.T) objectstore.Store { return New().Client("1") })
}

func TestFaults(t *testing.T) {
	for faults, want := range map[Faults]struct {
		err        error
		now, later string
		takes      time.Duration
	}{
		{Down: true}:           {err: ErrInjected},
		{LoseRequest: 1}:       {err: ErrInjected},
		{LoseResponse: 1}:      {err: ErrInjected, now: "k"},
		{Hang: 1}:              {err: ErrInjected, takes: 15 * time.Second},
		{SlowDown: 1}:          {err: objectstore.ErrSlowDown},
		{LandLate: 1}:          {err: ErrInjected, later: "k"},
		{Repeat: 1}:            {now: "k", later: "k"},
		{Latency: time.Second}: {now: "k", takes: time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			t.Logf("%+v", faults)
			s, start := New(), time.Now()
			s.Client("1").SetFaults(faults)
			storetest.WantError(t, s.Client("1").Put(t.Context(), "k", objectstore.Bytes(nil)), want.err)
			if got := time.Since(start); got != want.takes {
				t.Errorf("Put took %v, want %v", got, want.takes)
			}
			storetest.WantKeys(t, s.Client("2"), objectstore.Query{}, want.now)
			storetest.WantError(t, s.Delete(t.Context(), "k"), nil)
			time.Sleep(5 * time.Second)
			storetest.WantKeys(t, s, objectstore.Query{}, want.later)
		})
	}
}

func TestSeedDecidesFaults(t *testing.T) {
	run := func(seed uint64) (history string) {
		synctest.Test(t, func(t *testing.T) {
			s := New()
			s.Seed(seed)
			s.SetFaults(Faults{LoseRequest: 0.5, Delay: time.Second})
			for range 20 {
				history += fmt.Sprint(s.Client("1").Delete(t.Context(), "k"), time.Now().UnixNano())
			}
		})
		return history
	}
	if first := run(1); first != run(1) || first == run(2) {
		t.Error("the history does not follow from the seed")
	}
}

func TestHookHoldsOneClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New()
		s.SetHook(func(_ context.Context, r Request) error {
			if r == (Request{"1", Put, "k"}) {
				s.Client("1").Hold()
			}
			return nil
		})
		go storetest.Put(t, s.Client("1"), "k", "a")
		synctest.Wait()
		storetest.Put(t, s, "same", "b")
		storetest.Put(t, s, "same", "b")
		storetest.WantKeys(t, s.Direct(), objectstore.Query{}, "same")
		s.Client("1").Release()
		synctest.Wait()
		storetest.WantKeys(t, s.Client("2"), objectstore.Query{}, "k,same")
		storetest.Put(t, s, "k", "c")
		if !slices.Equal(s.Conflicts(), []string{"k"}) || s.Counts() != (Counts{Puts: 4, Lists: 1, Uploaded: 4}) || s.Client("2").Counts() != (Counts{Lists: 1}) {
			t.Errorf("conflicts %v, counts %+v and %+v", s.Conflicts(), s.Counts(), s.Client("2").Counts())
		}
	})
}

func TestArchiveAndCorrupt(t *testing.T) {
	s := New()
	storetest.Put(t, s, "k", "abc")
	if s.Archive("other") || s.Corrupt("k", 3) || !s.Corrupt("k", 1) {
		t.Error("the results do not say what exists")
	}
	if got, err := storetest.Read(t.Context(), s, "k", 0, objectstore.ToEnd); got != "a\x9dc" {
		t.Errorf("read %q, %v", got, err)
	}
	s.Archive("k")
	_, err := storetest.Read(t.Context(), s, "k", 0, 1)
	storetest.WantError(t, err, objectstore.ErrArchived)
	if listed, err := s.List(t.Context(), objectstore.Query{}); len(listed) != 1 || !listed[0].Archived {
		t.Errorf("listed %+v, %v", listed, err)
	}
	storetest.Put(t, s, "k", "abc")
	if got, err := storetest.Read(t.Context(), s, "k", 0, objectstore.ToEnd); got != "abc" || len(s.Conflicts()) > 0 {
		t.Errorf("after another Put, read %q, %v, with the conflicts %v", got, err, s.Conflicts())
	}
}
