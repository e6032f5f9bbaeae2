package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

func TestDecidedStartNeedsTwoSources(t *testing.T) {
	const none = unknownStart
	for name, c := range map[string]struct {
		startEvidence
		remote bool
		want   int64
	}{
		"all agree":                                {startEvidence{11, 10, 11, 11}, false, 11},
		"a raised checkpoint":                      {startEvidence{91, 10, 11, 11}, false, 11},
		"a raised checkpoint and stale epochs":     {startEvidence{91, 10, 11, 0}, false, 11},
		"a raised checkpoint and no epochs":        {startEvidence{91, 10, 11, none}, false, 11},
		"a raised checkpoint of a tiered log":      {startEvidence{91, 95, 11, 11}, true, 11},
		"a lowered checkpoint":                     {startEvidence{10, 10, 11, 11}, false, 11},
		"raised epochs":                            {startEvidence{11, 10, 11, 91}, false, 11},
		"a crash between the two files":            {startEvidence{0, 0, 11, 0}, false, 0},
		"a crash before the epochs were written":   {startEvidence{0, 20, 20, 0}, false, 20},
		"a removed first segment":                  {startEvidence{0, 10, 0, 0}, false, 0},
		"the same after DeleteRecords":             {startEvidence{5, 10, 5, 5}, false, 5},
		"Kafka has deleted records since":          {startEvidence{25, 20, 11, 25}, false, 25},
		"Kafka has removed segments since":         {startEvidence{0, 20, 11, 20}, false, 20},
		"Kafka has created the topic again":        {startEvidence{0, 0, 11, 0}, false, 0},
		"a follower has started over":              {startEvidence{0, 50, 0, none}, false, 50},
		"the first start after an upgrade":         {startEvidence{91, 10, none, 11}, false, 91},
		"a tiered log has lost all of these files": {startEvidence{0, 20, none, none}, true, 0},
	} {
		if got := c.decided(c.remote); got != c.want {
			t.Errorf("%s: the log starts at %d, want %d", name, got, c.want)
		}
	}
}

// replaceIn changes a file of a replica's log directory.
func (r *testReplica) replaceIn(name, old, changed string) {
	r.t.Helper()
	data := readFile(r.t, r.mem, "/d", name)
	if !bytes.Contains(data, []byte(old)) {
		r.t.Fatalf("%s is %q", name, data)
	}
	check(r.t, durable.WriteFile(r.mem, filepath.Join("/d", name), bytes.Replace(data, []byte(old), []byte(changed), 1)))
}

func (r *testReplica) expectStart(readable, decided int64) {
	r.t.Helper()
	gotDecided, _ := r.Log.StartControl().Decided()
	if got := r.LogStartOffset(); got != readable || gotDecided != decided {
		r.t.Fatalf("the log starts at %d, decided %d; want %d, decided %d", got, gotDecided, readable, decided)
	}
}

// compareStart shows the leader's start offset to a log whose own is from other software.
func (r *testReplica) compareStart(leaderStart int64) error {
	r.start.unconfirmed = true
	return r.Log.StartControl().Confirm(leaderStart)
}

func (r *testReplica) retain() {
	r.t.Helper()
	_, err := r.Retain(r.LEO())
	check(r.t, err)
}

func (r *testReplica) setRetention(ms, bytes int64) {
	cfg := r.Config()
	cfg.RetentionMs, cfg.RetentionBytes = ms, bytes
	r.SetConfig(cfg)
}

func TestChangedStartCheckpointDeletesNothing(t *testing.T) {
	for _, changed := range []string{"t 0 25", "t 0 95", "t 0 12"} {
		for _, file := range []string{checkpoint.LogStartOffsetFile, sidefile.LogStarts.Name} {
			r := fullReplica(t)
			check(t, r.AdvanceLogStart(15))
			check(t, r.store.Close(1, nil))
			check(t, r.owner.Close())
			r.replaceIn(file, "t 0 15", changed)
			r.open(r.mem.Kill())
			r.retain()
			r.expectStart(15, 15)
			if got := len(all(t, r.Log, 15)); got != 15 {
				t.Fatalf("%q in %s leaves %d of 15 records", changed, file, got)
			}
		}
	}
}

