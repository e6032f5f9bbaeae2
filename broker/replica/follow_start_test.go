package replica

import (
	"syscall"
	"testing"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

func TestEmptyFollowerBeginsWhereTheResponseDoes(t *testing.T) {
	// The leader's log starts at offset 6, inside of the batch 5-7.
	for name, startsOverAt := range map[string]int64{"the log start has passed it": 0, "it has started over inside the batch": 6} {
		t.Run(name, func(t *testing.T) {
			h := newHosted(t)
			h.elect(2, 2)
			noError(t, h.p().StartOver(position(t, h.p()), startsOverAt))
			fetched := buildBatch(batch.Options{BaseOffset: 5, LeaderEpoch: 1}, 1, 1, 1)
			noError(t, h.p().AppendAsFollower(position(t, h.p()), fetched, 8, 6))
			if at := position(t, h.p()); at.Offset != 8 || at.LogStartOffset != 6 || at.HighWatermark != 8 {
				t.Errorf("the follower is at %+v", at)
			}
		})
	}
}

func TestFollowerOnAFullVolumeAdoptsTheLeadersLogStartOffset(t *testing.T) {
	h := newHosted(t)
	h.elect(2, 2)
	for offset := range int64(3) {
		noError(t, h.p().AppendAsFollower(position(t, h.p()), placed(offset, 1), 0, 0))
	}
	h.mem().SetHook(func(op vfs.Op) error {
		if op.Kind == "write" {
			return syscall.ENOSPC
		}
		return nil
	})
	err := h.p().AppendAsFollower(position(t, h.p()), placed(3, 1), 4, 2)
	wantEqual(t, "the error code", protocol.CodeOf(err), protocol.ErrKafkaStorageError)
	if at := position(t, h.p()); at.Offset != 3 || at.LogStartOffset != 2 || at.HighWatermark != 3 {
		t.Errorf("the follower is at %+v", at)
	}
}

func TestFollowerStartsOverIfATruncationWouldUndoACompactionOrAnOffload(t *testing.T) {
	for name, c := range map[string]struct {
		config  func(*TopicConfig)
		wantEnd int64
	}{
		"an ordinary topic": {func(*TopicConfig) {}, 1},
		"a compacted topic": {func(c *TopicConfig) { c.Log.Compaction.Enabled = true }, 0},
		"a tiered topic":    {func(c *TopicConfig) { c.Log.Tiered = true }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHosted(t)
			h.reconfigure(c.config)
			h.write(timed(1), timed(1))
			noError(t, h.log().Roll())
			noError(t, h.log().Offload(2, 0))
			h.change(electUncleanly...)
			noError(t, truncate(h.p(), 1))
			wantEqual(t, "the LEO", h.log().LEO(), c.wantEnd)
		})
	}
}

// dropFirstSegment lets a follower free a full volume. It drops the offsets below 2, which its leader still has.
func (h *hosted) dropFirstSegment() {
	h.t.Helper()
	h.mem().SetHook(func(vfs.Op) error { return syscall.ENOSPC })
	if h.log().Roll() == nil {
		h.t.Fatal("the log has rolled on a full volume")
	}
	h.mem().SetHook(nil)
	_, err := h.log().Retain(2)
	noError(h.t, err)
	wantEqual(h.t, "the first readable offset", h.log().LogStartOffset(), 2)
}

func TestCompactedFollowerThatStartsOverFetchesItsDroppedRecordsAgain(t *testing.T) {
	add := func(c *record.PartitionChange) { c.AddingReplicas = brokerIDs{1} }
	for name, startOver := range map[string]func(*hosted){
		"for a truncation":   func(h *hosted) { noError(h.t, truncate(h.p(), 3)) },
		"for a reassignment": func(h *hosted) { h.change(func(c *record.PartitionChange) { c.Leader = 2 }, add) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHosted(t)
			h.reconfigure(func(c *TopicConfig) { c.Log.Compaction.Enabled, c.Log.RetentionBytes = true, 0 })
			h.write(timed(1, 2))
			noError(t, h.log().Roll())
			h.write(timed(1), timed(1))
			h.elect(2, 2)
			h.dropFirstSegment()
			startOver(h)
			wantEqual(t, "the LEO", h.log().LEO(), 0)
		})
	}
}

func TestTieredFollowerThatStartsOverForABatchKeepsNoHighWatermark(t *testing.T) {
	h := newHosted(t)
	h.reconfigure(func(c *TopicConfig) { c.Log.Tiered = true })
	h.write(timed(1), timed(1))
	noError(t, h.log().Roll())
	noError(t, h.log().Offload(2, 0))
	h.change(electUncleanly...)
	noError(t, h.p().AppendAsFollower(position(t, h.p()), buildBatch(batch.Options{BaseOffset: 1, LeaderEpoch: 1}, 1, 1), 0, 0))
	highWatermark, _ := h.p().HighWatermark()
	wantEqual(t, "the high watermark", highWatermark, 0)
}

func TestCopiedBytesCountForReplicationAndWhileAddingForReassignments(t *testing.T) {
	h := newHosted(t)
	h.elect(2, 2)
	noError(t, h.p().AppendAsFollower(position(t, h.p()), placed(0, 1), 0, 0))
	h.change(func(c *record.PartitionChange) { c.AddingReplicas = brokerIDs{1} })
	for offset := range int64(2) {
		noError(t, h.p().AppendAsFollower(position(t, h.p()), placed(offset+1, 1), 0, 0))
	}
	size, counts := int64(len(placed(0, 1))), h.manager.Traffic()
	wantEqual(t, "the bytes", [2]int64{counts.Of(ReplicatedIn), counts.Of(ReassignedIn)}, [2]int64{3 * size, 2 * size})
}
