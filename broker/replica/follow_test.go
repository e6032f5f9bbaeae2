package replica

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// following returns a partition on broker 1 that follows broker 2 in leader epoch 3.
func following(log *fakeLog, events *recordedEvents) *Partition {
	p := newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &TopicConfig{}, events)
	p.become(registration(2, 3, 1, 2), actionFollow, log, 0)
	return p
}

func position(t *testing.T, p *Partition) Position {
	t.Helper()
	at, ok := p.Position()
	if !ok {
		t.Fatal("the partition does not follow")
	}
	return at
}

// A follower adopts the leader's records, high watermark and log start offset, but no offset beyond
// its LEO.
func TestFollow(t *testing.T) {
	log := &fakeLog{}
	p := following(log, &recordedEvents{})
	at := position(t, p)
	if want := (Position{Leader: 2, LeaderEpoch: 3, LastEpoch: -1}); at != want {
		t.Fatalf("position %+v, want %+v", at, want)
	}
	if err := p.AppendAsFollower(at, records(5), 9, 7); err != nil {
		t.Fatal(err)
	}
	wantHighWatermark(t, p, log, 5)
	if log.start != 5 {
		t.Errorf("log start %d, want 5", log.start)
	}
	// A leader with a lower high watermark does not lower the follower's. An empty response does
	// not change the last fetched epoch (regression B042).
	before := position(t, p)
	if err := p.AppendAsFollower(before, nil, 2, 0); err != nil {
		t.Fatal(err)
	}
	wantHighWatermark(t, p, log, 5)
	if at := position(t, p); at.LastEpoch != before.LastEpoch || at.LastEpoch < 0 || at.Offset != before.Offset {
		t.Errorf("position %+v after an empty response, before %+v", at, before)
	}
}

// A response for another position, leader epoch or role changes nothing (regression B044).
func TestStaleResponseChangesNothing(t *testing.T) {
	log := &fakeLog{}
	p := following(log, &recordedEvents{})
	at := position(t, p)
	refused := func(what string) {
		t.Helper()
		for name, err := range map[string]error{
			"append": p.AppendAsFollower(at, records(1), 0, 0), "truncate": p.Truncate(at, 0, 0), "start over": p.StartOver(at, 4),
		} {
			if !errors.Is(err, protocol.ErrFencedLeaderEpoch) {
				t.Errorf("%s: %s: %v", what, name, err)
			}
		}
	}
	if err := p.AppendAsFollower(at, records(2), 0, 0); err != nil {
		t.Fatal(err)
	}
	refused("another position")
	at = position(t, p)
	p.become(registration(2, 4, 1, 2), actionFollow, log, 0)
	refused("another epoch")
	at = position(t, p)
	p.become(registration(1, 5, 1, 2), actionLead, log, 0)
	refused("another role")
	if log.leo != 2 {
		t.Errorf("log end %d, want 2", log.leo)
	}
}

// A partition that moves to another fetcher can get two responses for one position. The log may have been truncated
// after the first, and have reached the same offset again with the leader's records.
func TestLateDivergenceKeepsTheRecordsThatReplacedTheDivergedOnes(t *testing.T) {
	log, events := &fakeLog{leo: 5, epochs: []protocol.LeaderEpoch{1}, starts: []int64{0}}, &recordedEvents{}
	p := following(log, events)
	diverged := position(t, p)
	if err := p.Truncate(diverged, 1, 4); err != nil {
		t.Fatal(err)
	}
	committed := batch.Batch(records(1))
	committed.SetBaseOffset(4)
	committed.SetLeaderEpoch(3)
	if err := p.AppendAsFollower(position(t, p), committed, 5, 0); err != nil {
		t.Fatal(err)
	}
	wantError(t, "the second response", p.Truncate(diverged, 1, 4), errStalePosition)
	if log.leo != 5 || len(events.lostAt) > 0 {
		t.Errorf("log end %d, lost %v", log.leo, events.lostAt)
	}
}

