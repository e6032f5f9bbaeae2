package fetch

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// followerSession is broker 2's fetch session with broker 1.
type followerSession struct {
	w     *dataWorld
	id    int32
	epoch int32
}

// follow begins a session with all partitions.
func (w *dataWorld) follow(req *kmsg.FetchRequest) *followerSession {
	w.T.Helper()
	req.Version, req.SessionEpoch, req.MaxWaitMillis = 18, 0, 0
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			req.Topics[i].Partitions[j].HighWatermark, req.Topics[i].Partitions[j].LogStartOffset = 0, 0
		}
	}
	resp := w.call(req)
	if resp.ErrorCode != 0 || resp.SessionID == 0 {
		w.T.Fatalf("no session: %+v", resp)
	}
	return &followerSession{w, resp.SessionID, 1}
}

// fetch sends an incremental fetch. Each argument updates partition 0 of a topic: "NAME LEO
// HIGH_WATERMARK LOG_START".
func (s *followerSession) fetch(positions ...string) string {
	s.w.T.Helper()
	req := datatest.FollowerFetch("-")
	req.Version, req.SessionID, req.SessionEpoch, req.Topics = 18, s.id, s.epoch, nil
	for _, of := range positions {
		var name string
		var end, committed, start int64
		if _, err := fmt.Sscanf(of, "%s %d %d %d", &name, &end, &committed, &start); err != nil {
			s.w.T.Fatal(err)
		}
		t := datatest.FetchRequest(18, name, end).Topics[0]
		t.Partitions[0].HighWatermark, t.Partitions[0].LogStartOffset = committed, start
		req.Topics = append(req.Topics, t)
	}
	begin := time.Now()
	resp := s.w.call(req)
	s.epoch++
	if resp.ErrorCode != 0 {
		return protocol.Error(resp.ErrorCode).Error()
	}
	var out []string
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			name := strings.TrimRight(string(t.TopicID[:14]), "\x00")
			switch {
			case p.ErrorCode != 0:
				out = append(out, fmt.Sprintf("%s %s", name, protocol.Error(p.ErrorCode)))
			default:
				out = append(out, fmt.Sprintf("%s bytes:%v hw:%d start:%d", name, len(p.RecordBatches) > 0, p.HighWatermark, p.LogStartOffset))
			}
		}
	}
	slices.Sort(out)
	return fmt.Sprintf("%v after %v", out, time.Since(begin))
}

func (s *followerSession) watched() int {
	session := s.w.fetch.sessions.byID[s.id]
	session.mu.Lock()
	defer session.mu.Unlock()
	return session.count
}

func (s *followerSession) want(watched int, got, want string) {
	s.w.T.Helper()
	if got != want {
		s.w.T.Errorf("got  %s\nwant %s", got, want)
	}
	if n := s.watched(); n != watched {
		s.w.T.Errorf("%d partitions are watched, want %d", n, watched)
	}
}

func (w *dataWorld) deleteRecords(topic string, offset int64) {
	w.T.Helper()
	if _, err := w.Partition(datatest.TopicID(topic, 1)).DeleteRecords(offset); err != nil {
		w.T.Fatal(err)
	}
}

// A fetch reads only the changed partitions, and misses no change.
func TestFetchSkipsIdlePartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.DeletableTopic("a", 1, 2)
		b := w.Topic("b", 1, 1, 1, 2)
		w.Topic("c", 1, 1, 1, 2)
		s := w.follow(datatest.FollowerFetch("a", "b", "c"))
		later := func(do func()) {
			go func() { time.Sleep(100 * time.Millisecond); do() }()
		}
		s.want(3, s.fetch(), "[] after 500ms")
		s.want(3, s.fetch(), "[] after 500ms")
		later(func() { w.Append("b", 1) })
		s.want(2, s.fetch(), "[b bytes:true hw:0 start:0] after 100ms")
		// The batch is sent again until the follower's fetch offset has passed it.
		s.want(2, s.fetch(), "[b bytes:true hw:0 start:0] after 0s")
		s.want(2, s.fetch("b 1 0 0"), "[b bytes:false hw:1 start:0] after 25ms")
		s.want(3, s.fetch("b 1 1 0"), "[] after 500ms")
		// An append between two fetches.
		w.Append("a", 2)
		s.want(2, s.fetch(), "[a bytes:true hw:0 start:0] after 0s")
		s.want(2, s.fetch("a 2 0 0"), "[a bytes:false hw:2 start:0] after 25ms")
		s.want(3, s.fetch("a 2 2 0"), "[] after 500ms")
		// A new log start offset is sent at the end of the fetch, and the follower then confirms
		// it.
		w.deleteRecords("a", 1)
		s.want(2, s.fetch(), "[a bytes:false hw:2 start:1] after 25ms")
		s.want(3, s.fetch("a 2 2 1"), "[] after 500ms")
		// Every fetch reads a partition whose ISR lacks the follower.
		w.Apply(&record.PartitionChange{TopicID: b, Leader: 1, ISR: []protocol.NodeID{1}, LeaderRecovery: record.RecoveryUnchanged})
		s.want(2, s.fetch(), "[] after 500ms")
		later(func() { w.Apply(&record.RemoveTopic{TopicID: datatest.TopicID("c", 1)}) })
		s.want(1, s.fetch(), "[c UNKNOWN_TOPIC_OR_PARTITION] after 100ms")
	})
}