func TestRaisedCleanerCheckpointIsIgnored(t *testing.T) {
	r := fullReplica(t)
	r.compaction.firstDirty = 10
	check(t, r.store.checkpointCleaner(r.owner))
	r.replaceIn(checkpoint.CleanerFile, "t 0 10", "t 0 20")
	r.open(r.mem.Kill())
	if got := r.CompactionState().FirstDirtyOffset; got != 10 {
		t.Fatalf("the log counts as compacted up to offset %d, want 10", got)
	}
}

func TestRemovedFirstSegmentsAreRepaired(t *testing.T) {
	healthy := fullReplica(t)
	for name, remove := range map[string]func(*testReplica, int64) error{
		"the log file": func(r *testReplica, base int64) error { return r.mem.Remove(r.file(base, segment.LogSuffix)) },
		"all files":    func(r *testReplica, base int64) error { return segment.RemoveFiles(r.mem, r.path, base) },
	} {
		t.Run(name, func(t *testing.T) {
			r := fullReplica(t)
			check(t, remove(r, 0))
			check(t, remove(r, 10))
			for range 2 {
				r.open(r.mem.Kill())
				r.retain()
				r.expectStart(0, 0)
				r.expectDamage(0, 20)
			}
			if !r.AwaitsSegments() {
				t.Fatal("the replica would join the ISR without its first records")
			}
			check(t, r.repair(healthy))
			r.expectIntact()
		})
	}
}

// laterReplica is a follower that begins at offset 20, and knows no earlier leader epoch.
func laterReplica(t *testing.T) *testReplica {
	r := fullReplica(t)
	r.Log.StartControl().Follow()
	check(t, r.AdvanceLogStart(20))
	r.retain()
	check(t, r.writeEpochs())
	return r
}

func TestStartMovesBackToTheLeaders(t *testing.T) {
	r := laterReplica(t)
	check(t, r.compareStart(0))
	r.expectDamage(0, 20)
	check(t, r.repair(fullReplica(t)))
	r.scrub()
	r.expectIntact()
}

func TestOnlyAnUnrecordedStartMovesBack(t *testing.T) {
	r := laterReplica(t)
	r.open(r.mem.Kill())
	check(t, r.Log.StartControl().Confirm(0))
	r.expectStart(20, 20) // an earlier leader has decided it

	check(t, r.mem.Remove(sidefile.LogStarts.Path("/d")))
	for range 2 { // the first start writes the file again
		r.open(r.mem.Kill())
	}
	check(t, r.Log.StartControl().Confirm(0))
	r.open(r.mem.Kill())
	if start, pending := r.Log.StartControl().Decided(); start != 0 || pending != StartConfirmed {
		t.Fatalf("the log starts at %d, and awaits the comparison %d", start, pending)
	}
	r.expectDamage(0, 20)
}

func TestStartMovesBackWithinTheFirstSegment(t *testing.T) {
	r := fullReplica(t)
	check(t, r.AdvanceLogStart(9))
	check(t, r.compareStart(0))
	r.expectIntact()
}

func TestStartMovesBackFromTheLogEndWithItsEpochs(t *testing.T) {
	r := fullReplica(t)
	check(t, r.AdvanceLogStart(replicaEnd))
	r.epochs.TruncateFromEnd(replicaEnd) // as at a start
	check(t, r.compareStart(0))
	r.expectIntact()
}