// A truncation keeps the high watermark within the log, and reports the committed records that it
// removes.
func TestTruncate(t *testing.T) {
	events := &recordedEvents{}
	log := &fakeLog{}
	p := following(log, events)
	if err := p.AppendAsFollower(position(t, p), records(5), 3, 0); err != nil {
		t.Fatal(err)
	}
	log.epochs, log.starts = []protocol.LeaderEpoch{1, 2}, []int64{0, 4}
	if err := p.Truncate(position(t, p), 1, 9); err != nil { // the leader has more records of epoch 1
		t.Fatal(err)
	}
	if log.leo != 4 || len(events.lostAt) > 0 {
		t.Errorf("log end %d, lost %v", log.leo, events.lostAt)
	}
	if err := p.Truncate(position(t, p), 1, 2); err != nil {
		t.Fatal(err)
	}
	wantHighWatermark(t, p, log, 2)
	if !slices.Equal(events.lostAt, []int64{2}) || !slices.Equal(events.truncatedAt, []int64{4, 2}) {
		t.Errorf("lost %v, truncated %v", events.lostAt, events.truncatedAt)
	}
	if err := p.StartOver(position(t, p), 40); err != nil {
		t.Fatal(err)
	}
	wantHighWatermark(t, p, log, 40)
}

// TestDivergence checks the truncation offset (KIP-101, KIP-279) for the epoch end offsets that a
// leader may return.
func TestDivergence(t *testing.T) {
	log := &fakeLog{leo: 20, epochs: []protocol.LeaderEpoch{1, 3, 5}, starts: []int64{0, 8, 15}}
	for _, tc := range []struct {
		name  string
		epoch protocol.LeaderEpoch
		end   int64
		want  int64
	}{
		{"the other has less of the epoch", 3, 10, 10},
		{"the other has more of the epoch", 3, 18, 15},
		{"the other knows only an epoch that is not here", 4, 12, 15},
		{"an epoch below all that are here", 0, 0, 0},
		{"the newest epoch", 5, 17, 17},
	} {
		if got := divergence(tc.epoch, tc.end, log.EndOffsetFor); got != tc.want {
			t.Errorf("%s: %d, want %d", tc.name, got, tc.want)
		}
	}
}

// A follower is caught up now if it fetches at the leader's LEO. It was caught up at its previous
// fetch if it has reached the LEO of that time.
func TestFollowerCaughtUpTime(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	f := follower{id: 2, leo: unknownLEO}
	f.recordFetch(0, 10, 1, at(1))
	if !f.caughtUp.IsZero() {
		t.Errorf("caught up at %v with nothing of 10", f.caughtUp)
	}
	f.recordFetch(10, 20, 1, at(2))
	if f.caughtUp != at(1) {
		t.Errorf("caught up at %v, want the fetch before", f.caughtUp)
	}
	f.recordFetch(15, 30, 1, at(3)) // below the LEO at the previous fetch
	if f.caughtUp != at(1) {
		t.Errorf("caught up at %v, want still the first", f.caughtUp)
	}
	f.recordFetch(30, 30, 1, at(4))
	if f.caughtUp != at(4) {
		t.Errorf("caught up at %v, want now", f.caughtUp)
	}
}

// observedLog calls a function during a truncation.
type observedLog struct {
	partitionLog
	during func()
}

func (l observedLog) TruncateTo(offset int64) error {
	l.during()
	return l.partitionLog.TruncateTo(offset)
}

func TestTruncationDoesNotBlockRequests(t *testing.T) {
	log := &fakeLog{leo: 5, epochs: []protocol.LeaderEpoch{1}, starts: []int64{0}}
	p := following(log, &recordedEvents{})
	free := false
	p.log = observedLog{log, func() {
		if free = p.mu.TryLock(); free {
			p.mu.Unlock()
		}
	}}
	if err := p.Truncate(position(t, p), 1, 2); err != nil || !free || log.leo != 2 {
		t.Errorf("error %v, partition lock free %v, log end offset %d", err, free, log.leo)
	}
}
