package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	replicaEnd        = 30  // offsets, ten in each segment
	replicaBatchBytes = 150 // one record each
)

// testReplica is a store with one log. It is a Source for others.
type testReplica struct {
	*Log
	t     *testing.T
	mem   *vfs.Mem
	store *Store
	cfg   StoreConfig

	settleErr     error
	uncoordinated bool
}

func emptyReplica(t *testing.T) *testReplica {
	r := &testReplica{t: t, mem: vfs.NewMem(), cfg: storeConfig()}
	r.cfg.VerifyReads, r.cfg.ScrubBytesPerSecond = VerifyPreexisting, math.MaxInt64
	r.store = openStore(t, r.mem, formatDirs(t, r.mem, "/d"), r.cfg)
	var err error
	r.Log, err = r.store.Create(tp("t", 0), protocol.UUID{1}, nil)
	check(t, err)
	return r
}

func replicaBatch(t *testing.T, i int) batch.Batch {
	b := batch.Batch(produced{value: fmt.Sprintf("%080d", i), producer: &batch.Producer{ID: 5, BaseSequence: int32(i)}}.build(t))
	b.SetBaseOffset(int64(i))
	b.SetLeaderEpoch(int32(2 + i/7))
	return b
}

// fullReplica has three segments with all offsets but the given ones.
func fullReplica(t *testing.T, without ...int) *testReplica {
	r := emptyReplica(t)
	for i := range replicaEnd {
		if i%10 == 0 {
			check(t, r.Roll())
		}
		if !slices.Contains(without, i) {
			_, err := r.AppendAsFollower(replicaBatch(t, i))
			check(t, err)
		}
	}
	check(t, r.Flush(replicaEnd))
	check(t, r.store.checkpointRecoveryPoints(r.owner))
	return r
}

// appendFrom appends the batches from an offset to the end again, as a follower does after a truncation.
func (r *testReplica) appendFrom(offset int) {
	r.t.Helper()
	for i := offset; i < replicaEnd; i++ {
		_, err := r.AppendAsFollower(replicaBatch(r.t, i))
		check(r.t, err)
	}
}

func (r *testReplica) Fetch(_ context.Context, offset int64) ([]byte, error) {
	s, err := r.Read(offset, 500, math.MaxInt64, true)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	return s.Bytes()
}

func (r *testReplica) Settle(context.Context) (bool, error) { return !r.uncoordinated, r.settleErr }

func (r *testReplica) open(mem *vfs.Mem) {
	r.t.Helper()
	r.mem, r.store = mem, openStore(r.t, mem, openDirs(r.t, mem, "/d"), r.cfg)
	r.Log, _ = r.store.Get(tp("t", 0))
}

// edit changes a segment in place, under any open descriptors.
func (r *testReplica) edit(base int64, do func([]byte) []byte) {
	path := r.file(base, segment.LogSuffix)
	data := do(readFile(r.t, r.mem, path))
	f, err := r.mem.OpenWrite(path)
	check(r.t, err)
	_, err = f.WriteAt(data, 0)
	check(r.t, errors.Join(err, f.Truncate(int64(len(data))), f.Sync(), f.Close()))
}

// flip changes a byte of the batch at an offset.
func (r *testReplica) flip(offset int64, at int, bits byte) {
	r.edit(offset/10*10, func(p []byte) []byte { p[int(offset%10)*replicaBatchBytes+at] ^= bits; return p })
}

func (r *testReplica) scrub() {
	(&scrubber{store: r.store, dir: r.owner}).pass(r.t.Context())
	r.inspectRequested()
}

// spoil damages the records at some offsets, and has that found.
func (r *testReplica) spoil(offsets ...int64) *testReplica {
	for _, offset := range offsets {
		r.flip(offset, 100, 1)
	}
	r.scrub()
	return r
}

func (r *testReplica) repair(sources ...Source) error {
	_, err := r.store.Repair(r.t.Context(), r.Log, sources)
	return err
}

// expectDamage checks that exactly the offsets of one range cannot be read.
func (r *testReplica) expectDamage(from, to int64) {
	r.t.Helper()
	if d := r.Damage(); from == to && len(d) > 0 || from < to && (len(d) != 1 || d[0].From != from || d[0].To != to) || r.LEO() != replicaEnd {
		r.t.Fatalf("damage %v and end %d, want damage from %d to %d", r.damage.ranges, r.LEO(), from, to)
	}
	for offset := range int64(replicaEnd) {
		data, err := r.Fetch(r.t.Context(), offset)
		if damaged := from <= offset && offset < to; damaged != (err != nil) || damaged != (len(data) == 0) {
			r.t.Fatalf("offset %d: %d bytes, %v", offset, len(data), err)
		}
		for i := int(offset); len(data) > 0; i, data = i+1, data[replicaBatchBytes:] {
			if !bytes.HasPrefix(data, replicaBatch(r.t, i)) {
				r.t.Fatalf("a read from %d returns a wrong batch for %d", offset, i)
			}
		}
	}
}

