package replica

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// slowDisk is how long the slow operations of these tests take.
const slowDisk = time.Minute

// slowLog has slow syncs and truncations.
type slowLog struct{ partitionLog }

func (l slowLog) Flush(upTo int64) error {
	time.Sleep(slowDisk)
	return l.partitionLog.Flush(upTo)
}

func (l slowLog) TruncateTo(offset int64) error {
	time.Sleep(slowDisk)
	return l.partitionLog.TruncateTo(offset)
}

type slowDeletions struct{ Store }

func (s slowDeletions) Delete(tps ...protocol.TopicPartition) error {
	time.Sleep(slowDisk)
	return s.Store.Delete(tps...)
}

func (n *node) runQueuedSyncs() {
	n.manager.startSyncs(n.t.Context())
	n.manager.maintenance.syncs.Wait()
}

// withSlowFollower runs a manager whose replica of t-0 has four unsynced records, and follows broker 2.
func withSlowFollower(t *testing.T, test func(*testing.T, *node, *Partition)) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.manager.cfg.Store = slowDeletions{n.manager.cfg.Store}
		n.apply() // a log that is missing at the start would count as lost
		n.apply(topicRecords("t", 1, 1)...)
		n.change(assign(brokerIDs{1, 2}, brokerIDs{}, brokerIDs{1, 2}))
		n.appendTo(1, 4)
		n.change(assign(brokerIDs{1, 2}, brokerIDs{}, brokerIDs{2, 1}))
		p, _ := n.manager.Partition(firstTopic, 0)
		p.log = slowLog{p.log}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- n.manager.Run(ctx) }()
		synctest.Wait()
		test(t, n, p)
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// expectHang checks whether the pending disk work counts as a hanging disk, and waits for its end.
func (n *node) expectHang(want bool) {
	n.t.Helper()
	synctest.Wait()
	n.manager.PollWrites()
	if hangs := n.manager.PollWrites() > 0; hangs != want {
		n.t.Errorf("the disk counts as hanging: %t", hangs)
	}
	time.Sleep(slowDisk + time.Second)
}

