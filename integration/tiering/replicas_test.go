//go:build integration

package tiering

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

const idempotentID = 7

// putInBothTiers leaves the offsets below 40 only remote, those below 60 in both tiers, and ten more
// only local. The first twenty are from an idempotent producer. No replica removes segments afterwards.
func (w *tieredTopic) putInBothTiers() {
	w.T.Helper()
	w.putAs(&batch.Producer{ID: idempotentID})
	w.putAs(&batch.Producer{ID: idempotentID, BaseSequence: 10})
	w.offload(3)
	w.configure("local.retention.bytes=-2")
	w.put(2)
	w.awaitOffset(requests.LatestTiered, 59)
}

// mustContinue checks that the leader has the records, epochs and producer state of putInBothTiers,
// and goes on tiering.
func (w *tieredTopic) mustContinue() {
	w.T.Helper()
	w.wantTime(0, 0, 0)
	check.Equal(w.T, "the epoch of the log start", w.lookUp(requests.Earliest).LeaderEpoch, 0)
	check.Equal(w.T, "the offset of a repeated batch", w.produce(10, &batch.Producer{ID: idempotentID, BaseSequence: 10}).BaseOffset, 10)
	wantCode(w.T, "a gap in the sequence", w.produce(w.end, &batch.Producer{ID: idempotentID, BaseSequence: 30}).ErrorCode, protocol.ErrOutOfOrderSequenceNumber)
	w.putAs(&batch.Producer{ID: idempotentID, BaseSequence: 20})
	w.configure("local.retention.bytes=1")
	w.offload(1)
	w.mustServe(w.leader, 0)
}

func TestNewReplicaCopiesOnlyTheTail(t *testing.T) {
	t.Parallel()
	for lastTiered, first := range map[bool]int64{false: 40, true: 60} {
		t.Run(fmt.Sprint("from", first), func(t *testing.T) {
			w := startTopic(t, 2, []int32{1}, fmt.Sprint("follower.fetch.last.tiered.offset.enable=", lastTiered))
			w.putInBothTiers()
			w.moveTo(2)
			w.awaitLocal(2, first)
			w.mustContinue()
		})
	}
}

func TestMoveBetweenLogDirectoriesKeepsRemoteRecords(t *testing.T) {
	w := startTopic(t, 1, []int32{1}, "log.dirs=$NODE/data,$NODE/data2")
	w.putInBothTiers()
	from, _ := w.logDir()
	to := filepath.Join(filepath.Dir(from), map[string]string{"data": "data2", "data2": "data"}[filepath.Base(from)])
	resp := harness.AskAt[*kmsg.AlterReplicaLogDirsResponse](w.World, 1, &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
		{Dir: to, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: events, Partitions: []int32{0}}}},
	}})
	wantCode(t, "AlterReplicaLogDirs", resp.Topics[0].Partitions[0].ErrorCode, protocol.None)
	w.Await("the move to "+to, func() bool { dir, _ := w.logDir(); return dir == to })
	w.awaitLocal(1, 40)
	w.mustServe(1, 0)
	w.Node(1).Kill()
	w.Node(1).Restart()
	w.awaitOffset(requests.Latest, w.end)
	w.mustContinue()
}

func TestOnlyReplicaContinuesFromTheBucket(t *testing.T) {
	w := startTopic(t, 2, []int32{2})
	w.putInBothTiers()
	w.Node(2).Stop()
	w.Node(2).Wipe()
	w.Node(2).Restart()
	w.end = 60
	w.awaitOffset(requests.Latest, w.end)
	w.mustContinue()
}
