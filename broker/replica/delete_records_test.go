package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/protocol"
)

func allAlive(protocol.NodeID) bool { return true }

// TestDeleteRecords covers the offsets that a client may request (regressions B029 and B030).
func TestDeleteRecords(t *testing.T) {
	for _, tc := range []struct {
		name    string
		offset  int64
		deletes bool
		before  int64
		code    protocol.Error
	}{
		{"in the middle", 7, true, 7, protocol.None},
		{"below the start", 3, true, 3, protocol.None},
		{"everything", UpToHighWatermark, true, 10, protocol.None},
		{"the high watermark by its number", 10, true, 10, protocol.None},
		{"beyond the high watermark", 11, true, 0, protocol.ErrOffsetOutOfRange},
		{"negative", -2, true, 0, protocol.ErrOffsetOutOfRange},
		{"a topic that is compacted only", 0, false, 0, protocol.ErrPolicyViolation},
	} {
		t.Run(tc.name, func(t *testing.T) {
			log := &fakeLog{start: 5}
			p := leading(log, TopicConfig{Deletes: tc.deletes}, 1)
			mustAppend(t, p, 10)
			d, err := p.DeleteRecords(tc.offset)
			if protocol.CodeOf(err) != tc.code {
				t.Fatalf("%v, want %v", err, tc.code)
			}
			if err != nil {
				if log.start != 5 {
					t.Errorf("a refused deletion moved the start to %d", log.start)
				}
				return
			}
			low, done, err := p.Deleted(d, allAlive)
			if want := max(5, tc.before); d.Before != tc.before || low != want || !done || err != nil {
				t.Errorf("before %d, low watermark %d, done %v, %v; want %d, %d", d.Before, low, done, err, tc.before, want)
			}
		})
	}
}

// Records above the high watermark are not deleted.
func TestDeleteRecordsOnlyCommitted(t *testing.T) {
	log := &fakeLog{}
	p := leading(log, TopicConfig{Deletes: true}, 1, 2)
	mustAppend(t, p, 10)
	if _, err := p.DeleteRecords(1); protocol.CodeOf(err) != protocol.ErrOffsetOutOfRange {
		t.Errorf("deleted above the high watermark 0: %v", err)
	}
	if d, err := p.DeleteRecords(UpToHighWatermark); err != nil || d.Before != 0 {
		t.Errorf("deleted up to %d, %v", d.Before, err)
	}
}

// A deletion is done when all replicas on live brokers have reported the new log start offset.
func TestDeletionWaitsForFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &fakeLog{}
		p := leading(log, TopicConfig{Deletes: true}, 1, 2, 3)
		mustAppend(t, p, 10)
		fetch := func(id protocol.NodeID, start int64) {
			req := FetchRequest{Offset: 10, Replica: id, LogStartOffset: start, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}
			if _, err := p.Fetch(req); err != nil {
				t.Error(err)
			}
		}
		fetch(2, 0)
		fetch(3, 0)
		d, err := p.DeleteRecords(4)
		if err != nil {
			t.Fatal(err)
		}
		if low, done, _ := p.Deleted(d, allAlive); low != 0 || done {
			t.Fatalf("low watermark %d, done %v, before any follower knows", low, done)
		}
		began := time.Now()
		time.AfterFunc(time.Second, func() { fetch(2, 4) })
		time.AfterFunc(2*time.Second, func() { fetch(3, 6) })
		w := NewWaiter(1)
		p.ParkForDeletion(w, d)
		if !w.Wait(t.Context(), began.Add(time.Minute)) {
			t.Error("was not woken")
		}
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("was woken after %v, the last replica followed after 2 s", took)
		}
		if low, done, err := p.Deleted(d, allAlive); low != 4 || !done || err != nil {
			t.Errorf("low watermark %d, done %v, %v", low, done, err)
		}
		p.ParkForDeletion(w, d)
		if !w.Wait(t.Context(), time.Now().Add(time.Minute)) || time.Since(began) != 2*time.Second {
			t.Error("a deletion that is done was waited for")
		}
	})
}

// A broker that is down and outside of the ISR does not delay a deletion.
func TestDeletionDoesNotWaitForDeadBrokers(t *testing.T) {
	log := &fakeLog{}
	p := leading(log, TopicConfig{Deletes: true, MinInSyncReplicas: 1}, 1, 2)
	mustAppend(t, p, 10)
	shrunk := registration(1, 0, 1, 2)
	shrunk.ISR, shrunk.PartitionEpoch = []protocol.NodeID{1}, 1
	p.become(shrunk, actionUpdate, log, 0)
	d, err := p.DeleteRecords(4)
	if err != nil {
		t.Fatal(err)
	}
	if _, done, _ := p.Deleted(d, allAlive); done {
		t.Error("done though broker 2 is alive and has not deleted")
	}
	if low, done, _ := p.Deleted(d, func(id protocol.NodeID) bool { return id != 2 }); low != 4 || !done {
		t.Errorf("low watermark %d, done %v without broker 2", low, done)
	}
}

// A waiting deletion gets NOT_LEADER_OR_FOLLOWER when the leadership ends.
func TestDeletionEndsWithTheLeadership(t *testing.T) {
	log := &fakeLog{}
	p := leading(log, TopicConfig{Deletes: true}, 1, 2)
	w := NewWaiter(1)
	p.ParkForDeletion(w, Deletion{Before: 1})
	p.become(registration(2, 1, 1, 2), actionFollow, log, 0)
	if !w.Wait(t.Context(), time.Now().Add(time.Minute)) {
		t.Error("was not woken")
	}
	if _, _, err := p.Deleted(Deletion{Before: 1}, allAlive); protocol.CodeOf(err) != protocol.ErrNotLeaderForPartition {
		t.Errorf("%v", err)
	}
}

func TestReplicaDeletesBeforeJoiningISR(t *testing.T) {
	log := &fakeLog{start: 5, leo: 10}
	p := leading(log, TopicConfig{}, 1, 2)
	shrunk := registration(1, 0, 1, 2)
	shrunk.ISR, shrunk.PartitionEpoch = []protocol.NodeID{1}, 1
	p.become(shrunk, actionUpdate, log, 0)
	for _, start := range []int64{0, 5} {
		if _, err := p.Fetch(FetchRequest{Offset: 10, Replica: 2, LogStartOffset: start, LastFetchedEpoch: -1}); err != nil {
			t.Fatal(err)
		}
		_, joins := p.nextProposal(time.Now(), time.Minute, func(protocol.NodeID) (protocol.BrokerEpoch, bool) { return 0, true })
		if joins != (start == 5) {
			t.Errorf("with log start offset %d, joins is %v", start, joins)
		}
	}
}
