package fetch

import (
	"context"
	"errors"
	"testing"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/protocol"
)

// A leader that may have been replaced checks with the controller before it returns
// OFFSET_OUT_OF_RANGE to a consumer (regression B027). A follower's leader epoch makes that check
// unnecessary.
func TestOutOfRangeIsConfirmed(t *testing.T) {
	for _, tc := range []struct {
		name     string
		catchUp  func(w *dataWorld) error // the effect of catching up
		code     protocol.Error
		caughtUp bool
		follow   bool // the fetch is a follower's
	}{
		{"it leads", func(*dataWorld) error { return nil }, protocol.ErrOffsetOutOfRange, true, false},
		{"another leads", func(w *dataWorld) error { w.Lead(datatest.TopicID("t", 1), 2); return nil }, protocol.ErrOffsetNotAvailable, true, false},
		{"the controller is unreachable", func(*dataWorld) error { return errors.New("no controller") }, protocol.ErrOffsetNotAvailable, true, false},
		{"a follower fetches", nil, protocol.ErrOffsetOutOfRange, false, true},
	} {
		w := newDataWorld(t)
		w.Topic("t", 1, 1, 1, 2)
		caughtUp := false
		w.OnCatchUp = func(context.Context) error {
			caughtUp = true
			return tc.catchUp(w)
		}
		req := datatest.FetchRequest(12, "t", 9)
		if tc.follow {
			req = w.replicaFetch("t", 9)
		}
		for _, wait := range []int32{0, 5000} {
			req.MaxWaitMillis, req.MinBytes = wait, 1
			p := w.fetchedPartition(req)
			if code := protocol.Error(p.ErrorCode); code != tc.code || caughtUp != tc.caughtUp {
				t.Errorf("%s: %v, caught up: %v", tc.name, code, caughtUp)
			}
			if tc.name == "another leads" {
				break
			}
		}
	}
	w := newDataWorld(t)
	w.Topic("t", 1, 1, 1, 2)
	w.OnCatchUp = func(context.Context) error { w.Lead(datatest.TopicID("t", 1), 2); return nil }
	if code := protocol.Error(w.fetchedPartition(datatest.FetchRequest(10, "t", 9)).ErrorCode); code != protocol.ErrNotLeaderForPartition {
		t.Errorf("an old consumer gets %v", code)
	}
}