func TestRepairOfTheStartDoesNotHideADivergence(t *testing.T) {
	const followerEpoch, leaderEpoch = 3, 5
	appendSegment := func(to *testReplica, base int64, epoch int32) {
		b := batch.Batch(records(t, 10, 5))
		b.SetBaseOffset(base)
		b.SetLeaderEpoch(epoch)
		check(t, to.Roll())
		_, err := to.AppendAsFollower(b)
		check(t, err)
	}
	expectRefusal := func(t *testing.T, r, leader *testReplica, start int64) {
		check(t, r.compareStart(0))
		if err := r.repair(leader); err == nil || r.EpochFor(start) != followerEpoch {
			t.Errorf("below offset %d, the repair returned %v, and has left the epochs %v", start, err, r.Epochs())
		}
	}
	t.Run("after retention", func(t *testing.T) {
		leader, r := emptyReplica(t), emptyReplica(t)
		for _, base := range []int64{0, 10, 20} {
			appendSegment(leader, base, leaderEpoch)
			appendSegment(r, base, followerEpoch)
		}
		check(t, r.AdvanceLogStart(20))
		r.retain()
		expectRefusal(t, r, leader, 20)
	})
	t.Run("after a full truncation", func(t *testing.T) {
		// The longer range is listed as two missing segments.
		for _, start := range []int64{20, 1<<30 + 10} {
			leader, r := emptyReplica(t), emptyReplica(t)
			for _, base := range []int64{0, start - 10, start} {
				appendSegment(leader, base, leaderEpoch)
			}
			check(t, r.TruncateFullyAndStartAt(start))
			appendSegment(r, start, followerEpoch)
			expectRefusal(t, r, leader, start)
		}
	})
}

func TestStartMovesBackIntoABatch(t *testing.T) {
	leader, r := emptyReplica(t), emptyReplica(t)
	for i := range 3 {
		b := batch.Batch(records(t, 10, 5))
		b.SetBaseOffset(int64(10 * i))
		b.SetLeaderEpoch(int32(i))
		for _, to := range []*testReplica{leader, r} {
			check(t, to.Roll())
			_, err := to.AppendAsFollower(b)
			check(t, err)
		}
	}
	check(t, leader.AdvanceLogStart(5))
	check(t, r.AdvanceLogStart(20))
	r.retain()
	check(t, r.compareStart(5))
	for range 2 { // the first attempt finds where the batch begins
		check(t, r.repair(leader))
	}
	for range 2 {
		r.expectStart(5, 5)
		if got := all(t, r.Log, 5); len(got) != 3 || len(r.Damage()) > 0 || r.EpochFor(5) != 0 || r.EpochFor(15) != 1 {
			t.Fatalf("the log has %d batches, the damage %v and the epochs %v", len(got), r.Damage(), r.Epochs())
		}
		r.open(r.mem.Kill())
	}
}

func TestStartMovesBackFurtherThanASegmentReaches(t *testing.T) {
	const start = 3 << 30
	r := emptyReplica(t)
	check(t, r.TruncateFullyAndStartAt(start))
	appendTest(t, r.Log, record(t, "kept"), 1)
	check(t, r.Flush(r.LEO()))
	check(t, r.compareStart(0))
	r.open(r.mem.Kill())
	if damage := r.Damage(); r.LEO() != start+1 || len(damage) == 0 || damage[0].From != 0 || damage[len(damage)-1].To != start {
		t.Fatalf("the log ends at %d, with the damage %v", r.LEO(), damage)
	}
}

func TestPowerCutWhileTheStartMovesBack(t *testing.T) {
	healthy := fullReplica(t)
	for cut, done := 1, false; !done; cut++ {
		t.Run(fmt.Sprint(cut), func(t *testing.T) {
			r := laterReplica(t)
			r.mem.CutPowerAt(r.mem.Ops() + cut)
			done = r.compareStart(0) == nil && r.repair(healthy) == nil
			r.open(r.mem.Crash(rand.New(rand.NewPCG(uint64(cut), 0))))
			if got := len(all(t, r.Log, 20)); got != 10 {
				t.Fatalf("%d of the last 10 records are left", got)
			}
			check(t, r.compareStart(0))
			r.scrub()
			check(t, r.repair(healthy))
			r.scrub()
			r.expectIntact()
		})
		done = done || t.Failed()
	}
}

