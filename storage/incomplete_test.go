package storage

import (
	"maps"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// unflushedReplica has ten batches in one segment, no recovery point, and a checkpointed high watermark.
func unflushedReplica(t *testing.T, highWatermark int64) *testReplica {
	r := emptyReplica(t)
	for i := range 10 {
		_, err := r.AppendAsFollower(replicaBatch(t, i))
		check(t, err)
	}
	r.store.checkpointHighWatermarks(maps.All(map[protocol.TopicPartition]int64{tp("t", 0): highWatermark}))
	return r
}

func TestIncompleteAfterRecovery(t *testing.T) {
	flip := func(offset int64, at int) func(*testReplica) { return func(r *testReplica) { r.flip(offset, at, 1) } }
	edit := func(do func([]byte) []byte) func(*testReplica) { return func(r *testReplica) { r.edit(0, do) } }
	torn := edit(func(p []byte) []byte { return p[:len(p)-20] })
	for name, c := range map[string]struct {
		spoil               func(*testReplica)
		highWatermark, leo  int64
		incomplete, damaged bool
	}{
		"intact":                        {func(*testReplica) {}, 10, 10, false, false},
		"torn last batch":               {torn, 9, 9, false, false},
		"zeros after the last batch":    {edit(func(p []byte) []byte { return append(p, make([]byte, 600)...) }), 10, 10, false, false},
		"torn below the high watermark": {torn, 10, 9, true, false},
		"changed record":                {flip(7, 100), 0, 10, false, true},
		"changed last record":           {flip(9, 100), 0, 9, true, false},
		"changed last committed record": {flip(9, 100), 10, 10, true, true},
		"changed last length":           {flip(9, 9), 0, 9, true, false},
		"changed length":                {flip(4, 9), 0, 4, true, false},
		"unwritten end of a batch":      {edit(func(p []byte) []byte { clear(p[400:450]); return p }), 0, 2, true, false},
		"cut between batches":           {edit(func(p []byte) []byte { return p[:3*replicaBatchBytes] }), 4, 3, true, false},
		"no segment":                    {func(r *testReplica) { check(t, segment.RemoveFiles(r.mem, r.path, 0)) }, 0, 0, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := unflushedReplica(t, c.highWatermark)
			c.spoil(r)
			for start := range 3 {
				r.open(r.mem.Kill())
				if r.LEO() != c.leo || r.Incomplete() != c.incomplete || (len(r.Damage()) > 0) != c.damaged {
					t.Fatalf("start %d: log end offset %d, incomplete %t, damage %v", start, r.LEO(), r.Incomplete(), r.Damage())
				}
				if start == 1 {
					r.inspectRequested()
					closeStore(t, r.store, 1)
				}
			}
			check(t, r.repair(fullReplica(t)))
			check(t, r.MarkComplete())
			if r.open(r.mem.Crash(nil)); r.Incomplete() || int64(len(values(t, r.Log, 0))) != c.leo {
				t.Fatalf("after MarkComplete: incomplete %t, records %q", r.Incomplete(), values(t, r.Log, 0))
			}
		})
	}
}

func TestLogIsMarkedBeforeItIsCut(t *testing.T) {
	r := unflushedReplica(t, 0)
	r.flip(4, 9, 1)
	for step, done := 1, false; !done; step++ {
		mem := r.mem.Kill()
		dirs := openDirs(t, mem, "/d")
		mem.CutPowerAt(mem.Ops() + step)
		openStore(t, mem, dirs, r.cfg)
		done = dirs[0].Err() == nil
		after := *r
		if after.open(mem.Crash(rand.New(rand.NewPCG(1, uint64(step))))); !after.Incomplete() {
			t.Fatalf("power cut at change %d: the log ends at %d and is not incomplete", step, after.LEO())
		}
	}
}

func TestIncompleteWithoutRoomForAFile(t *testing.T) {
	r := fullReplica(t)
	r.mem.SetHook(func(op vfs.Op) error {
		if op.Kind == "create" || op.Kind == "write" {
			return syscall.ENOSPC
		}
		return nil
	})
	check(t, r.MarkIncomplete())
	r.expectDamage(0, 0)
	if r.open(r.mem.Crash(nil)); !r.Incomplete() {
		t.Fatal("the mark is lost")
	}
	r.expectIntact()
}

func TestIncompleteMovesWithTheLog(t *testing.T) {
	mem := vfs.NewMem()
	s := openStore(t, mem, formatDirs(t, mem, "/a", "/b"), storeConfig())
	l, err := s.Create(tp("t", 0), protocol.UUID{1}, s.dirs[0])
	check(t, err)
	future, err := s.CreateFuture(tp("t", 0), s.dirs[1])
	check(t, err)
	check(t, l.MarkIncomplete())
	check(t, s.Replace(tp("t", 0), future, func(replace func() error) error { return replace() }))
	mem = mem.Crash(nil)
	l, _ = openStore(t, mem, openDirs(t, mem, "/a", "/b"), storeConfig()).Get(tp("t", 0))
	if l.Path() != "/b/t-0" || !l.Incomplete() {
		t.Fatalf("%s: incomplete %t", l.Path(), l.Incomplete())
	}
}
