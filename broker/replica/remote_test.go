package replica

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// fakeTier is remote storage whose responses a test sets.
type fakeTier struct {
	// blocks are the downloads that are in memory, by the offset that a reader asks for. Each block has one offset.
	blocks      map[int64][][]byte
	aborted     []producer.AbortedTxn
	found       *storage.TimestampOffset
	uploadedEnd int64
	err         error
	refusal     error
	calls       []string
}

func (f *fakeTier) Read(_ *Partition, offset int64, _ int) (*storage.Blocks, error) {
	if f.blocks[offset] == nil {
		return nil, f.err
	}
	end := offset + int64(len(f.blocks[offset]))
	return &storage.Blocks{Data: f.blocks[offset], End: end, Aborted: f.aborted, Done: func(int64) {}}, nil
}

func (f *fakeTier) FindTimestamp(_ context.Context, _ *Partition, ms, below int64) (storage.TimestampOffset, bool, error) {
	f.calls = append(f.calls, fmt.Sprintf("find %d below %d", ms, below))
	if f.found == nil {
		return storage.TimestampOffset{}, false, f.err
	}
	return *f.found, true, f.err
}

func (f *fakeTier) SkipRemote(_ *Partition, _ Position, logStart, localStart int64) {
	f.calls = append(f.calls, fmt.Sprintf("skip %d to %d", logStart, localStart))
}

func (f *fakeTier) UploadedEnd(context.Context, *Partition) (int64, error) {
	return f.uploadedEnd, f.err
}
func (f *fakeTier) RoleChanged(*Partition)  { f.calls = append(f.calls, "role changed") }
func (f *fakeTier) Redirected(*Partition)   { f.calls = append(f.calls, "redirected") }
func (f *fakeTier) RefusesProducers() error { return f.refusal }

// wantCalls checks the calls since the last check.
func (f *fakeTier) wantCalls(t *testing.T, want ...string) {
	t.Helper()
	wantEqual(t, "the calls of remote storage", strings.Join(f.calls, ", "), strings.Join(want, ", "))
	f.calls = nil
}

func blocksAt(offsets ...int64) (blocks [][]byte) {
	for _, offset := range offsets {
		blocks = append(blocks, placed(offset, 0))
	}
	return blocks
}

func withTier(tier *fakeTier) func(*hosted, *Config) {
	return func(h *hosted, cfg *Config) { h.topic.Log.Tiered, cfg.Tier = true, tier }
}

// newTiered returns a leader with the offsets 0 to 4, whose timestamps are 10 to 50. It has offloaded the first three.
func newTiered(t *testing.T) (*hosted, *fakeTier) {
	tier := &fakeTier{blocks: map[int64][][]byte{}}
	h := newHosted(t, withTier(tier))
	h.write(timed(10), timed(20), timed(30))
	noError(t, h.log().Roll())
	h.write(timed(40), timed(50))
	wantEqual(t, "has remote records before the offload", h.p().TierState().HasRemoteRecords(), false)
	noError(t, h.log().Offload(3, 0))
	wantEqual(t, "has remote records", h.p().TierState().HasRemoteRecords(), true)
	tier.wantCalls(t, "role changed")
	return h, tier
}

func TestConsumerWaitsForADownload(t *testing.T) {
	h, tier := newTiered(t)
	req, waiter, atEnd := consumerFetch(0), NewWaiter(1), NewWaiter(1)
	seen := h.wantFetch(req, "")
	h.p().ParkForFetch(waiter, req, seen)
	h.p().ParkForFetch(atEnd, consumerFetch(5), h.wantFetch(consumerFetch(5), ""))
	wantEqual(t, "woken before the download", isWoken(waiter), false)

	tier.blocks[0] = blocksAt(0, 1)
	h.p().WakeRemoteReaders()
	wantEqual(t, "woken by the download", isWoken(waiter), true)
	wantEqual(t, "a reader of local records is woken", isWoken(atEnd), false)
	late := NewWaiter(1)
	h.p().ParkForFetch(late, req, seen)
	wantEqual(t, "a reader that parks after the download is woken", isWoken(late), true)
	h.wantFetch(req, "0-0 1-1")
	h.wantFetch(consumerFetch(3), "3-3 4-4")

	req.MaxBytes = 0
	h.wantFetch(req, "")
	req.MinOneBatch = true
	h.wantFetch(req, "0-0")
	req.SkipRemote = true
	h.wantFetch(req, "")
	tier.err = errDisk
	h.wantFetchError(consumerFetch(2), errDisk)
}

func TestRemoteRecordsComeWithTheirAbortedTransactions(t *testing.T) {
	h, tier := newTiered(t)
	tier.blocks[0], tier.aborted = blocksAt(0), []producer.AbortedTxn{{ProducerID: 7, LastOffset: 2}}
	req := consumerFetch(0)
	wantEqual(t, "aborted for read_uncommitted", len(h.wantFetch(req, "0-0").AbortedTransactions()), 0)
	req.ReadCommitted = true
	wantEqual(t, "aborted", fmt.Sprint(h.wantFetch(req, "0-0").AbortedTransactions()), "[{7 0}]")
}

func TestConsumerSkipsRemoteBatchesThatCompactionHasEmptied(t *testing.T) {
	h, tier := newTiered(t)
	emptied := func(offset int64) [][]byte { return [][]byte{batch.Batch(placed(offset, 0)).AppendEmpty(nil)} }
	req := consumerFetch(0)
	req.MinOneBatch = true
	tier.blocks[0] = emptied(0)
	if fetched := h.wantFetch(req, ""); fetched.download == (Download{}) {
		t.Error("the fetch does not wait for the next download")
	}
	tier.blocks[1] = blocksAt(1)
	h.wantFetch(req, "1-1")
	tier.blocks[1], tier.blocks[2] = emptied(1), emptied(2)
	h.wantFetch(req, "3-3 4-4")
}