// A new high watermark waits briefly for records, and is sent with them.
func TestFetchHoldsTheWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.Topic("a", 1, 1, 1, 2)
		w.Topic("b", 1, 1, 1, 2)
		s := w.follow(datatest.FollowerFetch("a", "b"))
		w.Append("a", 1)
		s.fetch()
		go func() { time.Sleep(2 * time.Millisecond); w.Append("b", 1) }()
		s.want(0, s.fetch("a 1 0 0"), "[a bytes:false hw:1 start:0 b bytes:true hw:0 start:0] after 2ms")
		s.want(1, s.fetch("a 1 1 0", "b 1 0 0"), "[b bytes:false hw:1 start:0] after 25ms")
		w.fetch.cfg.RackAware = true
		s.want(1, s.fetch("b 1 0 0"), "[b bytes:false hw:1 start:0] after 5ms")
	})
}

// A follower discards a response if its leader epoch has changed, and repeats its position. The
// leader then sends the offsets again.
func TestFetchRepeatsOffsetsThatTheFollowerMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.DeletableTopic("a", 1, 2)
		s := w.follow(datatest.FollowerFetch("a"))
		w.Append("a", 2)
		s.fetch()
		for range 2 {
			s.want(0, s.fetch("a 2 0 0"), "[a bytes:false hw:2 start:0] after 25ms")
		}
		s.want(1, s.fetch("a 2 2 0"), "[] after 500ms")
		w.deleteRecords("a", 1)
		s.want(0, s.fetch(), "[a bytes:false hw:2 start:1] after 25ms")
		s.want(0, s.fetch("a 2 2 0"), "[a bytes:false hw:2 start:1] after 500ms")
		s.want(1, s.fetch("a 2 2 1"), "[] after 500ms")
	})
}

// Every partition is read periodically, even if its watch is not woken.
func TestFetchSweepsIdlePartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		var log replica.Log
		w.Store.Wrap = func(l replica.Log) replica.Log { log = l; return l }
		w.Topic("a", 1, 1, 1, 2)
		w.Store.Wrap = nil
		w.Topic("b", 1, 1, 1, 2)
		s := w.follow(datatest.FollowerFetch("a", "b"))
		w.Append("a", 3)
		s.fetch()
		s.fetch("a 3 0 0")
		s.want(2, s.fetch("a 3 3 0"), "[] after 500ms")
		if err := log.AdvanceLogStart(2); err != nil { // as retention does
			t.Fatal(err)
		}
		s.want(2, s.fetch(), "[] after 500ms")
		for range 59 {
			if got := s.fetch(); strings.Contains(got, "a bytes:false hw:3 start:2") {
				return
			}
		}
		t.Error("the follower does not get the log start offset")
	})
}

// A replaced session ends its watches.
func TestSessionsEndWatching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.Topic("a", 1, 1, 1, 2)
		s := w.follow(datatest.FollowerFetch("a"))
		s.want(1, s.fetch(), "[] after 500ms")
		first := w.fetch.sessions.byID[s.id]
		req := datatest.FollowerFetch("a")
		req.SessionID = s.id
		next := w.follow(req)
		if first.count != 0 {
			t.Errorf("%d partitions are watched for a closed session", first.count)
		}
		next.want(1, next.fetch(), "[] after 500ms")
	})
}

