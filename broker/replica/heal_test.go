package replica

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

func healing(_ *hosted, cfg *Config) { cfg.Healing.Logs = cfg.Store.(*diskStore).logs }

func (h *hosted) dropOtherReplica() {
	h.change(func(c *record.PartitionChange) { c.Replicas, c.Directories = brokerIDs{1}, make([]protocol.UUID, 1) })
}

// restartWithout writes three segments of one record each, and restarts without the files of one.
func (h *hosted) restartWithout(base int64) {
	h.t.Helper()
	for range 3 {
		noError(h.t, h.log().Roll())
		h.write(timed(1))
	}
	h.shutDown(h.epoch)
	noError(h.t, h.fs.Remove(segmentFile(base)))
	h.startWith(h.image)
}

func TestDamageIsRetriableOnlyIfAnotherReplicaExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosted(t, healing)
		h.write(timed(1), timed(1))
		h.runStore()
		h.damage(0)
		h.wantFetchError(consumerFetch(0), protocol.ErrKafkaStorageError)
		wantEqual(t, "can be repaired", h.manager.canRepair(h.p()), true)
		h.dropOtherReplica()
		h.wantFetchError(consumerFetch(0), protocol.ErrCorruptMessage)
		wantEqual(t, "can be repaired", h.manager.canRepair(h.p()), false)
		h.wantFetch(consumerFetch(1), "1-1")
	})
}

func TestLeaderVerifiesTheRecordsAtWhichAFollowerIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosted(t)
		h.write(timed(1), timed(1))
		h.runStore()
		h.corrupt(0)
		for range stuckRepeats + 1 {
			h.wantFetch(followerFetch(0), "0-0 1-1")
		}
		h.wantFetchError(followerFetch(0), protocol.ErrKafkaStorageError)
		synctest.Wait()
		if damage := h.manager.Damage(); len(damage) != 1 || len(damage[0].Ranges) != 1 || damage[0].Ranges[0] != (logreport.Range{To: 1}) {
			t.Errorf("the damage is %+v, want offset 0", damage)
		}
	})
}

func TestFollowerThatLacksASegmentWaitsForTheRepairOutsideOfTheISR(t *testing.T) {
	h := newHosted(t, healing)
	wantEqual(t, "an intact log waits", h.p().AwaitsRepair(), false)
	h.restartWithout(1)
	h.elect(2, 1, 2)
	wantEqual(t, "waits in the ISR", h.p().AwaitsRepair(), false)
	h.setISR(2)
	wantEqual(t, "waits outside of it", h.p().AwaitsRepair(), true)
	h.manager.cfg.Healing.Logs = nil
	wantEqual(t, "waits although nothing repairs", h.p().AwaitsRepair(), false)
	if h.manager.DiscardDamage(t.Context(), logreport.Damage{}) == nil {
		t.Error("a broker that does not repair has discarded damage")
	}
}

func TestDamagedReplicaDelaysItsReassignmentForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosted(t, healing)
		h.write(timed(1), timed(1))
		h.runStore()
		h.damage(0)
		h.elect(2, 2)
		wantEqual(t, "a replica that is not being added waits", h.p().AwaitsRepair(), false)

		h.change(assign(brokerIDs{1, 2}, brokerIDs{1}, brokerIDs{2}))
		wantEqual(t, "an added replica waits", h.p().AwaitsRepair(), true)
		time.Sleep(addedRepairWait - time.Second)
		wantEqual(t, "it still waits", h.p().AwaitsRepair(), true)
		time.Sleep(time.Second)
		wantEqual(t, "it waits beyond the limit", h.p().AwaitsRepair(), false)
	})
}

func TestFollowerThatCannotAppendStallsOnlyAnISRThatCouldDoWithoutIt(t *testing.T) {
	h := newHosted(t, healing)
	h.elect(2, 1, 2)
	wantStalls := func(want bool) {
		t.Helper()
		if _, replicas := h.manager.onlineReplicas(); len(replicas) != 1 || replicas[0].Stalls != want || replicas[0].Moving {
			t.Errorf("the replicas are %+v, want one with Stalls %t", replicas, want)
		}
	}
	wantStalls(false)
	truncated := placed(0, 1)[:batch.HeaderSize]
	wantError(t, "the append", h.p().TryAppendAsFollower(position(t, h.p()), truncated, 0, 0), protocol.ErrCorruptMessage)
	wantStalls(true)
	h.setISR(2)
	wantStalls(false)
	h.setISR(1, 2)
	h.reconfigure(func(c *TopicConfig) { c.MinInSyncReplicas = 2 })
	wantStalls(false)

	h.p().fail(errDisk)
	_, replicas := h.manager.onlineReplicas()
	wantEqual(t, "the online replicas", len(replicas), 0)
}

// electionCounter is a controller that counts the requests for elections.
type electionCounter struct{ requests atomic.Int32 }

func (c *electionCounter) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if _, isElection := req.(*kmsg.ElectLeadersRequest); isElection {
		c.requests.Add(1)
	}
	return req.ResponseKind(), nil
}

func TestIntactReplicaAsksAnOlderControllerForAnElectionWhenItsPartitionLosesItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller := new(electionCounter)
		h := newHosted(t, healing, func(_ *hosted, cfg *Config) { cfg.ISR.Controller = controller })
		go h.manager.RunHealing(t.Context())
		time.Sleep(time.Minute)
		wantEqual(t, "the requests while it leads", controller.requests.Load(), 0)
		h.elect(protocol.NoNode, 1)
		time.Sleep(time.Minute)
		wantEqual(t, "it has asked", controller.requests.Load() > 0, true)
	})
}

func TestOnlyReplicaSkipsMissingFirstSegmentsUnlessTheyHoldState(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*hosted)
		skips  bool
	}{
		"the only replica": {(*hosted).dropOtherReplica, true},
		"one of two":       {func(*hosted) {}, false},
		"a compacted topic": {func(h *hosted) {
			h.dropOtherReplica()
			h.topic.Log.Compaction.Enabled = true
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHosted(t, healing)
			c.before(h)
			h.restartWithout(0)
			h.manager.recovery.maintain(true)
			if c.skips {
				wantEqual(t, "the log start offset", h.p().LogStartOffset(), 1)
				h.wantLosses("0-1 in 0 batches")
			} else {
				wantEqual(t, "the log start offset", h.p().LogStartOffset(), 0)
				h.wantLosses("")
			}
			wantEqual(t, "is damaged", len(h.manager.Damage()) > 0, !c.skips)
		})
	}
}
