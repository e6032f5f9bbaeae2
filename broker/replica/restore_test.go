package replica

import (
	"testing"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

func restoring(h *hosted, _ *Config) { h.topic.Restoring = true }

func (h *hosted) appendRestored(epoch protocol.LeaderEpoch, leo, offset int64) error {
	_, err := h.p().AppendRestored(epoch, leo, placed(offset, epoch))
	return err
}

func TestTopicServesOnlyFollowersWhileItIsRestored(t *testing.T) {
	h := newHosted(t, restoring)
	h.wantFetch(followerFetch(0), "")
	h.wantFetchError(followerFetch(1), errRestoring) // it would truncate to match the empty log
	noError(t, h.appendRestored(0, 0, 0))
	noError(t, h.appendRestored(0, 1, 5))
	h.wantRoles("t-0/1 leader epoch 0 hw 6")
	h.wantFetch(followerFetch(1), "5-5")
	h.wantOffset(byReplica(LatestTimestamp), FoundOffset{-1, 6, 0})

	h.wantFetchError(consumerFetch(0), errRestoring)
	h.wantOffsetError(byClient(LatestTimestamp), errRestoring)
	wantError(t, "an append", tryAppend(h.p()), errRestoring)
	_, err := h.p().ReadOutline(0, storage.OutlineRequest{})
	wantError(t, "a share group's read", err, errRestoring)

	wantError(t, "a copy at another LEO", h.appendRestored(0, 5, 6), errStalePosition)
	wantError(t, "a copy of another epoch", h.appendRestored(1, 6, 6), protocol.ErrUnknownLeaderEpoch)
	h.reconfigure(func(c *TopicConfig) { c.Restoring = false })
	wantError(t, "a copy after the restore", h.appendRestored(0, 6, 6), errStalePosition)
	h.wantFetch(consumerFetch(0), "0-0 5-5")
}

func TestMirroredTopicServesConsumersButNoProducers(t *testing.T) {
	h := newHosted(t)
	h.write(transactional(7))
	config := *h.p().Config()
	config.mirrorState = mirrorstate.Mirroring
	h.p().setConfig(&config)
	noError(t, h.appendRestored(0, 1, 1))
	h.wantFetch(consumerFetch(0), "0-0 1-1")
	wantError(t, "an append", tryAppend(h.p()), protocol.ErrPolicyViolation)
	h.wantOpenTransactions() // no coordinator of this cluster may end them
}

func TestLogIsFullyReplicatedOnceTheISRHasItsStartAndItsEnd(t *testing.T) {
	h := newHosted(t, restoring)
	noError(t, h.appendRestored(0, 0, 0))
	wantEqual(t, "alone in the ISR", h.p().FullyReplicated(0), true)
	wantEqual(t, "in another epoch", h.p().FullyReplicated(1), false)
	h.reconfigure(func(c *TopicConfig) { c.MinInSyncReplicas = 2 })
	wantEqual(t, "below min.insync.replicas", h.p().FullyReplicated(0), false)

	h.setISR(1, 2)
	wantEqual(t, "before the follower's first fetch", h.p().FullyReplicated(0), false)
	req := followerFetch(1)
	h.fetch(req)
	wantEqual(t, "after it", h.p().FullyReplicated(0), true)
	noError(t, h.p().Expire(0, 1))
	wantEqual(t, "while the follower starts earlier", h.p().FullyReplicated(0), false)
	req.LogStartOffset = 1
	h.fetch(req)
	wantEqual(t, "once it has the start", h.p().FullyReplicated(0), true)
}