func TestRoleChangeWaitsForATruncationWithoutDelayingApply(t *testing.T) {
	withSlowFollower(t, func(t *testing.T, n *node, p *Partition) {
		at := position(t, p)
		go func() {
			if err := p.Truncate(at, at.LastEpoch, 0); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		if _, _, err := p.TryPosition(); !errors.Is(err, ErrRewriting) || !errors.Is(p.TryAppendAsFollower(at, nil, 0, 0), ErrRewriting) {
			t.Error("a fetcher is not told of the truncation")
		}
		n.change(assign(brokerIDs{1, 2}, brokerIDs{}, brokerIDs{1}))
		n.wantRoles("t-0/1 follower epoch 2 hw 0")
		n.expectHang(false)
		n.wantRoles("t-0/1 leader epoch 3 hw 0")
	})
}

func TestSlowDeletionDelaysOnlyATopicOfTheSameName(t *testing.T) {
	withSlowFollower(t, func(t *testing.T, n *node, _ *Partition) {
		n.apply(&record.RemoveTopic{TopicID: firstTopic})
		n.apply(topicRecords("t", 2, 1)...)
		n.apply(&record.RemoveTopic{TopicID: protocol.UUID{2}})
		n.apply(append(topicRecords("t", 3, 1), topicRecords("u", 4, 1)...)...)
		n.wantDirs("t-0 u-0")
		n.expectHang(false)
		n.wantDirs("t-0 t-0-delete u-0")
		n.appendTo(3, 1)
	})
}

func TestNewLeaderSyncsWithoutDelayingApply(t *testing.T) {
	withSlowFollower(t, func(t *testing.T, n *node, p *Partition) {
		p.setConfig(new(flushing()))
		n.change(assign(brokerIDs{1, 2}, brokerIDs{}, brokerIDs{1}))
		n.wantRoles("t-0/1 leader epoch 3 hw 0")
		n.expectHang(true)
		n.wantRoles("t-0/1 leader epoch 3 hw 4")
	})
}

func TestFlushOfManySegmentsHangsOnlyWhileOneOfItsFilesDoes(t *testing.T) {
	const segments, hangingPolls = 30, 40
	for _, hangingFile := range []string{"", "00000000000000000010.log"} {
		n := newNode(t)
		n.apply()
		n.apply(topicRecords("t", 1, 1)...)
		p, _ := n.manager.Partition(firstTopic, 0)
		for range segments {
			n.appendTo(1, 1)
			if err := p.log.local().Roll(); err != nil {
				t.Fatal(err)
			}
		}
		longest := 0
		n.fs.(*vfs.Mem).SetHook(func(op vfs.Op) error {
			polls := 1 // each sync takes one interval
			if filepath.Base(op.Path) == hangingFile {
				polls = hangingPolls
			}
			for ; polls > 0 && op.Kind == "sync"; polls-- {
				longest = max(longest, n.manager.PollWrites())
			}
			return nil
		})
		if err := p.flush(segments); err != nil {
			t.Fatal(err)
		}
		if hangs := longest >= hangingPolls-1; hangs != (hangingFile != "") || (!hangs && longest > 5) {
			t.Errorf("with the hanging file %q, a write was pending for %d polls", hangingFile, longest)
		}
		n.expectNoPendingWrite()
	}
}

func (n *node) expectNoPendingWrite() {
	n.t.Helper()
	for range 3 {
		if polls := n.manager.PollWrites(); polls > 0 {
			n.t.Errorf("a write is pending for %d polls", polls)
		}
	}
}

func TestApplyCountsAsAHangingDiskWhileItListsTheTopicsInFlushMode(t *testing.T) {
	n := newNode(t)
	config := flushing()
	n.manager.cfg.TopicConfig = func(*metadata.Image, string) TopicConfig { return config }
	n.manager.cfg.ISR.Epoch = func() protocol.BrokerEpoch { return 2 }
	n.apply()
	n.manager.LogReportAnswered(logreport.Ack{PreviousEpoch: 1}, true)
	var watched []string
	n.fs.(*vfs.Mem).SetHook(func(op vfs.Op) error {
		n.manager.PollWrites()
		if filepath.Base(op.Path) == sidefile.Flushed.Name && n.manager.PollWrites() > 0 {
			watched = append(watched, op.Kind)
		}
		return nil
	})
	n.apply(topicRecords("t", 1, 1)...)
	config.Log.FlushMessages = 2
	n.apply(&record.Config{ResourceType: int8(metadata.ResourceTopic), ResourceName: "t", Name: "flush.messages", Value: new("2")})
	if want := []string{"rename", "remove"}; !slices.Equal(watched, want) {
		t.Errorf("the pending writes of the list were %q, want %q", watched, want)
	}
}

func TestSyncsOfAnAddedReplicaAreNotAHangingDisk(t *testing.T) {
	withSlowFollower(t, func(t *testing.T, n *node, p *Partition) {
		n.change(assign(brokerIDs{1, 2}, brokerIDs{1}, brokerIDs{2}))
		go func() {
			if err := p.FlushFollowed(position(t, p)); err != nil {
				t.Error(err)
			}
		}()
		n.expectHang(false)
		if p.log.FlushedTo() != 4 {
			t.Errorf("synced up to %d of 4", p.log.FlushedTo())
		}
		n.change(assign(brokerIDs{1, 2}, brokerIDs{}, brokerIDs{2, 1}))
		n.expectHang(false)
	})
}

func TestExchangeOfLogsDelaysAppendsButNotFetches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newMoving(t)
		w.append(1)
		w.check(w.moveTo("/data9"))
		mv := w.p.move
		_, err := w.p.finishMove(mv, nil, func() error {
			go w.append(1)
			synctest.Wait()
			fetched, err := w.p.Fetch(FetchRequest{Offset: 1, Replica: protocol.NoNode, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
			if fetched.HighWatermark != 1 {
				t.Errorf("the high watermark is %d during the exchange", fetched.HighWatermark)
			}
			return err
		})
		w.check(err)
		synctest.Wait()
		if end := mv.future.LEO(); end != 2 {
			t.Errorf("the new log ends at %d, want both records", end)
		}
	})
}
