package replica

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// recordedPuller knows from which broker each partition is fetched.
type recordedPuller map[protocol.TopicPartition]protocol.NodeID

func (r recordedPuller) Update(follow []Following, leave []*Partition) {
	for _, f := range follow {
		r[f.tp] = f.Leader
	}
	for _, p := range leave {
		delete(r, p.tp)
	}
}

func TestOnlyOnlineFollowersWithALeaderAreFetched(t *testing.T) {
	fetched := recordedPuller{}
	h := newHosted(t, func(_ *hosted, cfg *Config) { cfg.Puller = fetched })
	for what, stop := range map[string]func(){
		"an election of this broker": func() { h.elect(1, 1) },
		"the loss of the leader":     h.loseLeader,
		"the topic's deletion": func() {
			h.apply(&record.RemoveTopic{TopicID: firstTopic})
			wantEqual(t, "the fetched partitions after a deletion", len(fetched), 0)
			h.apply(topicRecords("t", 1, 1)...)
		},
	} {
		h.elect(2, 2)
		wantEqual(t, "the fetched partitions", fmt.Sprint(fetched), "map[t-0:2]")
		stop()
		wantEqual(t, "the fetched partitions after "+what, len(fetched), 0)
	}
	h.elect(2, 2)
	h.store.Dirs()[0].Fail(errDisk)
	h.manager.DirFailed()
	wantEqual(t, "the fetched partitions of a failed directory", len(fetched), 0)
}

func TestNewPartitionEndsTheParkedFetchOfItsFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosted(t)
		deadline := time.Now().Add(time.Second)
		park := func(follower protocol.NodeID) (w *Waiter, isShortened bool, leave func() bool) {
			w = NewWaiter(0)
			until, leave := h.manager.ParkForArrival(w, follower, deadline)
			return w, until.Before(deadline), leave
		}
		gone, isShortened, leave := park(2)
		wantEqual(t, "the wait is short before the first fetch", isShortened, true)
		wantEqual(t, "a partition has arrived", leave(), false)
		h.fetch(followerFetch(0))
		parked, isShortened, leave := park(2)
		wantEqual(t, "the wait is short after it", isShortened, false)
		stranger, _, leaveStranger := park(7)

		h.apply(topicRecords("u", 2, 1)...)
		wantEqual(t, "woken", [3]bool{isWoken(parked), isWoken(gone), isWoken(stranger)}, [3]bool{true, false, false})
		wantEqual(t, "a partition has arrived", [2]bool{leave(), leaveStranger()}, [2]bool{true, false})

		h.apply(&record.RemoveTopic{TopicID: protocol.UUID{2}})
		_, isShortened, _ = park(2)
		wantEqual(t, "the wait is short for a deleted partition", isShortened, false)
	})
}

func TestParkedFollowerIsWokenByAnAppendAndByANewLogStart(t *testing.T) {
	h := newHosted(t)
	h.setISR(1, 2)
	req, waiter := followerFetch(0), NewWaiter(1)
	h.p().ParkForFetch(waiter, req, h.wantFetch(req, ""))
	wantEqual(t, "woken without a record", isWoken(waiter), false)
	h.write(timed(1))
	wantEqual(t, "woken by an append", isWoken(waiter), true)

	req = followerFetch(1)
	var watch Watch
	watcher := NewWatcher(2)
	wantEqual(t, "the partition is idle", watch.Begin(watcher, h.p(), req, h.wantFetch(req, "")), true)
	noError(t, h.log().Roll())
	h.reconfigure(func(c *TopicConfig) { c.Log.RetentionBytes = 0 })
	_, err := h.log().Retain(1)
	noError(t, err)
	waiter = NewWaiter(0)
	watcher.Wake(waiter)
	wantEqual(t, "woken by retention", isWoken(waiter), true)
}

func TestConsumerWatchesOnlyTheHighWatermark(t *testing.T) {
	h := newHosted(t)
	h.write(timed(1))
	h.setISR(1, 2)
	var watch Watch
	watcher := NewWatcher(protocol.NoNode)
	begin := func(offset int64) bool {
		fetched, _ := h.fetch(consumerFetch(offset))
		return watch.Begin(watcher, h.p(), consumerFetch(offset), fetched)
	}
	wantEqual(t, "idle below the high watermark", begin(0), false)
	wantEqual(t, "idle at it", begin(1), true)
	h.write(timed(1))
	wantEqual(t, "woken by an uncommitted record", len(watcher.Woken()), 0)
	h.fetch(followerFetch(2))
	wantEqual(t, "woken by its commit", len(watcher.Woken()), 1)
}

func TestLogLearnsItsRoleAndWhetherItHasOtherReplicas(t *testing.T) {
	h := newHosted(t, healing)
	h.write(timed(1))
	noError(t, h.log().Roll())
	h.reconfigure(func(c *TopicConfig) { c.Log.RetentionBytes = 0 })
	retain := func() int64 {
		_, err := h.log().Retain(1)
		noError(t, err)
		start, _ := h.log().StartControl().Decided()
		return start
	}
	h.elect(2, 1, 2)
	wantEqual(t, "a follower's log start offset", retain(), 0)
	wantEqual(t, "the leader that a follower in the ISR names", h.p().LeaderIfOutOfSync(), protocol.NoNode)
	h.setISR(2)
	wantEqual(t, "the leader that a follower outside of it names", h.p().LeaderIfOutOfSync(), 2)
	h.elect(1, 1)
	wantEqual(t, "a leader's log start offset", retain(), 1)

	wantEqual(t, "is the only replica", h.log().IsOnlyReplica(), false)
	h.dropOtherReplica()
	wantEqual(t, "is the only replica", h.log().IsOnlyReplica(), true)
}

