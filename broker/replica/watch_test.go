package replica

import (
	"testing"
	"time"

	"github.com/klamm/klamm/protocol"
)

// watched is a partition that 2 follows and watches.
type watched struct {
	*Partition
	t       *testing.T
	watcher *Watcher
	watch   Watch
	sent    Fetched
}

// fetchBy returns a follower's fetch at an offset.
func fetchBy(id protocol.NodeID, offset int64) FetchRequest {
	return FetchRequest{Offset: offset, MaxBytes: 100, Replica: id, ReplicaEpoch: -1, CurrentLeaderEpoch: 0, LastFetchedEpoch: -1}
}

func (w *watched) fetch(id protocol.NodeID, offset int64) Fetched {
	w.t.Helper()
	sent, err := w.Fetch(fetchBy(id, offset))
	if err != nil {
		w.t.Fatal(err)
	}
	if sent.Records != nil {
		sent.Records.Release()
	}
	return sent
}

// begin fetches at an offset, and reports whether the follower may then watch the partition.
func (w *watched) begin(offset int64) bool {
	w.t.Helper()
	w.sent = w.fetch(2, offset)
	return w.watch.Begin(w.watcher, w.Partition, fetchBy(2, offset), w.sent)
}

func (w *watched) woken() bool {
	w.t.Helper()
	switch all := w.watcher.Woken(); {
	case len(all) > 1 || len(all) == 1 && all[0] != &w.watch:
		w.t.Fatalf("woken: %v", all)
	case len(all) == 1:
		return true
	}
	return false
}

func watching(t *testing.T, replicas ...protocol.NodeID) *watched {
	return &watched{Partition: leading(&fakeLog{}, TopicConfig{MinInSyncReplicas: 1, Deletes: true}, replicas...), t: t, watcher: NewWatcher(2)}
}

// A follower watches a partition only while it is caught up.
func TestOnlyIdlePartitionsAreWatched(t *testing.T) {
	w := watching(t, 1, 2)
	if !w.begin(0) {
		t.Fatal("an empty log cannot be watched")
	}
	waiter := NewWaiter(0)
	w.watcher.Wake(waiter)
	mustAppend(t, w.Partition, 1)
	if !waiter.Wait(t.Context(), time.Now().Add(time.Minute)) || !w.woken() || w.woken() {
		t.Fatal("an append does not wake once")
	}
	if w.begin(0) {
		t.Fatal("it watches, and lacks a record")
	}
	w.sent = w.fetch(2, 1)
	if !w.watch.Begin(w.watcher, w.Partition, fetchBy(2, 1), w.sent) {
		t.Fatal("it has all, and cannot watch")
	}
	w.watch.End()
	mustAppend(t, w.Partition, 1)
	if w.woken() {
		t.Fatal("woken after the end")
	}
}

// A follower cannot watch until it has received the current high watermark.
func TestWatchKnowsTheHighWatermark(t *testing.T) {
	w := watching(t, 1, 2, 3)
	mustAppend(t, w.Partition, 1)
	if !w.begin(1) {
		t.Fatal("cannot watch")
	}
	w.fetch(3, 1)
	if hw, _ := w.HighWatermark(); hw != 1 || !w.woken() {
		t.Fatalf("high watermark %d does not wake", hw)
	}
	if w.watch.Begin(w.watcher, w.Partition, fetchBy(2, 1), w.sent) {
		t.Fatal("it watches with an old high watermark")
	}
}

// A follower outside of the ISR cannot watch, because any fetch may let it join.
func TestOnlyISRMembersWatch(t *testing.T) {
	w := watching(t, 1, 2)
	w.isr.committed = []protocol.NodeID{1}
	if w.begin(0) {
		t.Fatal("it watches and is not in the ISR")
	}
	w.isr.committed = []protocol.NodeID{1, 2}
	w.isr.proposed = []protocol.NodeID{1}
	if w.begin(0) {
		t.Fatal("it watches while it is to leave the ISR")
	}
	w.isr.proposed = nil
	if !w.begin(0) {
		t.Fatal("cannot watch")
	}
	if _, err := w.DeleteRecords(0); err != nil || !w.woken() {
		t.Fatal("a deletion does not wake")
	}
}

// A watching follower counts as caught up at its last fetch of any partition. So an append makes it
// lag only if it has stopped fetching.
func TestWatcherDoesNotLag(t *testing.T) {
	const lag = 30 * time.Second
	start := time.Now()
	for _, tc := range []struct {
		seen, now time.Duration
		lags      bool
	}{
		{time.Hour, time.Hour + lag - time.Second, false},
		{time.Hour, time.Hour + lag + time.Second, true},
		{0, time.Hour, true},
	} {
		w := watching(t, 1, 2)
		if !w.begin(0) {
			t.Fatal("cannot watch")
		}
		w.watcher.Seen(start.Add(tc.seen))
		if w.lags(start.Add(tc.now), lag) {
			t.Errorf("%v: it lags and has all there is", tc)
		}
		mustAppend(t, w.Partition, 1)
		if w.lags(start.Add(tc.now), lag) != tc.lags {
			t.Errorf("%v: lags %v", tc, !tc.lags)
		}
		// The same holds if the fetch itself ends the watch.
		w = watching(t, 1, 2)
		w.begin(0)
		w.watcher.Seen(start.Add(tc.seen))
		w.watch.End()
		mustAppend(t, w.Partition, 1)
		if w.lags(start.Add(tc.now), lag) != tc.lags {
			t.Errorf("%v: lags %v after its end", tc, !tc.lags)
		}
	}
}

// A partition that moves between two fetchers of a follower is in both sessions for a moment.
func TestLateFetchOfAPreviousSessionWakesTheWatch(t *testing.T) {
	w := watching(t, 1, 2, 3)
	mustAppend(t, w.Partition, 1)
	if !w.begin(1) {
		t.Fatal("the follower cannot watch at the end of the log")
	}
	w.fetch(2, 0)
	w.fetch(3, 1)
	if !w.woken() {
		t.Fatal("the session does not report its offset again, so the high watermark stays")
	}
	if sent := w.fetch(2, 1); sent.HighWatermark != 1 {
		t.Errorf("the high watermark is %d", sent.HighWatermark)
	}
}

func TestLateFetchWithAnOlderLogStartWakesTheWatch(t *testing.T) {
	w := watching(t, 1, 2)
	mustAppend(t, w.Partition, 5)
	w.fetch(2, 5)
	if _, err := w.DeleteRecords(3); err != nil {
		t.Fatal(err)
	}
	current := fetchBy(2, 5)
	current.LogStartOffset = 3
	sent, err := w.Fetch(current)
	if err != nil || !w.watch.Begin(w.watcher, w.Partition, current, sent) {
		t.Fatalf("the follower cannot watch after the deletion: %v", err)
	}
	w.fetch(2, 5)
	if !w.woken() {
		t.Fatal("the session does not report its log start offset again, so DeleteRecords waits")
	}
}