func (r *testReplica) expectIntact() {
	r.t.Helper()
	r.expectDamage(0, 0)
	for i := range replicaEnd {
		if got := r.EpochFor(int64(i)); int(got) != 2+i/7 {
			r.t.Fatalf("offset %d has epoch %d", i, got)
		}
	}
	if !appendTest(r.t, r.Log, replicaBatch(r.t, replicaEnd-1), 9).Duplicate {
		r.t.Fatal("the producer's last batch is forgotten")
	}
}

func TestDamageIsKeptAndRepaired(t *testing.T) {
	cut := func(base int64, size int) func(*testReplica) {
		return func(r *testReplica) { r.edit(base, func(p []byte) []byte { return p[:size] }) }
	}
	flip := func(offset int64, at int, bits byte) func(*testReplica) {
		return func(r *testReplica) { r.flip(offset, at, bits) }
	}
	healthy := fullReplica(t)
	for name, c := range map[string]struct {
		spoil    func(*testReplica)
		from, to int64
	}{
		"record":           {flip(14, 100, 1), 14, 15},
		"length":           {flip(3, 10, 1), 3, 4},
		"magic":            {flip(0, 16, 2), 0, 1},
		"higher offset":    {flip(12, 7, 2), 12, 13},
		"lower offset":     {flip(15, 7, 2), 15, 16},
		"higher epoch":     {flip(12, 14, 1), 12, 13},
		"plausible epoch":  {flip(6, 15, 1), 6, 7},
		"zeroed":           {func(r *testReplica) { r.edit(10, func(p []byte) []byte { clear(p[400:1000]); return p }) }, 12, 17},
		"cut in a batch":   {cut(10, 1000), 16, 20},
		"cut at a batch":   {cut(10, 4*replicaBatchBytes), 14, 20},
		"cut of one batch": {cut(10, 9*replicaBatchBytes), 19, 20},
		"emptied":          {cut(10, 0), 10, 20},
		"active magic":     {flip(28, 16, 1), 28, 29},
		"active epoch":     {flip(24, 14, 1), 24, 25},
		"last record":      {flip(29, 100, 1), 29, 30},
		"last offset":      {flip(29, 6, 1), 29, 30},
		"active cut":       {cut(20, 1000), 26, 30},
	} {
		for _, when := range []string{"running", "stopped", "killed"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				r := fullReplica(t)
				if when == "stopped" {
					closeStore(t, r.store, 1)
				}
				if c.spoil(r); when != "running" {
					r.open(r.mem.Kill())
				}
				if name == "active cut" && when == "killed" {
					if r.LEO() != c.from || len(r.Recovery().Kept) != 1 {
						t.Fatalf("a torn tail is not truncated: %+v", r.Recovery())
					}
					return
				}
				r.scrub()
				r.expectDamage(c.from, c.to)
				if !r.Damage()[0].Suspected {
					if r.repair() == nil {
						t.Fatal("repaired without a source")
					}
					r.open(r.mem.Crash(nil))
					r.expectDamage(c.from, c.to)
				}
				check(t, r.repair(healthy))
				r.expectIntact()
				r.open(r.mem.Crash(nil))
				r.scrub()
				r.expectIntact()
			})
		}
	}
}

func TestMissingFilesAreFetchedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		base   int64
		remove bool
	}{"closed segment": {10, true}, "active segment": {20, true}, "emptied active segment": {20, false}} {
		t.Run(name, func(t *testing.T) {
			r := fullReplica(t)
			closeStore(t, r.store, 1)
			if r.edit(c.base, func([]byte) []byte { return nil }); c.remove {
				check(t, segment.RemoveFiles(r.mem, r.path, c.base))
			}
			r.open(r.mem)
			if batches, err := readAll(r.Log, 0); err == nil {
				t.Fatalf("a reader gets %d batches and no error", len(batches))
			}
			r.inspectRequested()
			r.expectDamage(c.base, c.base+10)
			check(t, r.repair(fullReplica(t)))
			r.expectIntact()
		})
	}
}

