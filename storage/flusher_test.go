package storage

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// stalledTopicFS blocks the flushes and the removal of the topic "slow" until resume is closed.
type stalledTopicFS struct {
	vfs.FS
	stalled atomic.Int64
	resume  chan struct{}
}

func (f *stalledTopicFS) stall(path string) {
	if strings.Contains(path, "/slow-") {
		f.stalled.Add(1)
		<-f.resume
	}
}

func (f *stalledTopicFS) SyncDir(path string) error {
	f.stall(path)
	return f.FS.SyncDir(path)
}

func (f *stalledTopicFS) RemoveAll(path string) error {
	f.stall(path)
	return f.FS.RemoveAll(path)
}

func TestSlowFlushesAndRemovalsHoldUpNoOtherWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := &stalledTopicFS{FS: vfs.NewMem(), resume: make(chan struct{})}
		s := openStore(t, fsys, formatDirs(t, fsys, "/a", "/b"), DefaultStoreConfig())
		go func() { _ = s.Run(t.Context(), nil) }()
		write := func(p protocol.TopicPartition, dir int, timed bool) *Log {
			l, err := s.Create(p, protocol.UUID{1}, s.dirs[dir])
			check(t, err)
			if timed {
				cfg := l.Config()
				cfg.FlushMs = 1000
				l.SetConfig(cfg)
			}
			appendTest(t, l, record(t, "a"), 0)
			return l
		}
		var busy []*Log
		for i := range int32(40) {
			busy = append(busy, write(tp("slow", i), 0, true))
		}
		check(t, write(tp("slow", 40), 0, false).Roll())
		write(tp("slow", 41), 1, false)
		check(t, s.Delete(tp("slow", 41)))
		time.Sleep(90 * time.Second)

		check(t, write(tp("rolled", 0), 1, false).Roll())
		write(tp("timed", 0), 1, true)
		appendTest(t, busy[0], record(t, "during the flush"), 0)
		time.Sleep(time.Minute)
		saved, err := readOffsetCheckpoint(fsys, "/b/"+checkpoint.RecoveryPointFile)
		if err != nil || saved[tp("rolled", 0)] != 1 || saved[tp("timed", 0)] != 1 {
			t.Errorf("the recovery points are %v, error %v", saved, err)
		}
		if got := fsys.stalled.Load(); got != 18 {
			t.Errorf("%d operations wait for the disk, want 16 timed flushes, a rolled segment and a removal", got)
		}
		close(fsys.resume)
		synctest.Wait()
		for i, l := range busy {
			if l.FlushedTo() != l.LEO() {
				t.Errorf("log %d is synced up to %d of %d", i, l.FlushedTo(), l.LEO())
			}
		}
	})
}
