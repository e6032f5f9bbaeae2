package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// A leader that is cut off lacks the batches that its successor has acknowledged.
func TestSequenceGapIsRetriableWhileAFollowerIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watching(t, 1, 2)
		w.log.(*fakeLog).failAppend = protocol.ErrOutOfOrderSequenceNumber
		expect := func(when string, want protocol.Error) {
			t.Helper()
			if _, err := w.AppendAsLeader(nil, true, storage.AppendOptions{}); protocol.CodeOf(err) != want {
				t.Errorf("%s: got %v, want %v", when, err, want)
			}
		}
		time.Sleep(2 * followerSilence)
		expect("while the follower is silent", protocol.ErrNotLeaderForPartition)

		if !w.begin(0) {
			t.Fatal("the follower cannot watch the partition")
		}
		time.Sleep(2 * followerSilence)
		w.watcher.Seen(time.Now())
		expect("after a fetch that did not visit the partition", protocol.ErrOutOfOrderSequenceNumber)

		time.Sleep(2 * followerSilence)
		w.inSync.committed = []protocol.NodeID{1}
		expect("after the follower has left the ISR", protocol.ErrOutOfOrderSequenceNumber)
	})
}
