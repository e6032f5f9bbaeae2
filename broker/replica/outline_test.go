package replica

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// wantOutline checks the first offsets of the batches from an offset on. Hidden ones are in parentheses.
func (h *hosted) wantOutline(from int64, readCommitted bool, want string) Outline {
	h.t.Helper()
	out, err := h.p().ReadOutline(0, storage.OutlineRequest{From: from, To: 100, MaxBytes: 1 << 20, ReadCommitted: readCommitted})
	noError(h.t, err)
	var got []string
	for _, b := range out.Batches {
		if b.Hidden {
			got = append(got, fmt.Sprintf("(%d)", b.First))
		} else {
			got = append(got, fmt.Sprint(b.First))
		}
	}
	wantEqual(h.t, fmt.Sprint("the outline from offset ", from), strings.Join(got, " "), want)
	wantEqual(h.t, "has records", offsetsIn(h.t, out.Records) != "", want != "")
	return out
}

func TestShareGroupReadsCommittedBatchesWithinTheLog(t *testing.T) {
	h := newHosted(t)
	h.write(timed(1), transactional(7))
	h.endTransaction(7, false)
	h.write(transactional(8))
	h.setISR(1, 2)
	h.write(timed(1))
	noError(t, h.p().Expire(0, 1))

	wantEqual(t, "the limit", h.wantOutline(1, false, "1 (2) 3").Limit, 4)
	wantEqual(t, "the limit for read_committed", h.wantOutline(1, true, "(1) (2)").Limit, 3)
	h.wantOutline(3, true, "")
	h.wantOutline(9, false, "")
	wantEqual(t, "the log start offset", h.wantOutline(0, false, "").LogStartOffset, 1)

	h.elect(2, 2)
	_, err := h.p().ReadOutline(1, storage.OutlineRequest{From: 1})
	wantError(t, "a follower", err, protocol.ErrNotLeaderForPartition)
}

func TestShareGroupWaitsForADownload(t *testing.T) {
	h, tier := newTiered(t)
	if h.wantOutline(1, false, "").Download == (Download{}) {
		t.Error("the read names no download")
	}
	tier.blocks[1] = blocksAt(1)
	wantEqual(t, "the download", h.wantOutline(1, false, "1").Download, Download{})
}
