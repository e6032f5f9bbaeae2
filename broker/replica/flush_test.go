package replica

import (
	"errors"
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

func flushing() TopicConfig {
	return TopicConfig{Log: storage.LogConfig{FlushMessages: 1}}
}

// With flush.messages=1, a follower must sync before it reports its position. That includes the
// records that recovery has found.
func TestFollowerFlushes(t *testing.T) {
	log, config := &fakeLog{leo: 2}, flushing()
	p := newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &config, &recordedEvents{})
	p.become(registration(2, 0, 1, 2), actionFollow, log, 0)
	want := func(due bool) Position {
		t.Helper()
		if got := p.FollowedDue(); got != due {
			t.Fatalf("a flush is due: %t, want %t", got, due)
		}
		at, _ := p.Position()
		return at
	}
	flush := func(at Position) {
		t.Helper()
		if err := p.FlushFollowed(at); err != nil {
			t.Fatal(err)
		}
	}
	flush(want(true)) // the recovered records
	if err := p.AppendAsFollower(want(false), records(3), 0, 0); err != nil {
		t.Fatal(err)
	}
	at := want(true)
	log.failFlush = errDisk
	if err := p.FlushFollowed(at); !errors.Is(err, errDisk) {
		t.Fatalf("flush: %v", err)
	}
	want(true)
	log.failFlush = nil
	flush(at)
	want(false)
	if log.flushed != log.leo {
		t.Fatalf("synced up to %d", log.flushed)
	}
	// On a leader, the appending requests do the sync.
	p.become(registration(1, 1, 1, 2), actionLead, log, 0)
	want(false)
}

// A follower must save a new log start offset before it reports it, even if it does not sync
// records.
func TestFollowerSavesStart(t *testing.T) {
	log, config := &fakeLog{}, TopicConfig{}
	p := newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &config, &recordedEvents{})
	p.become(registration(2, 0, 1, 2), actionFollow, log, 0)
	take := func(batches []byte, start int64) Position {
		t.Helper()
		at, _ := p.Position()
		if err := p.AppendAsFollower(at, batches, 3, start); err != nil {
			t.Fatal(err)
		}
		at, _ = p.Position()
		return at
	}
	if take(records(3), 0); p.FollowedDue() {
		t.Fatal("a save is due although nothing was deleted")
	}
	at := take(nil, 2)
	log.failFlush = errDisk
	if err := p.FlushFollowed(at); !errors.Is(err, errDisk) || !p.FollowedDue() {
		t.Fatalf("save: %v", err)
	}
	log.failFlush = nil
	if err := p.FlushFollowed(at); err != nil || p.FollowedDue() || log.saved != 2 || log.flushed != 0 {
		t.Fatalf("saved %d, synced up to %d, %v", log.saved, log.flushed, err)
	}
	if take(nil, 2); p.FollowedDue() {
		t.Fatal("a save is due although the log start offset is unchanged")
	}
}

// A new leader's unsynced records do not count toward the high watermark until they are synced,
// although no request waits for them.
func TestNewLeaderFlushes(t *testing.T) {
	log, config := &fakeLog{leo: 4, flushed: 1}, flushing()
	p := newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &config, &recordedEvents{})
	p.become(registration(2, 0, 1, 2), actionFollow, log, 1)
	p.become(registration(1, 1, 1, 2), actionLead, log, 1)
	p.updateFollower(FetchRequest{Replica: 2, Offset: 4}, 1, log.leo)
	wantHighWatermark(t, p, log, 1)
	end, due := p.unflushed()
	if !due || end != 4 {
		t.Fatalf("to be synced: %t, up to %d", due, end)
	}
	if err := p.flush(end); err != nil {
		t.Fatal(err)
	}
	wantHighWatermark(t, p, log, 4)

	// Without flush.messages the page cache counts.
	log, config = &fakeLog{leo: 4, flushed: 1}, TopicConfig{}
	p = newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &config, &recordedEvents{})
	p.become(registration(1, 1, 1), actionLead, log, 1)
	wantHighWatermark(t, p, log, 4)
}

// The manager syncs the log of a new leader.
func TestApplyFlushes(t *testing.T) {
	log, config := &fakeLog{leo: 4}, flushing()
	m := NewManager(Config{
		Node: 1, Store: oneLog{Log: log},
		TopicConfig: func(*metadata.Image, string) TopicConfig { return config },
	}, zerolog.Nop())
	p := newPartition(protocol.TopicPartition{Topic: "t"}, protocol.UUID{1}, 1, &config, &recordedEvents{})
	m.change(step{act: actionLead, partition: p, after: registration(1, 0, 1)})
	m.jobs.await()
	wantHighWatermark(t, p, log, 4)
	if log.flushed != 4 {
		t.Fatalf("synced up to %d", log.flushed)
	}
}

// oneLog is a store of one log.
type oneLog struct {
	Store
	Log
}

func (s oneLog) Open(protocol.TopicPartition, protocol.UUID, protocol.UUID, *TopicConfig) (Log, int64, error) {
	return s.Log, 0, nil
}

// lateFlushLog calls a function before each flush.
type lateFlushLog struct {
	partitionLog
	before func()
}

func (l lateFlushLog) Flush(upTo int64) error {
	l.before()
	return l.partitionLog.Flush(upTo)
}

func TestFlushSucceedsIfAMoveClosesItsLog(t *testing.T) {
	w := newMoving(t)
	w.append(1)
	source := w.p.log
	w.p.log = lateFlushLog{source, func() {
		w.check(w.moveTo("/data9"))
		w.steps()
		w.report()
		w.steps()
		w.check(source.local().Close())
	}}
	w.check(w.p.flush(1))
	if w.dir() != "/data9" || w.p.log.FlushedTo() != 1 {
		t.Errorf("the log in %s is synced up to %d", w.dir(), w.p.log.FlushedTo())
	}
}