func TestRepairBeforeTheStartMovesBackLeavesNoGap(t *testing.T) {
	for name, unsettle := range map[string]func(*testReplica){
		"no leader has confirmed the start": func(r *testReplica) { r.start.unconfirmed = true },
		"the leader's start is lower":       func(r *testReplica) { r.start.dropped = &droppedPrefix{newestMs: unknownAge} },
	} {
		t.Run(name, func(t *testing.T) {
			r := laterReplica(t)
			check(t, r.listMissingSegments(0, 20)) // A crash has interrupted the first attempt to move back.
			unsettle(r)
			check(t, r.repair(fullReplica(t)))
			check(t, r.compareStart(0))
			r.retain()
			r.expectIntact()
		})
	}
}

func TestRepairAcrossAnUnconfirmedStartWaitsForTheLeaderAndDiscardsNothing(t *testing.T) {
	r, source := fullReplica(t).spoil(3, 4, 5, 6), fullReplica(t)
	check(t, errors.Join(r.AdvanceLogStart(5), source.AdvanceLogStart(5)))
	r.start.unconfirmed = true
	check(t, sidefile.DiscardDamage.CreateUnsynced(r.mem, r.path))
	expectError(t, "the repair without a leader", r.repair(source), errUnsettledStart)

	check(t, errors.Join(r.compareStart(5), r.repair(source)))
	if got := len(all(t, r.Log, 5)); got != replicaEnd-5 {
		t.Errorf("%d records are left from offset 5 on, want %d", got, replicaEnd-5)
	}
}

func TestRepairRemovesAMissingSegmentBelowTheStartInsteadOfPaddingIt(t *testing.T) {
	r := laterReplica(t)
	check(t, r.listMissingSegments(0, 20)) // Its removal has failed, after the log had given up those offsets.
	check(t, r.repair())
	if r.SegmentCount() != 1 || len(r.Damage()) > 0 {
		t.Errorf("the log has %d segments and the damage %v", r.SegmentCount(), r.Damage())
	}
}

func TestFollowerAppliesNoRetentionOfItsOwn(t *testing.T) {
	r := fullReplica(t)
	r.Log.StartControl().Follow()
	r.store.SetAgeClock(func() time.Time { return testNow.Add(time.Hour) })
	r.setRetention(1, 1)
	r.retain()
	r.expectIntact()

	check(t, r.AdvanceLogStart(replicaEnd))
	r.retain()
	if size := r.Size(); size != 0 {
		t.Fatalf("%d bytes stay of the records that the leader has deleted", size)
	}
}

type countingLeader struct{ raised int }

func (l *countingLeader) LogStartRaised() { l.raised++ }

func TestLeaderDeletesByTheAgeClock(t *testing.T) {
	r, leader, confirmed := fullReplica(t), &countingLeader{}, testNow
	r.store.SetAgeClock(func() time.Time { return confirmed })
	check(t, r.Log.StartControl().Lead(leader))
	r.now = func() time.Time { return testNow.Add(time.Hour) }
	r.setRetention(1000, 20*replicaBatchBytes)
	r.retain()
	r.expectStart(10, 10) // by size
	confirmed = r.now()
	r.retain()
	r.expectStart(replicaEnd, replicaEnd)
	if leader.raised != 2 {
		t.Fatalf("the leader was notified %d times, want 2", leader.raised)
	}
}

// shortFollower has freed its volume by a retention that keeps only its last segment.
func shortFollower(t *testing.T) *testReplica {
	r := fullReplica(t)
	r.Log.StartControl().Follow()
	r.setRetention(-1, 10*replicaBatchBytes)
	r.owner.space.total.Store(1 << 30)
	r.retain()
	r.owner.space.total.Store(0)
	r.retain()
	if r.expectStart(20, 0); r.SegmentCount() != 1 || len(r.Damage()) > 0 {
		t.Fatalf("the log has %d segments and the damage %v", r.SegmentCount(), r.Damage())
	}
	return r
}