func TestReadFindsDamageBeforeTheScrub(t *testing.T) {
	for _, at := range []int{6, 7, 10, 14, 16, 100} {
		r := fullReplica(t)
		closeStore(t, r.store, 1)
		r.flip(12, at, 1)
		r.open(r.mem)
		if _, err := r.Fetch(t.Context(), 12); err == nil {
			t.Fatalf("byte %d: the damaged batch is served", at)
		}
		r.inspectRequested()
		r.expectDamage(12, 13)
	}
}

func TestDamagedReplicasRepairEachOther(t *testing.T) {
	a, b, c := fullReplica(t).spoil(11, 12, 13, 14), fullReplica(t).spoil(11, 13), fullReplica(t)
	c.flip(12, 100, 1) // and does not know
	c.flip(14, 14, 1)
	check(t, a.repair(c, b))
	a.expectIntact()
}

func TestRepairLeavesWhatNoReplicaHas(t *testing.T) {
	r := fullReplica(t)
	check(t, writeFile(r.mem, r.path+"/"+sidefile.DiscardDamage.Name, nil)) // from before the damage
	r.spoil(12, 14, 17)
	if r.repair(fullReplica(t).spoil(14), fullReplica(t, 14), emptyReplica(t)) == nil {
		t.Fatal("no error")
	}
	r.expectDamage(14, 15)

	check(t, writeFile(r.mem, r.path+"/"+sidefile.DiscardDamage.Name, nil))
	check(t, r.repair())
	r.open(r.mem.Kill())
	r.scrub()
	kept := readFile(t, r.mem, r.file(10, ".log.600.corrupt"))
	if got := values(t, r.Log, 0); len(got) != replicaEnd-1 || len(kept) != replicaBatchBytes || slices.Contains(fileNames(t, r.mem, r.path), sidefile.DiscardDamage.Name) {
		t.Fatalf("after discarding: %d records, %d bytes kept, files %v", len(got), len(kept), fileNames(t, r.mem, r.path))
	}
}

func TestDiscardRemovesOnlyWhatIsGivenUpAndUnavailable(t *testing.T) {
	a, b := fullReplica(t).spoil(3, 11, 12, 13, 14, 25), fullReplica(t).spoil(12, 13, 25)
	_, err := a.store.RepairOrDiscard(t.Context(), a.Log, []Source{b}, []DamagedRange{{From: 3, To: 4}, {From: 12, To: 14}})
	left := []DamagedRange{{From: 25, To: 26}}
	if err == nil || !slices.Equal(a.Damage(), left) {
		t.Fatalf("the damage is %v with the error %v, want %v", a.Damage(), err, left)
	}
	check(t, a.repair(fullReplica(t)))
	check(t, b.repair(a))
	for _, r := range []*testReplica{a, b} {
		r.open(r.mem.Kill())
		r.scrub()
		if got, want := values(t, r.Log, 0), values(t, fullReplica(t, 12, 13).Log, 0); !slices.Equal(got, want) {
			t.Errorf("%d records are left, want all but offsets 12 and 13", len(got))
		}
	}
}

func TestGapsThatAllReplicasHaveAreHarmless(t *testing.T) {
	for _, sources := range [][]Source{nil, {fullReplica(t, 3, 15)}} {
		r := fullReplica(t, 3, 15)
		r.open(r.mem.Kill())
		r.scrub()
		check(t, r.repair(sources...))
		if got := values(t, r.Log, 0); len(got) != replicaEnd-2 || len(r.Damage()) > 0 {
			t.Fatalf("%d records, damage %v", len(got), r.Damage())
		}
	}
}

func TestRepairOfCompactedLog(t *testing.T) {
	r, further := fullReplica(t), fullReplica(t, 12)
	r.Log.cfg.Compaction.Enabled, r.compaction.firstDirty = true, 20
	check(t, r.store.checkpointCleaner(r.owner))
	if got := r.spoil(12, 13).CompactionState().FirstDirtyOffset; got != 12 {
		t.Errorf("the damaged log reports that it is compacted up to %d", got)
	}
	if further.settleErr = errors.New("not caught up"); !errors.Is(r.repair(further), further.settleErr) {
		t.Fatal("repaired without the records that replace the missing one")
	}
	if further.settleErr, further.uncoordinated = nil, true; r.repair(further) == nil {
		t.Fatal("repaired from a replica that tombstones do not wait for")
	}
	further.uncoordinated = false
	check(t, r.repair(further))
	if got := values(t, r.Log, 0); len(got) != replicaEnd-1 {
		t.Errorf("%d records", len(got))
	}
	if r.open(r.mem.Crash(nil)); r.compaction.firstDirty != 12 {
		t.Errorf("first dirty offset %d", r.compaction.firstDirty)
	}
}

