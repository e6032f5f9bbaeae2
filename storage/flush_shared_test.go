package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// syncedStore is a running store with two directories on one volume. The first has logs with
// flush.messages=1, each with one synced record.
type syncedStore struct {
	*Store
	t    *testing.T
	mem  *vfs.Mem
	logs []*Log

	volumeSyncs, fileSyncs atomic.Int64
	beforeCreate           func(path string)
}

// createObserver calls a function before it creates a file. Unlike a hook, that may use the file system.
type createObserver struct {
	*vfs.Mem
	before func(path string)
}

func (o createObserver) Create(path string) (vfs.File, error) {
	o.before(path)
	return o.Mem.Create(path)
}

func withSyncedStore(t *testing.T, test func(*testing.T, *syncedStore)) {
	synctest.Test(t, func(t *testing.T) {
		s := &syncedStore{t: t, mem: vfs.NewMem(), beforeCreate: func(string) {}}
		fsys := createObserver{s.mem, func(path string) { s.beforeCreate(path) }}
		s.Store = openStore(t, fsys, formatDirs(t, s.mem, "/a", "/b"), StoreConfig{ResumeBytes: 1 << 30})
		cfg := DefaultLogConfig()
		cfg.FlushMessages = 1
		for i := range int32(defaultSharedSyncLogs) {
			s.logs = append(s.logs, s.create(tp("synced", i), 0))
			s.logs[i].SetConfig(cfg)
		}
		s.write(s.logs)
		s.mem.SetHook(func(op vfs.Op) error {
			switch op.Kind {
			case "syncfs":
				s.volumeSyncs.Add(1)
			case "sync":
				s.fileSyncs.Add(1)
			}
			return nil
		})
		go s.runFlushers(t.Context())
		synctest.Wait()
		test(t, s)
	})
}

func (s *syncedStore) create(p protocol.TopicPartition, dir int) *Log {
	l, err := s.Create(p, protocol.UUID{1}, s.dirs[dir])
	check(s.t, err)
	return l
}

func (s *syncedStore) append(logs []*Log) {
	for _, l := range logs {
		appendTest(s.t, l, record(s.t, "value"), 0)
	}
}

// write appends to all logs and then flushes them, as a request does.
func (s *syncedStore) write(logs []*Log) {
	s.append(logs)
	for _, l := range logs {
		check(s.t, l.Flush(l.LEO()))
	}
}

// expectSyncs compares the numbers of syncs since its last call.
func (s *syncedStore) expectSyncs(volumes, files int64) {
	s.t.Helper()
	if v, f := s.volumeSyncs.Swap(0), s.fileSyncs.Swap(0); v != volumes || f != files {
		s.t.Errorf("%d syncs of the volume and %d of files, want %d and %d", v, f, volumes, files)
	}
}

// expectDurable checks that a power cut leaves all records of some logs.
func (s *syncedStore) expectDurable(logs ...*Log) {
	s.t.Helper()
	left := s.mem.Crash(nil)
	for _, l := range logs {
		found := openTest(s.t, left, l.Path(), smallOptions())
		if got, want := values(s.t, found, 0), values(s.t, l, 0); !slices.Equal(got, want) || l.FlushedTo() != l.LEO() {
			s.t.Errorf("%s has the recovery point %d, and a power cut leaves %q of %q", l.Path(), l.FlushedTo(), got, want)
		}
	}
}

// slowVolume calls a function before a sync returns. The sync does not cover what that writes.
type slowVolume struct {
	vfs.Volume
	during func() error
}

func (v slowVolume) Sync() error { return errors.Join(v.Volume.Sync(), v.during()) }

func (s *syncedStore) duringVolumeSync(during func() error) {
	s.dirs[0].volume = slowVolume{s.dirs[0].volume, during}
}

func TestEnoughDueLogsShareASync(t *testing.T) {
	withSyncedStore(t, func(_ *testing.T, s *syncedStore) {
		for range 2 {
			s.write(s.logs)
			s.expectSyncs(1, 0)
			s.expectDurable(s.logs...)

			s.append(s.logs[1:]) // a log counts once
			s.write(s.logs[1:])
			s.write(s.logs[:1]) // and only until it is synced
			s.expectSyncs(0, 8)
			s.expectDurable(s.logs...)
		}
	})
}