func TestFollowerFreesAShortVolumeWithoutDeciding(t *testing.T) {
	t.Run("the leader follows", func(t *testing.T) {
		r := shortFollower(t)
		check(t, r.AdvanceLogStart(10))
		r.expectStart(20, 10)
		check(t, r.AdvanceLogStart(21))
		r.expectStart(21, 21)
	})
	t.Run("it leads with the same retention", func(t *testing.T) {
		r := shortFollower(t)
		check(t, r.Log.StartControl().Lead(nil))
		r.expectStart(20, 20)
	})
	for name, next := range map[string]func(*testReplica){
		"its config was stale":   (*testReplica).retain,
		"it leads with new ones": func(r *testReplica) { check(r.t, r.Log.StartControl().Lead(nil)) },
		"it restarts":            func(r *testReplica) { r.open(r.mem.Kill()) },
	} {
		t.Run(name, func(t *testing.T) {
			r := shortFollower(t)
			r.setRetention(-1, -1)
			next(r)
			r.expectStart(0, 0)
			r.expectDamage(0, 20)
			check(t, r.repair(fullReplica(t)))
			r.expectIntact()
		})
	}
}

func TestTruncationDoesNotHideASegmentThatWasRemoved(t *testing.T) {
	for name, triesRepair := range map[string]bool{"an append follows": false, "a repair finds no source": true} {
		t.Run(name, func(t *testing.T) {
			r := fullReplica(t)
			closeStore(t, r.store, 1)
			check(t, errors.Join(segment.RemoveFiles(r.mem, r.path, 10), durable.Remove(r.mem, r.file(10, segment.SnapshotSuffix))))
			r.open(r.mem.Kill())
			r.SetConfig(DefaultLogConfig()) // The segment has room for more batches.
			check(t, r.TruncateTo(19))
			if triesRepair {
				check(t, r.repair())
			}
			r.appendFrom(19)

			r.open(r.mem.Kill())
			r.scrub()
			check(t, r.repair(fullReplica(t)))
			r.expectIntact()
		})
	}
}

func TestSuspectedGapAcrossAnUnconfirmedStartWaitsForTheLeader(t *testing.T) {
	r, source := fullReplica(t), fullReplica(t)
	check(t, errors.Join(r.AdvanceLogStart(3), source.AdvanceLogStart(3)))
	r.restartSpoiled(func(data []byte) []byte {
		check(t, segment.RemoveIndexFiles(r.mem, r.Path(), 0))
		return data[:2*replicaBatchBytes]
	})
	r.start.unconfirmed = true
	if err := r.repair(source); !errors.Is(err, errUnsettledStart) {
		t.Errorf("the first repair: %v", err)
	}
	check(t, errors.Join(r.compareStart(3), r.repair(source)))
	expectEqual(t, "the number of records", len(values(t, r.Log, 3)), replicaEnd-3)
}

func TestTruncationKeepsACopyFromTheDamageOn(t *testing.T) {
	r := fullReplica(t).spoil(27)
	want := readFile(t, r.mem, r.file(20, segment.LogSuffix))[7*replicaBatchBytes:]
	check(t, r.TruncateTo(27))
	saved := fmt.Sprintf("%s.%d%s", r.file(20, segment.LogSuffix), 7*replicaBatchBytes, segment.CorruptSuffix)
	if got := readFile(t, r.mem, saved); !bytes.Equal(got, want) || len(r.Damage()) > 0 {
		t.Fatalf("the copy has %d of %d bytes, and the log the damage %v", len(got), len(want), r.Damage())
	}
}

