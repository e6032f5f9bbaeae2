package replica

import (
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

func TestBrokerZeroIsAFollowerLikeAnyOther(t *testing.T) {
	log := &fakeLog{}
	p := leading(log, TopicConfig{MinInSyncReplicas: 1}, 1, 0)
	mustAppend(t, p, 2)
	req, waiter := fetchBy(0, 2), NewWaiter(1)
	fetched, err := p.Fetch(req)
	if err != nil || fetched.VisibleEnd != 2 || fetched.HighWatermark != 2 {
		t.Fatalf("the fetch returned %+v, %v", fetched, err)
	}
	p.ParkForFetch(waiter, req, fetched)
	mustAppend(t, p, 1)
	wantEqual(t, "woken by an uncommitted record", isWoken(waiter), true)
	fetched, _ = p.Fetch(req)
	wantEqual(t, "the visible end", fetched.VisibleEnd, 3)

	_, err = leading(log, TopicConfig{}, 1, 2).Fetch(req)
	wantError(t, "a fetch of a partition that it does not have", err, protocol.ErrUnknownLeaderEpoch)
}

// KIP-1166.
func TestParkedFollowerIsWokenByACommitOnlyIfItKnowsThePreviousHighWatermark(t *testing.T) {
	for known, wantWoken := range map[int64]bool{0: false, 1: true} {
		p := leading(&fakeLog{}, TopicConfig{MinInSyncReplicas: 1}, 1, 2, 3)
		mustAppend(t, p, 2)
		fetch := func(req FetchRequest) Fetched {
			fetched, err := p.Fetch(req)
			noError(t, err)
			return fetched
		}
		fetch(fetchBy(3, 1))
		req, waiter := fetchBy(2, 2), NewWaiter(1)
		req.HighWatermark = known
		p.ParkForFetch(waiter, req, fetch(req))
		fetch(fetchBy(3, 2))
		wantEqual(t, "woken", isWoken(waiter), wantWoken)
	}
}

func TestOnlyReplicasGetTheBatchesThatCompactionHasEmptied(t *testing.T) {
	h := newHosted(t)
	h.reconfigure(func(c *TopicConfig) { c.Log.Compaction.Enabled = true })
	h.elect(2, 2)
	noError(t, h.p().AppendAsFollower(position(t, h.p()), append(batch.Batch(placed(0, 1)).AppendEmpty(nil), placed(1, 1)...), 2, 0))
	h.elect(1, 1)
	h.wantFetch(consumerFetch(0), "1-1")
	h.wantFetch(followerFetch(0), "0-0 1-1")
}