func TestAppendsDuringASharedSyncShareTheNext(t *testing.T) {
	withSyncedStore(t, func(t *testing.T, s *syncedStore) {
		s.duringVolumeSync(func() error { time.Sleep(time.Millisecond); return nil })
		s.append(s.logs)
		var requests sync.WaitGroup
		requests.Go(func() { check(t, s.logs[0].Flush(2)) })
		for i := range s.logs {
			synctest.Wait()
			requests.Go(func() { s.write(s.logs[i : i+1]) })
		}
		requests.Wait()
		s.expectSyncs(2, 0)
		s.expectDurable(s.logs...)
	})
}

func TestSharedSyncCoversNoLaterChange(t *testing.T) {
	for name, change := range map[string]func(*Log) error{
		"append":          func(*Log) error { return nil },
		"roll":            (*Log).Roll,
		"truncation":      func(l *Log) error { return l.TruncateTo(1) },
		"full truncation": func(l *Log) error { return l.TruncateFullyAndStartAt(0) },
		"rename":          func(l *Log) error { return errors.Join(l.rename("/a/moved-0"), l.owner.syncNames()) },
	} {
		t.Run(name, func(t *testing.T) {
			withSyncedStore(t, func(t *testing.T, s *syncedStore) {
				l := s.logs[0]
				s.duringVolumeSync(func() error {
					err := change(l)
					s.append(s.logs[:1])
					return err
				})
				for range 5 {
					s.append(s.logs)
				}
				check(t, s.logs[1].Flush(6))
				for range 2 { // the second flush has only records to sync
					check(t, l.Flush(l.LEO()))
					s.expectDurable(l)
					s.append(s.logs[:1])
				}
			})
		})
	}
}

func TestFlushDoesNotWaitForTheFilesOfAResumePoint(t *testing.T) {
	withSyncedStore(t, func(t *testing.T, s *syncedStore) {
		var flushed bool
		s.beforeCreate = func(path string) {
			if !strings.Contains(path, ".snapshot") {
				return
			}
			for _, logs := range [][]*Log{s.logs[:1], s.logs} {
				s.write(logs)
				s.expectDurable(logs...)
			}
			flushed = true
		}
		s.append(s.logs[:1])
		check(t, s.logs[0].TakeResumePoint())
		if !flushed {
			t.Error("the resume point has written no snapshot")
		}
		s.expectDurable(s.logs...)
	})
}

func TestLogIsClosedDuringASharedSync(t *testing.T) {
	withSyncedStore(t, func(t *testing.T, s *syncedStore) {
		s.duringVolumeSync(func() error { return errors.Join(s.Delete(tp("synced", 0)), s.logs[1].Close()) })
		s.append(s.logs)
		for _, l := range s.logs[:2] {
			if err := l.Flush(2); !errors.Is(err, errClosed) {
				t.Errorf("the flush of %s returned %v", l.Path(), err)
			}
		}
		check(t, s.logs[2].Flush(2))
		s.expectDurable(s.logs[2])
	})
}

func TestSharedSyncLeavesNewEpochsAndLinkedSegmentsToTheirLogs(t *testing.T) {
	withSyncedStore(t, func(t *testing.T, s *syncedStore) {
		s.dirs[0].volume = volumeWithout{s.dirs[0].volume, "/a/synced-1/00000000000000000000.log"}
		s.append(s.logs)
		appendTest(t, s.logs[2], record(t, "new leader"), 1)
		check(t, s.logs[1].Flush(2))
		s.expectSyncs(1, 1)
		check(t, s.logs[2].Flush(3))
		s.expectSyncs(0, 2) // the segment and the leader epochs
	})
}

// The error may be another program's.
func TestFailedSharedSyncLeavesTheLogsToTheirOwnSyncs(t *testing.T) {
	withSyncedStore(t, func(_ *testing.T, s *syncedStore) {
		s.duringVolumeSync(func() error { return syscall.EIO })
		s.write(s.logs)
		s.write(s.logs)
		s.expectSyncs(1, 16)
		s.expectDurable(s.logs...)
	})
}

