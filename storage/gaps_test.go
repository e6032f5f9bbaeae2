package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// losing returns a stopped replica with three segments, of which the given log files are removed.
func losing(t *testing.T, bases ...int64) *testReplica {
	r := fullReplica(t)
	r.lose(bases...)
	return r
}

// lose restarts a replica without the given log files, and with segments so small that their repair takes several pieces.
func (r *testReplica) lose(bases ...int64) {
	closeStore(r.t, r.store, 1)
	for _, base := range bases {
		check(r.t, r.mem.Remove(r.file(base, segment.LogSuffix)))
	}
	r.cfg.LogConfig = func(string) LogConfig {
		cfg := smallConfig()
		cfg.SegmentBytes = 4 * replicaBatchBytes
		return cfg
	}
	r.open(r.mem)
	r.inspectRequested()
}

func TestMissingSegmentsAreRepairedInPieces(t *testing.T) {
	healthy := fullReplica(t)
	for _, bases := range [][]int64{{10}, {10, 20}, {0, 10, 20}} {
		for step, done := 1, false; !done; step += 3 {
			r := losing(t, bases...)
			if !r.AwaitsSegments() {
				t.Fatalf("without %v: damage %v", bases, r.Damage())
			}
			r.mem.CutPowerAt(r.mem.Ops() + step)
			if done = r.repair(healthy) == nil; done {
				r.mem.CutPowerAt(0)
				for _, s := range r.segments {
					if s.Base >= bases[0] && s.Base <= bases[len(bases)-1] && s.Size > 4*replicaBatchBytes {
						t.Fatalf("without %v: segment %d has %d bytes", bases, s.Base, s.Size)
					}
				}
				r.expectIntact()
			}
			r.open(r.mem.Crash(rand.New(rand.NewPCG(1, uint64(step)))))
			r.inspectRequested()
			check(t, r.repair(healthy))
			r.scrub()
			r.expectIntact()
		}
	}
}

func TestAppendsLeaveRoomForMissingSegments(t *testing.T) {
	r := losing(t, 0, 10, 20)
	_, err := r.AppendAsFollower(replicaBatch(t, replicaEnd))
	check(t, err)
	check(t, r.repair(fullReplica(t)))
	oversized := slices.ContainsFunc(r.segments, func(s *segment.Segment) bool { return s.Size > 4*replicaBatchBytes })
	if got := len(values(t, r.Log, 0)); oversized || got != replicaEnd+1 {
		t.Fatalf("%d records in %d segments", got, r.SegmentCount())
	}
}

// noRoomFor returns a hook that fails one kind of operation on every file whose name has one of the parts.
func noRoomFor(kind string, parts ...string) func(vfs.Op) error {
	return func(op vfs.Op) error {
		if op.Kind == kind && slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(op.Path, part) }) {
			return syscall.ENOSPC
		}
		return nil
	}
}

// refusePatches lets no repair stage a batch.
var refusePatches = noRoomFor("write", ".patch")

// Without its indexes, only another replica can show that a segment is missing.
func TestGapThatAnotherReplicaFillsIsDamageEvenWithoutSpace(t *testing.T) {
	r := fullReplica(t)
	closeStore(t, r.store, 1)
	check(t, segment.RemoveFiles(r.mem, r.Path(), 10))
	r.open(r.mem)
	r.scrub()
	if got := r.Damage(); len(got) != 1 || !got[0].Suspected {
		t.Fatalf("the damage is %v, want a suspected range", got)
	}
	r.mem.SetHook(refusePatches)
	if r.repair(fullReplica(t)) == nil {
		t.Error("no error")
	}
	r.inspectRequested()
	r.open(r.mem.Crash(rand.New(rand.NewPCG(1, 1))))
	if got, want := r.Damage(), []DamagedRange{{From: 10, To: 20}}; !slices.Equal(got, want) {
		t.Fatalf("after a restart the damage is %v, want %v", got, want)
	}
	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}

func TestDiscardSparesWhatOnlyLacksSpace(t *testing.T) {
	r := fullReplica(t).spoil(14)
	check(t, writeFile(r.mem, sidefile.DiscardDamage.Path(r.Path()), nil))
	refusals := 1
	r.mem.SetHook(func(op vfs.Op) error {
		if refusals > 0 && refusePatches(op) != nil {
			refusals--
			return syscall.ENOSPC
		}
		return nil
	})
	if r.repair(fullReplica(t)) == nil {
		t.Error("no error")
	}
	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}

func TestReplicaStopsWaitingForSegmentsThatNobodyHas(t *testing.T) {
	r := losing(t, 10)
	if r.repair(emptyReplica(t)) == nil || r.AwaitsSegments() {
		t.Fatal("the replica still waits")
	}
}

func TestCopyOfACompactedLogIsNotDamaged(t *testing.T) {
	r := fullReplica(t, 0, 3, 5, 9, 10, 15, 22)
	closeStore(t, r.store, 1)
	r.open(r.mem)
	want := values(t, r.Log, 0)
	r.scrub()
	check(t, r.repair(fullReplica(t)))
	if got := values(t, r.Log, 0); len(got) != replicaEnd-7 || !slices.Equal(got, want) {
		t.Fatalf("%d records after a scrub", len(got))
	}
}