func TestReplicasAreReferredToRemoteStorage(t *testing.T) {
	h, tier := newTiered(t)
	h.wantFetchError(followerFetch(2), protocol.ErrOffsetMovedToTieredStorage)
	tier.wantCalls(t, "redirected")
	debugging := followerFetch(2)
	debugging.Replica = -2
	h.wantFetchError(debugging, protocol.ErrOffsetMovedToTieredStorage)
	tier.wantCalls(t)
	h.wantFetch(followerFetch(3), "3-3 4-4")
}

func TestBrokerWithoutRemoteStorageRefusesRemoteOffsets(t *testing.T) {
	h, _ := newTiered(t)
	h.p().tier = nil
	h.wantFetchError(consumerFetch(2), errNoTier)
	h.wantOffsetError(byClient(10), errNoTier)
}

func TestFollowerContinuesAfterTheRemoteRecords(t *testing.T) {
	leader, _ := newTiered(t)
	prefix, err := leader.log().RemotePrefix()
	noError(t, err)
	tier := &fakeTier{}
	h := newHosted(t, withTier(tier))
	h.elect(2, 2)
	h.setISR(2, 1)
	at := position(t, h.p())
	h.p().SkipRemote(at, 0, 3)
	tier.wantCalls(t, "role changed", "role changed", "skip 0 to 3")

	noError(t, h.p().FollowAfter(at, prefix))
	if now := position(t, h.p()); now.Offset != 3 || now.HighWatermark != 3 || now.LogStartOffset != 0 {
		t.Errorf("the follower is at %+v", now)
	}
	wantError(t, "a second restart from the old position", h.p().FollowAfter(at, prefix), errStalePosition)
}

func TestRefusalOfRemoteStorageStopsOnlyProducersOfTieredTopics(t *testing.T) {
	h, tier := newTiered(t)
	tier.refusal = errDisk
	wantError(t, "an append", tryAppend(h.p()), errDisk)
	h.endTransaction(7, false)
	h.reconfigure(func(c *TopicConfig) { c.Log.Tiered = false })
	noError(t, tryAppend(h.p()))
}

func TestElectedTieredLeaderWaitsOnlyIfItMayLackUploadedRecords(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*hosted)
		waits  bool
	}{
		"a clean election":                          {func(*hosted) {}, false},
		"an incomplete log":                         {func(h *hosted) { noError(h.t, h.log().MarkIncomplete()) }, true},
		"an unclean election since its last record": {func(h *hosted) { h.change(electUncleanly...) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			h, _ := newTiered(t)
			h.elect(2, 2)
			c.before(h)
			h.elect(1, 1)
			wantEqual(t, "awaits the manifest", h.p().TierState().AwaitsManifest, c.waits)

			// The doubt outlasts other leaders, until the replica has been in their ISR.
			epoch := h.p().TierState().LeaderEpoch
			h.p().StartServing(epoch - 1)
			h.elect(2, 2)
			h.p().StartServing(epoch + 1)
			wantEqual(t, "a follower awaits the manifest", h.p().TierState().AwaitsManifest, false)
			wantEqual(t, "the doubt outside of the ISR", h.p().leading.awaitsManifest, c.waits)
			h.setISR(2, 1)
			wantEqual(t, "the doubt in the ISR", h.p().leading.awaitsManifest, false)
		})
	}
}

func TestLeaderContinuesAfterRemoteRecordsAndKeepsTheReplacedOnes(t *testing.T) {
	n, p := formerLeader(t)
	n.change(func(c *record.PartitionChange) { c.Leader = 1 })
	fetchFrom2(t, p, 4)
	waiter := NewWaiter(1)
	p.ParkForCommit(waiter, Appended{AppendResult: storage.AppendResult{LastOffset: 20}})
	next := Continuation{RemotePrefix: continuation.RemotePrefix, Match: 2, LEO: 5}
	wantError(t, "a continuation of a shorter log", p.LeadAfter(1, next), errStalePosition)
	next.LEO = 6
	wantError(t, "a continuation of another epoch", p.LeadAfter(0, next), errStalePosition)
	n.wantLosses("")

	noError(t, p.LeadAfter(1, next))
	n.wantLosses("2-6 in 2 batches")
	n.wantRoles("t-0/1 leader epoch 1 hw 10")
	wantEqual(t, "woken", isWoken(waiter), true)
	wantEqual(t, "the start of the epoch", p.firstOffsetOf(1), 10)
	wantEqual(t, "the follower's LEO", p.leading.followers[0].leo, unknownLEO)
	epoch, _ := p.log.LatestEpoch()
	wantEqual(t, "the log's epoch", epoch, 1)
}

func TestExpiryStopsAtTheHighWatermark(t *testing.T) {
	_, p := formerLeader(t)
	wantError(t, "an expiry in another epoch", p.Expire(1, 2), errStalePosition)
	wantEqual(t, "the log start offset", p.LogStartOffset(), 0)
	noError(t, p.Expire(0, 2))
	wantEqual(t, "the log start offset", p.LogStartOffset(), 2)
	noError(t, p.Expire(0, 6))
	wantEqual(t, "the log start offset", p.LogStartOffset(), 4)
}