// openTiered restarts a replica after a crash, with tiering turned on.
func (r *testReplica) openTiered() {
	untiered := r.cfg.LogConfig
	r.cfg.LogConfig = func(topic string) LogConfig {
		cfg := untiered(topic)
		cfg.Tiered = true
		return cfg
	}
	r.open(r.mem.Kill())
}

func TestTieredLogTakesNoRemovedSegmentForRemote(t *testing.T) {
	r := fullReplica(t)
	check(t, segment.RemoveFiles(r.mem, r.path, 0))
	r.openTiered()
	if _, err := r.Fetch(t.Context(), 0); protocol.CodeOf(err) != protocol.ErrCorruptMessage {
		t.Fatalf("a read of the removed records: %v", err)
	}
}

func TestTieredFollowerDropsNoRecordThatRemoteStorageLacks(t *testing.T) {
	r := fullReplica(t)
	r.openTiered()
	r.Log.StartControl().Follow()
	check(t, r.Offload(10, r.EpochFor(9)))
	r.setRetention(-1, 10*replicaBatchBytes)
	r.owner.space.total.Store(1 << 30)
	r.retain()
	r.open(r.mem.Kill())
	if r.expectStart(0, 0); r.LocalLogStartOffset() != 10 {
		t.Errorf("the offsets below %d count as remote, but only those below 10 were uploaded", r.LocalLogStartOffset())
	}
}

// release offloads the records below an offset, and turns tiering off.
func (r *testReplica) release(offset int64) {
	cfg := r.Config()
	cfg.Tiered = true
	r.SetConfig(cfg)
	check(r.t, r.Offload(offset, r.EpochFor(offset-1)))
	cfg.Tiered = false
	r.SetConfig(cfg)
}

func TestFollowerKeepsTheLeadersLocalRecordsWhenTieringEnds(t *testing.T) {
	follower := func(t *testing.T) *testReplica {
		r := fullReplica(t)
		r.Log.StartControl().Follow()
		r.release(20)
		r.retain()
		if _, pending := r.Log.StartControl().Decided(); pending != CompareWithLeaderLocalStart {
			t.Fatalf("the log awaits the comparison %d", pending)
		}
		check(t, r.Log.StartControl().Confirm(0))
		r.retain()
		r.expectDamage(0, 20)
		return r
	}
	t.Run("it fetches them", func(t *testing.T) {
		r := follower(t)
		check(t, r.repair(fullReplica(t)))
		r.retain()
		r.expectIntact()
		if r.HasOffloaded() {
			t.Error("the log still counts as tiered")
		}
	})
	t.Run("it leaves them to remote storage if tiering is on again", func(t *testing.T) {
		r := follower(t)
		cfg := r.Config()
		cfg.Tiered = true
		r.SetConfig(cfg)
		check(t, r.Offload(20, fullReplica(t).EpochFor(19)))
		expectOffsets(t, r.Log, 0, 20, r.LEO())
		if damage := r.Damage(); len(damage) > 0 {
			t.Errorf("the damage %v remains", damage)
		}
	})
	t.Run("it gives them up if it must lead", func(t *testing.T) {
		r := follower(t)
		r.open(r.mem.Kill())
		check(t, r.Log.StartControl().Lead(&countingLeader{}))
		r.expectStart(20, 20)
	})
}

func TestFollowerComparesItsStartWhenTieringIsOnAgain(t *testing.T) {
	r := fullReplica(t)
	r.Log.StartControl().Follow()
	r.release(20)
	cfg := r.Config()
	cfg.Tiered = true
	r.SetConfig(cfg)
	if _, pending := r.Log.StartControl().Decided(); pending != CompareWithLeaderStart {
		t.Fatalf("the log awaits the comparison %d", pending)
	}
	check(t, r.Log.StartControl().Confirm(0))
	r.expectStart(0, 0)
}

func TestRemoteRecordsThatWereGivenUpAreNoDamageAfterACrash(t *testing.T) {
	r := fullReplica(t)
	r.release(10)
	r.retain()
	r.open(r.mem.Kill())
	r.expectStart(10, 10)
}