// The topic is no longer compacted, and no checkpoint says that it was.
func TestLogThatKafkaHasCompactedIsNotDamaged(t *testing.T) {
	for _, missing := range []string{"nothing", ".index", ".timeindex", ".txnindex", ".snapshot", "leader-epoch-checkpoint", "index"} {
		for _, clean := range []bool{true, false} {
			s := copiedLog(t, kafkaCompacted, 455)
			for _, name := range fileNames(t, s.mem, "/a/t-0") {
				if strings.HasSuffix(name, missing) {
					check(t, s.mem.Remove("/a/t-0/"+name))
				}
			}
			if !clean {
				check(t, s.mem.Remove("/a/"+cleanShutdownFile))
			}
			r := &testReplica{t: t, mem: s.mem, cfg: emptyReplica(t).cfg}
			report, err := Check(t.Context(), s.mem, "/a", CheckOptions{})
			if i := slices.IndexFunc(report.Findings, func(f Finding) bool { return f.Severity == SeverityDamaged }); err != nil || i >= 0 {
				t.Errorf("without %s, clean %t: fsck finds %+v, %v", missing, clean, report.Findings, err)
			}
			r.store = openStore(t, s.mem, openDirs(t, s.mem, "/a"), r.cfg)
			r.Log, _ = r.store.Get(tp("t", 0))
			_, err = readAll(r.Log, r.LogStartOffset())
			if r.scrub(); err != nil || r.LEO() != 455 || len(r.Damage()) > 0 || r.Incomplete() {
				t.Errorf("without %s, clean %t: end %d, damage %v, incomplete %t, %v", missing, clean, r.LEO(), r.Damage(), r.Incomplete(), err)
			}
		}
	}
}

// Nothing says which segments were synced, so each gap looks like the end of a torn segment.
func TestCompactedLogSurvivesACrashWithoutIndexesAndCheckpoints(t *testing.T) {
	for name, c := range map[string]struct {
		sources []Source
		want    int
	}{
		"Kafka's cleaner has left the gap":     {nil, replicaEnd - 3},
		"a copy has lost the end of a segment": {[]Source{fullReplica(t, 3)}, replicaEnd - 1},
	} {
		r := fullReplica(t, 3)
		closeStore(t, r.store, 1)
		r.edit(10, func(data []byte) []byte { return data[:8*replicaBatchBytes] })
		for _, base := range []int64{0, 10, 20} {
			check(t, segment.RemoveIndexFiles(r.mem, r.Path(), base))
		}
		check(t, errors.Join(r.mem.Remove("/d/"+cleanShutdownFile), r.mem.Remove("/d/"+checkpoint.RecoveryPointFile)))
		r.open(r.mem)
		check(t, r.repair(c.sources...))
		r.scrub() // readers wait until a gap has been inspected
		check(t, r.repair())
		if got := len(values(t, r.Log, 0)); got != c.want || r.Incomplete() {
			t.Errorf("%s: %d records, want %d; incomplete %t", name, got, c.want, r.Incomplete())
		}
	}
}

func TestRaisedLastOffsetMakesTheLogIncomplete(t *testing.T) {
	r := unflushedReplica(t, 9)
	r.flip(9, 6, 1)
	if r.open(r.mem.Kill()); !r.Incomplete() {
		t.Fatalf("the log ends at %d, and is not incomplete", r.LEO())
	}
}

func TestSecondRecoveryKeepsTheFirstOnesFiles(t *testing.T) {
	r := unflushedReplica(t, 0)
	var kept [][]byte
	for round := range 2 {
		r.flip(9, 100+round, 1)
		r.open(r.mem.Kill())
		kept = append(kept, readFile(t, r.mem, r.Recovery().Kept[0]))
		_, err := r.AppendAsFollower(replicaBatch(t, 9))
		check(t, err)
	}
	if first := readFile(t, r.mem, r.file(0, fmt.Sprint(".log.", 9*replicaBatchBytes, ".corrupt"))); !bytes.Equal(first, kept[0]) || bytes.Equal(first, kept[1]) {
		t.Fatal("the first copy was replaced")
	}
}

// A segment that ends early and has no indexes looks like the result of a power loss, unless the recovery point is above it.
func TestCrashDuringARepairTruncatesNothingAfterASuspectedGap(t *testing.T) {
	source := fullReplica(t, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19)
	for cut, isDone := 1, false; !isDone && !t.Failed(); cut++ {
		r := fullReplica(t)
		r.flip(5, 100, 1)
		check(t, segment.RemoveFiles(r.mem, r.Path(), 10))
		check(t, r.owner.writeCheckpoint(checkpoint.RecoveryPointFile, map[protocol.TopicPartition]int64{tp("t", 0): 8}))
		r.open(r.mem.Kill())
		r.scrub()
		r.mem.CutPowerAt(r.mem.Ops() + cut)
		isDone = r.repair(source) == nil

		r.open(r.mem.Kill())
		expectEqual(t, fmt.Sprint("the log end offset after a crash at step ", cut), r.LEO(), replicaEnd)
	}
}