func TestRepairRestoresAbortedTransactions(t *testing.T) {
	for _, restart := range []bool{false, true} {
		r, healthy := emptyReplica(t), emptyReplica(t)
		data := produced{producer: producerOf(7), txn: true}.build(t)
		for _, l := range []*Log{r.Log, healthy.Log} {
			for _, b := range [][]byte{data, marker(t, 7, 0, 0, true), data, marker(t, 7, 0, 0, false)} {
				_, err := l.AppendAsLeader(b, 1, AppendOptions{Coordinator: true})
				check(t, err)
			}
		}
		r.flip(0, len(data)+65, 1)
		if r.scrub(); restart {
			r.open(r.mem.Kill())
		}
		if r.CheckTransactions() == nil {
			t.Error("committed reads are allowed without the abort marker")
		}
		check(t, r.repair(healthy))
		readFile(t, r.mem, r.file(0, segment.TxnIndexSuffix))
		got, err := r.AbortedTransactions(0, 4)
		if err = errors.Join(err, r.CheckTransactions()); err != nil || !slices.Equal(got, []AbortedTransaction{{7, 0}}) {
			t.Errorf("aborted %v, %v", got, err)
		}
	}
}

func TestTruncationOfDamagedSegment(t *testing.T) {
	for _, known := range []bool{true, false} {
		for to := 11; to < 17; to++ {
			r := fullReplica(t)
			r.flip(12, 16, 1)
			if r.flip(13, 16, 1); known {
				r.scrub()
			}
			check(t, r.TruncateTo(int64(to)))
			r.inspectRequested()
			if r.open(r.mem.Crash(nil)); r.LEO() != int64(to) {
				t.Fatalf("truncated to %d, but ends at %d", to, r.LEO())
			}
			r.appendFrom(to)
			r.expectDamage(12, int64(min(max(to, 12), 14)))
			check(t, r.repair(fullReplica(t)))
			r.expectIntact()
		}
	}
}

func TestPowerCutAtEveryWriteOfRepair(t *testing.T) {
	healthy := fullReplica(t)
	for step, done := 1, false; !done; step++ {
		r := fullReplica(t).spoil(14, 29)
		r.open(r.mem.Kill())
		r.mem.CutPowerAt(r.mem.Ops() + step)
		done = r.repair(healthy) == nil
		r.open(r.mem.Crash(rand.New(rand.NewPCG(1, uint64(step)))))
		check(t, r.repair(healthy))
		r.expectIntact()
	}
}

func TestRepairWaitsForSpace(t *testing.T) {
	r := fullReplica(t).spoil(14)
	r.mem.SetVolume(1 << 20)
	_, free, _ := r.mem.Space("")
	r.mem.SetVolume(1<<20 - free + 500)
	if r.repair(fullReplica(t)) == nil {
		t.Fatal("no error")
	}
	r.expectDamage(14, 15)
	r.mem.SetVolume(0)
	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}

// The patch fits above the reserve, but the copy of the segment would reach into it.
func TestRepairLeavesTheReserveToProducers(t *testing.T) {
	const total = 100_000
	r := fullReplica(t).spoil(14)
	r.mem.SetVolume(total)
	_, free, _ := r.mem.Space("")
	check(t, writeFile(r.mem, "/filler", make([]byte, free-reserve(total)-6*replicaBatchBytes)))
	check(t, r.owner.look())
	if err := r.repair(fullReplica(t)); err == nil || r.owner.Full() {
		t.Fatalf("got %v and %+v, want a repair that waits and a directory that is not full", err, r.owner.SpaceStatus())
	}

	// Once producers are refused anyway, the repair may use half of the reserve.
	check(t, writeFile(r.mem, "/more", make([]byte, 6*replicaBatchBytes)))
	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}

func TestSliceWithoutEmptyBatchesVerifies(t *testing.T) {
	r := emptyReplica(t)
	r.Log.cfg.Compaction.Enabled = true
	_, err := r.AppendAsFollower(append(replicaBatch(t, 1).AppendEmpty(replicaBatch(t, 0)), replicaBatch(t, 2)...))
	check(t, err)
	s, err := r.ReadRecords(0, 1000, 3, true)
	check(t, err)
	defer s.Release()
	check(t, s.Verify())
}