func TestTieredFollowerThatStartedOverHasNoDamageAfterACrash(t *testing.T) {
	r := emptyReplica(t)
	check(t, r.TruncateFullyAndStartAt(50))
	r.openTiered()
	if damage := r.Damage(); len(damage) > 0 || r.LocalLogStartOffset() != 50 {
		t.Fatalf("the log begins at %d, with the damage %v", r.LocalLogStartOffset(), damage)
	}
}

func TestCompactionLagCountsToTheConfirmedTime(t *testing.T) {
	r, confirmed := fullReplica(t), testNow
	r.store.SetAgeClock(func() time.Time { return confirmed })
	r.now = func() time.Time { return testNow.Add(time.Hour) }
	cfg := r.Config()
	cfg.Compaction = CompactionConfig{Enabled: true, MinLagMs: 1000}
	r.SetConfig(cfg)
	for _, wantDue := range []bool{false, true} {
		d, err := r.dirtiness(replicaEnd)
		r.PermitRemoval(replicaEnd, r.now())
		if err != nil || d.due != wantDue || r.compaction.permit.TimeMs != confirmed.UnixMilli() {
			t.Fatalf("at %v, the log has %+v and the permit %+v: %v", confirmed, d, r.compaction.permit, err)
		}
		confirmed = r.now()
	}
}

func TestShortFollowerWithAnUnconfirmedClockCountsAsDamaged(t *testing.T) {
	r, confirmed := fullReplica(t), testNow
	r.Log.StartControl().Follow()
	r.store.SetAgeClock(func() time.Time { return confirmed })
	r.now = func() time.Time { return testNow.Add(24 * time.Hour) }
	r.setRetention(time.Hour.Milliseconds(), -1)
	r.owner.space.total.Store(1 << 30)
	r.retain()
	r.expectStart(replicaEnd, 0)
	if damage := r.Damage(); len(r.store.DamagedLogs()) != 1 || len(damage) != 1 || damage[0] != (DamagedRange{To: replicaEnd}) {
		t.Fatalf("the log has the damage %v", damage)
	}
	confirmed = r.now() // the clock was right after all
	r.retain()
	if damage := r.Damage(); len(damage) > 0 {
		t.Fatalf("the log has the damage %v", damage)
	}
}

func TestMissingFirstSegmentDoesNotDelayRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := fullReplica(t)
		check(t, segment.RemoveFiles(r.mem, r.path, 0))
		time.Sleep(time.Hour)
		r.open(r.mem.Kill())
		r.expectDamage(0, 10)
		r.now = func() time.Time { return testNow.Add(time.Hour) }
		r.setRetention(time.Minute.Milliseconds(), -1)
		r.retain()
		r.expectStart(replicaEnd, replicaEnd)
	})
}

func TestMissingFirstSegmentOutlastsAnOldFileWithRecentRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the files get the time of the bubble, which is long before testNow
		r := fullReplica(t)
		check(t, segment.RemoveFiles(r.mem, r.path, 0))
		r.open(r.mem.Kill())
		r.now = func() time.Time { return testNow }
		r.setRetention(time.Hour.Milliseconds(), -1)
		r.retain()
		r.expectStart(0, 0)
		r.expectDamage(0, 10)
	})
}

func TestEmptiedLogIsRepairedAcrossLeaderEpochs(t *testing.T) {
	r := emptyReplica(t)
	check(t, r.TruncateFullyAndStartAt(replicaEnd))
	check(t, r.compareStart(0))
	r.inspectRequested()
	check(t, r.repair(fullReplica(t)))
	r.scrub()
	r.expectDamage(0, 0)
	if want := fullReplica(t).Epochs(); !slices.Equal(r.Epochs(), want) {
		t.Fatalf("the log has the epochs %v, want %v", r.Epochs(), want)
	}
}