// stuckLog is a log on a hanging disk.
type stuckLog struct {
	replica.Log
	stuck, free chan struct{}
}

func (l stuckLog) AppendAsLeader(b []byte, epoch protocol.LeaderEpoch, opts storage.AppendOptions) (storage.AppendResult, error) {
	close(l.stuck)
	<-l.free
	return l.Log.AppendAsLeader(b, epoch, opts)
}

// A hanging disk delays only its own partitions. Closing a session that watches one of them does
// not block other fetches.
func TestSessionEndsOnStuckDisk(t *testing.T) {
	w := newDataWorld(t)
	log := stuckLog{nil, make(chan struct{}), make(chan struct{})}
	w.Store.Wrap = func(l replica.Log) replica.Log { log.Log = l; return log }
	w.Topic("a", 1, 1, 1, 2)
	w.Store.Wrap = nil
	w.Topic("b", 1, 1)
	s := w.follow(datatest.FollowerFetch("a"))
	next := datatest.FollowerFetch("-")
	next.Version, next.SessionID, next.SessionEpoch, next.MaxWaitMillis, next.Topics = 18, s.id, s.epoch, 0, nil
	if w.call(next); s.watched() != 1 {
		t.Fatal("nothing is watched")
	}
	var held sync.WaitGroup
	held.Go(func() { w.Append("a", 1) })
	<-log.stuck
	held.Go(func() { // this fetch waits for the disk, like the append
		again := datatest.FollowerFetch("b")
		again.Version, again.SessionID, again.SessionEpoch, again.MaxWaitMillis = 18, s.id, 0, 0
		w.call(again)
	})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ended := false; !ended; {
			w.fetch.sessions.mu.Lock()
			ended = w.fetch.sessions.byID[s.id] == nil
			w.fetch.sessions.mu.Unlock()
			runtime.Gosched()
		}
		other := datatest.FetchRequest(18, "b", 0)
		other.SessionID, other.SessionEpoch, other.MaxWaitMillis = 0, 0, 0
		w.call(other)
	}()
	select {
	case <-done:
	case <-time.After(30 * time.Second):
		t.Error("a fetch of another topic waits for the disk")
	}
	close(log.free)
	held.Wait()
	<-done
}

// A fetch with another replica ID does not use the session's watches.
func TestWatchesBelongToOneFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.Topic("a", 1, 1, 1, 2, 3)
		s := w.follow(datatest.FollowerFetch("a"))
		s.want(1, s.fetch(), "[] after 500ms")
		req := datatest.FollowerFetch("-")
		req.Version, req.SessionID, req.SessionEpoch, req.Topics, req.ReplicaState.ID = 18, s.id, s.epoch, nil, 3
		if resp := w.call(req); resp.ErrorCode != 0 || s.watched() != 0 {
			t.Errorf("error %d, %d partitions are watched", resp.ErrorCode, s.watched())
		}
		s.epoch++
		s.want(1, s.fetch(), "[] after 500ms")
	})
}

// A fetch's allocations do not grow with the number of idle partitions.
func TestQuietFetchCosts(t *testing.T) {
	// Time does not pass in a synctest bubble, so no sweep interferes.
	synctest.Test(t, quietFetchCosts)
}

func quietFetchCosts(t *testing.T) {
	costs := make(map[int]float64)
	for _, n := range []int{10, 1000} {
		w := newDataWorld(t)
		w.Topic("many", 1, n, 1, 2)
		req := datatest.FollowerFetch("many")
		req.Topics[0].Partitions = nil
		for i := range int32(n) {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.PartitionMaxBytes = i, 1<<20
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
		}
		s := w.follow(req)
		next := datatest.FollowerFetch("-")
		next.Version, next.SessionID, next.Topics, next.MaxWaitMillis = 18, s.id, nil, 0
		costs[n] = testing.AllocsPerRun(100, func() {
			next.SessionEpoch = s.epoch
			s.epoch++
			w.call(next)
		})
		if q := s.watched(); q != n {
			t.Errorf("%d of %d partitions are watched", q, n)
		}
	}
	if costs[1000] > costs[10]+2 {
		t.Errorf("allocations by partitions: %v", costs)
	}
}
