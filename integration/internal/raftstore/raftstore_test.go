package raftstore

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/storage/vfs"
)

func open(t *testing.T, fsys vfs.FS) *Store {
	s, err := Open(fsys, "/raft.db", func(Entry) {})
	check.NoError(t, err)
	return s
}

func indexes(s *Store) (held []uint64) {
	for index := range uint64(10) {
		if s.GetLog(index, new(raft.Log)) == nil {
			held = append(held, index)
		}
	}
	return held
}

func TestPowerCutKeepsSyncedWritesAndAllOrNothingOfTheLast(t *testing.T) {
	outcomes := map[int]bool{}
	for seed := range uint64(20) {
		mem := vfs.NewMem()
		s := open(t, mem)
		check.NoError(t, s.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2}, {Index: 3}}))
		check.NoError(t, s.DeleteRange(1, 1))
		check.NoError(t, s.SetUint64([]byte("term"), 7))
		mem.CutPowerAt(mem.Ops() + 2) // between the next write and its sync
		if err := s.StoreLogs([]*raft.Log{{Index: 4}, {Index: 5}}); err == nil || len(indexes(s)) != 2 {
			t.Fatalf("a write without a sync returned %v, and left %v", err, indexes(s))
		}

		s = open(t, mem.Crash(rand.New(rand.NewPCG(seed, 0))))
		held := indexes(s)
		if !slices.Equal(held, []uint64{2, 3}) && !slices.Equal(held, []uint64{2, 3, 4, 5}) {
			t.Errorf("seed %d: the store has the entries %v", seed, held)
		}
		if term, err := s.GetUint64([]byte("term")); term != 7 {
			t.Errorf("seed %d: the term is %d, %v", seed, term, err)
		}
		outcomes[len(held)] = true
	}
	if len(outcomes) != 2 {
		t.Errorf("the last write always had the same fate: %v", outcomes)
	}
}