func TestBulkWritesOnTheVolumePreventSharedSyncs(t *testing.T) {
	bulk := func(s *syncedStore, l *Log) { appendTest(s.t, l, records(s.t, 2, 1<<20), 0) }
	for name, write := range map[string]func(*syncedStore){
		"the same directory": func(s *syncedStore) { bulk(s, s.create(tp("bulk", 0), 0)) },
		"another directory":  func(s *syncedStore) { bulk(s, s.create(tp("bulk", 0), 1)) },
		"a copy of a synced log": func(s *syncedStore) {
			l := s.create(tp("copy", 0), 1)
			l.SetConfig(s.logs[0].Config())
			bulk(s, l)
		},
		"many files": func(s *syncedStore) {
			for i := range int32(200) {
				s.append([]*Log{s.create(tp("small", i), 0)})
			}
		},
		"the cleaner": func(s *syncedStore) {
			c := &compactedLog{Log: s.create(tp("compacted", 0), 0), t: s.t, store: s.Store, cfg: DefaultLogConfig(), mapKeys: 10}
			c.clock = time.Now()
			c.configure(func(cfg *LogConfig) { cfg.Compaction.Enabled = true })
			c.put("key=old")
			c.put("key=" + string(make([]byte, 2<<20)))
			time.Sleep(time.Minute)
			c.cleanAll()
			synctest.Wait()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSyncedStore(t, func(_ *testing.T, s *syncedStore) {
				write(s)
				s.fileSyncs.Store(0)
				s.write(s.logs)
				s.expectSyncs(0, 8)
				s.expectDurable(s.logs...)
				time.Sleep(time.Minute)
				s.write(s.logs)
				s.expectSyncs(1, 0)
			})
		})
	}
}

func TestSlowUnsyncedWritesAllowSharedSyncs(t *testing.T) {
	withSyncedStore(t, func(t *testing.T, s *syncedStore) {
		l := s.create(tp("unsynced", 0), 0)
		for range 20 {
			appendTest(t, l, records(t, 1, 100<<10), 0)
			time.Sleep(time.Second)
		}
		s.write(s.logs)
		s.expectSyncs(1, 0)
	})
}

func TestFlushesDoNotWaitForAnotherProgramsWrites(t *testing.T) {
	withSyncedStore(t, func(_ *testing.T, s *syncedStore) {
		written := make(chan struct{})
		s.duringVolumeSync(func() error { <-written; return nil })
		for range 2 {
			s.write(s.logs)
			s.write(s.logs)
			s.expectSyncs(1, 16)
			s.expectDurable(s.logs...)
			written <- struct{}{}
			synctest.Wait()
		}
		close(written)
		s.write(s.logs)
		s.expectSyncs(0, 8) // the second timeout has paused the sharing
		time.Sleep(time.Minute)
		s.write(s.logs)
		s.expectSyncs(1, 0)
	})
}

func TestPowerCutKeepsWhatConcurrentFlushesHaveConfirmed(t *testing.T) {
	for cut := 1; cut < 400; cut += 13 {
		withSyncedStore(t, func(t *testing.T, s *syncedStore) {
			s.mem.CutPowerAt(s.mem.Ops() + cut)
			confirmed := make([]int64, len(s.logs))
			var writers sync.WaitGroup
			for i, l := range s.logs {
				writers.Go(func() {
					for n := i; n%10 > 0 || l.Roll() == nil; n++ {
						r, err := l.AppendAsLeader(record(t, fmt.Sprint(n)), 0, AppendOptions{})
						time.Sleep(time.Millisecond) // the others append too
						if err != nil || l.Flush(r.LastOffset+1) != nil {
							return
						}
						confirmed[i] = r.LastOffset + 1
					}
				})
			}
			writers.Wait()
			for _, left := range []*vfs.Mem{s.mem.Crash(nil), s.mem.Crash(rand.New(rand.NewPCG(1, uint64(cut))))} {
				for i, l := range s.logs {
					if end := openTest(t, left, l.Path(), smallOptions()).LEO(); end < max(confirmed[i], l.FlushedTo()) {
						t.Errorf("cut %d: log %d ends at %d, but %d was confirmed", cut, i, end, confirmed[i])
					}
				}
			}
		})
	}
}
