package replica

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

func byClient(timestamp int64) ListOffsetRequest {
	return ListOffsetRequest{Timestamp: timestamp, Client: true, CurrentLeaderEpoch: -1}
}

func byReplica(timestamp int64) ListOffsetRequest {
	return ListOffsetRequest{Timestamp: timestamp, CurrentLeaderEpoch: -1}
}

func (h *hosted) wantOffset(req ListOffsetRequest, want FoundOffset) {
	h.t.Helper()
	got, err := h.p().ListOffset(req)
	noError(h.t, err)
	wantEqual(h.t, fmt.Sprintf("the offset for %+v", req), got, want)
}

func (h *hosted) wantOffsetError(req ListOffsetRequest, want error) {
	h.t.Helper()
	_, err := h.p().ListOffset(req)
	wantError(h.t, fmt.Sprintf("the lookup %+v", req), err, want)
}

func TestClientsFindOnlyCommittedOffsets(t *testing.T) {
	h := newHosted(t)
	h.wantOffset(byClient(MaxTimestamp), noOffset)
	h.write(timed(10), timed(20))
	h.elect(1, 1, 2)
	h.write(timed(40), timed(30))

	h.wantOffset(byClient(EarliestTimestamp), FoundOffset{-1, 0, 0})
	h.wantOffset(byClient(LatestTimestamp), FoundOffset{-1, 2, 1})
	h.wantOffset(byReplica(LatestTimestamp), FoundOffset{-1, 4, 1})
	h.wantOffset(byClient(0), FoundOffset{10, 0, 0})
	h.wantOffset(byClient(11), FoundOffset{20, 1, 0})
	h.wantOffset(byClient(21), noOffset)
	h.wantOffset(byClient(MaxTimestamp), noOffset)
	h.wantOffset(byReplica(21), FoundOffset{40, 2, 1})
	h.wantOffset(byReplica(MaxTimestamp), FoundOffset{40, 2, 1})
	h.wantOffset(byReplica(41), noOffset)
	h.wantOffset(byClient(LatestTiered), noOffset)
	h.wantOffset(byClient(EarliestPendingUpload), noOffset)
	wantEqual(t, "a lookup may wait without remote storage", h.p().MayWaitFor(11), false)
}

func TestReadCommittedLookupEndsAtTheFirstOpenTransaction(t *testing.T) {
	h := newHosted(t)
	h.write(timed(10), transactional(7), timed(20))
	req := byClient(LatestTimestamp)
	h.wantOffset(req, FoundOffset{-1, 3, 0})
	req.ReadCommitted = true
	h.wantOffset(req, FoundOffset{-1, 1, 0})
}

// KIP-207.
func TestNewLeaderNamesNoEndUntilItsEpochStartIsCommitted(t *testing.T) {
	h := newHosted(t)
	h.write(timed(10))
	h.setISR(1, 2)
	h.write(timed(20))
	h.elect(1, 1, 2)
	for _, timestamp := range []int64{LatestTimestamp, 20, 21, LatestTiered} {
		h.wantOffsetError(byClient(timestamp), protocol.ErrOffsetNotAvailable)
	}
	h.wantOffset(byClient(10), FoundOffset{10, 0, 0})
	h.wantOffset(byReplica(LatestTimestamp), FoundOffset{-1, 2, 1})

	h.elect(2, 1, 2)
	req := byClient(LatestTimestamp)
	h.wantOffsetError(req, protocol.ErrNotLeaderForPartition)
	req.FollowerToo = true
	h.wantOffset(req, FoundOffset{-1, 1, 2})

	h.elect(1, 1, 2)
	h.fetch(followerFetch(2))
	h.wantOffset(byClient(LatestTimestamp), FoundOffset{-1, 2, 3})
}

func TestLookupFailsIfItMayHavePassedOverDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosted(t)
		h.write(timed(10), timed(20), timed(30), timed(40))
		h.runStore()
		h.damage(1)
		h.wantOffset(byClient(10), FoundOffset{10, 0, 0})
		h.wantOffset(byClient(40), FoundOffset{40, 3, 0})
		h.wantOffset(byClient(41), noOffset)
		// The error is retriable, because another replica can take over.
		h.wantOffsetError(byClient(20), protocol.ErrKafkaStorageError)
		h.wantOffsetError(byClient(30), protocol.ErrKafkaStorageError)

		noError(t, h.p().Expire(0, 2))
		h.wantOffset(byClient(30), FoundOffset{30, 2, 0})
	})
}

func TestLookupInATieredLogAsksRemoteStorageFirst(t *testing.T) {
	h, tier := newTiered(t)
	h.wantOffset(byClient(EarliestTimestamp), FoundOffset{-1, 0, 0})
	h.wantOffset(byClient(EarliestLocal), FoundOffset{-1, 3, 0})
	h.wantOffset(byClient(15), FoundOffset{40, 3, 0})

	tier.found = &storage.TimestampOffset{Offset: 1, TimestampMs: 20}
	h.wantOffset(byClient(15), FoundOffset{20, 1, 0})
	tier.wantCalls(t, "find 15 below 3", "find 15 below 3")
	h.wantOffset(byClient(MaxTimestamp), FoundOffset{50, 4, 0})
	tier.found.TimestampMs = 50 // the first record with the largest timestamp counts
	h.wantOffset(byClient(MaxTimestamp), FoundOffset{50, 1, 0})

	tier.err = errDisk
	h.wantOffsetError(byClient(15), errDisk)
	for timestamp, waits := range map[int64]bool{15: true, MaxTimestamp: true, LatestTimestamp: false, EarliestTimestamp: false, EarliestLocal: false} {
		wantEqual(t, fmt.Sprint("may wait for ", timestamp), h.p().MayWaitFor(timestamp), waits)
	}
}

func TestOffsetsOfTheUpload(t *testing.T) {
	h, tier := newTiered(t)
	tier.uploadedEnd = -1
	h.wantOffset(byClient(LatestTiered), noOffset)
	h.wantOffset(byClient(EarliestPendingUpload), FoundOffset{-1, 0, 0})
	tier.uploadedEnd = 4
	h.wantOffset(byClient(LatestTiered), FoundOffset{-1, 3, 0})
	h.wantOffset(byClient(EarliestPendingUpload), FoundOffset{-1, 4, 0})
	tier.err = errDisk
	h.wantOffsetError(byClient(EarliestPendingUpload), errDisk)
}

func TestOnlyTheLeaderNamesTheEndOfAnEpoch(t *testing.T) {
	h := newHosted(t)
	h.write(timed(1, 2))
	h.elect(1, 1)
	h.write(timed(3))
	epoch, end, err := h.p().EndOffsetForEpoch(1, 0)
	if epoch != 0 || end != 2 || err != nil {
		t.Errorf("epoch %d ends at offset %d: %v", epoch, end, err)
	}
	_, _, err = h.p().EndOffsetForEpoch(0, 0)
	wantError(t, "a request of an earlier epoch", err, protocol.ErrFencedLeaderEpoch)
	h.elect(2, 2)
	_, _, err = h.p().EndOffsetForEpoch(2, 0)
	wantError(t, "a follower", err, protocol.ErrNotLeaderForPartition)
}