func TestChangeOfFlushMessagesReconfiguresTheInternalTopics(t *testing.T) {
	n := newNode(t)
	for i, name := range []string{"a", "b", "__consumer_offsets"} {
		n.apply(topicRecords(name, byte(i+1), 1)...)
	}
	for key, want := range map[string]int{"retention.ms": 1, "flush.messages": 2} {
		n.configs = nil
		n.apply(&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "a", Name: key, Value: new("1")})
		wantEqual(t, fmt.Sprintf("the number of topics in %v that %s reconfigures", n.configs, key), len(n.configs), want)
	}
}

func TestOnlyTheNewReplicaOfAnAutomaticMoveIsThrottled(t *testing.T) {
	h := newHosted(t)
	res, key := balancerstate.Key("t", 0)
	move := balancerstate.Move{TopicID: firstTopic.String(), Reason: balancerstate.Evenness, From: 1, To: 2}
	h.write(timed(1))
	req := followerFetch(0)
	req.Throttle = exhausted()
	h.change(func(c *record.PartitionChange) { c.AddingReplicas, c.RemovingReplicas = brokerIDs{2}, brokerIDs{1} })
	h.wantFetch(req, "0-0")
	h.apply(&record.Config{ResourceType: res.Type, ResourceName: res.Name, Name: key, Value: new(string(balancerstate.Encode(move)))})
	h.write(timed(1))
	wantEqual(t, "held", h.wantFetch(req, "").Held, true)
}

// runInBubble runs one of the manager's loops until the test ends.
func runInBubble(t *testing.T, run func(context.Context) error) {
	go run(t.Context())
	synctest.Wait()
}

func TestRunSyncsAndListsATopicThatEntersFlushModeAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHosted(t)
		h.register(-1)
		runInBubble(t, h.manager.Run)
		h.write(timed(1))
		h.setFlushMode(true)
		synctest.Wait()
		_, isListed := h.store.Dirs()[0].FlushedTopics()
		wantEqual(t, "listed", isListed, true)
		wantEqual(t, "flushed to", h.log().FlushedTo(), 1)
	})
}

func TestRunDeletesAReplacedLogOnceItsSuccessorHasSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHandover(t)
		h.down = true
		runInBubble(t, h.manager.Run)
		h.complete()
		time.Sleep(3 * maxDeparturePoll)
		synctest.Wait()
		h.wantDirs("t-0")

		successor := newHosted(t)
		successor.appendTo(1, 4)
		successor.elect(1, 1)
		noError(t, successor.log().FlushAll())
		h.manager.applying.Lock()
		h.down, h.added = false, successor.p()
		h.manager.applying.Unlock()
		time.Sleep(2 * maxDeparturePoll)
		synctest.Wait()
		h.wantDirs("t-0-delete")
	})
}

// refusingOnce accepts every request after the first.
type refusingOnce struct{ fakeAssigner }

func (c *refusingOnce) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	defer func() { c.code = protocol.None }()
	return c.fakeAssigner.Do(ctx, req)
}

func TestReplicaThatCannotBeOpenedReportsItsDirectoryAsLostUntilThatSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller := &refusingOnce{fakeAssigner{code: protocol.ErrNotController}}
		h := newHosted(t, healing, func(_ *hosted, cfg *Config) { cfg.ISR.Controller = controller })
		h.apply(&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(feature.Latest)})
		h.change(func(c *record.PartitionChange) {
			c.Directories = []protocol.UUID{h.store.Dirs()[0].ID(), protocol.UnassignedDir}
		})
		h.reconfigure(func(c *TopicConfig) { c.Refusal = errDisk })
		runInBubble(t, h.manager.RunAssignments)
		time.Sleep(time.Minute)
		synctest.Wait()
		if r := controller.requests; len(r) != 2 || r[1].Directories[0].ID != protocol.LostDir {
			t.Errorf("the requests are %+v, want a refused one and its repetition", r)
		}
	})
}

func TestLogOfAnEarlierTopicOfTheSameNameBecomesAStray(t *testing.T) {
	h := newHosted(t)
	missed, err := h.store.Create(protocol.TopicPartition{Topic: "u"}, protocol.UUID{7}, nil)
	noError(t, err)
	_, err = missed.AppendAsLeader(timed(1), 0, storage.AppendOptions{})
	noError(t, err)
	h.apply(topicRecords("u", 2, 1)...)
	h.wantDirs("t-0 u-0 u-0-stray")
	h.wantRoles("t-0/1 leader epoch 0 hw 0", "u-0/2 leader epoch 0 hw 0")
}

func TestNewLeaderWhoseSyncFailsGoesOffline(t *testing.T) {
	h := newHosted(t)
	h.elect(2, 1, 2)
	h.setFlushMode(true)
	noError(t, h.p().AppendAsFollower(position(t, h.p()), placed(0, 1), 0, 0))
	h.mem().SetHook(func(vfs.Op) error { return errDisk })
	h.elect(1, 1)
	h.wantRoles("t-0/1 offline epoch 2 hw 0")
}
