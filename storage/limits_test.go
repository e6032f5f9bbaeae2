package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// limitedFS counts descriptors like a process with RLIMIT_NOFILE.
type limitedFS struct {
	vfs.FS
	limit, open, peak atomic.Int64
	shortage          error
}

func newLimitedFS(fsys vfs.FS) *limitedFS {
	l := &limitedFS{FS: fsys, shortage: syscall.EMFILE}
	l.limit.Store(math.MaxInt64)
	return l
}

func (l *limitedFS) Create(path string) (vfs.File, error)    { return l.counted(l.FS.Create, path) }
func (l *limitedFS) Open(path string) (vfs.File, error)      { return l.counted(l.FS.Open, path) }
func (l *limitedFS) OpenWrite(path string) (vfs.File, error) { return l.counted(l.FS.OpenWrite, path) }

func (l *limitedFS) counted(open func(string) (vfs.File, error), path string) (vfs.File, error) {
	if l.open.Load() >= l.limit.Load() {
		return nil, &os.PathError{Op: "open", Path: path, Err: l.shortage}
	}
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	l.peak.Store(max(l.peak.Load(), l.open.Add(1)))
	return limitedFile{f, l}, nil
}

type limitedFile struct {
	vfs.File
	fs *limitedFS
}

func (f limitedFile) Close() error {
	f.fs.open.Add(-1)
	return f.File.Close()
}

func createTest(t *testing.T, s *Store, partition int32) *Log {
	t.Helper()
	l, err := s.Create(tp("t", partition), protocol.UUID{1}, nil)
	check(t, err)
	return l
}

func firstSlice(t *testing.T, l *Log) *Slice {
	t.Helper()
	slice, err := l.Read(0, 1<<20, math.MaxInt64, true)
	check(t, err)
	return slice
}

func TestOpenFilesStayWithinBudget(t *testing.T) {
	fsys, cfg := newLimitedFS(vfs.OS()), storeConfig()
	cfg.MaxOpenFiles = 8
	s := openStore(t, fsys, formatDirs(t, fsys, t.TempDir()), cfg)
	var fetched []*Slice // as one fetch for all partitions holds them
	for i := range int32(30) {
		l := createTest(t, s, i)
		for range 3 {
			appendTest(t, l, record(t, fmt.Sprint("value ", i)), 0)
			check(t, l.Roll())
		}
		fetched = append(fetched, firstSlice(t, l))
		if _, _, ok := fetched[i].File(); !ok && i == 0 {
			t.Error("no file for sendfile")
		}
	}
	for i, slice := range fetched {
		if data, err := slice.Bytes(); err != nil || !bytes.Equal(data, record(t, fmt.Sprint("value ", i))) {
			t.Errorf("partition %d: %q, %v", i, data, err)
		}
		slice.Release()
	}
	if peak := fsys.peak.Load(); peak > 8 {
		t.Errorf("%d descriptors were open", peak)
	}
	closeStore(t, s, 1)
	if n := fsys.open.Load(); n != 0 {
		t.Errorf("%d descriptors leaked", n)
	}
}

func TestEvictedFilesAreFlushed(t *testing.T) {
	mem, cfg := vfs.NewMem(), storeConfig()
	cfg.MaxOpenFiles = 4
	s := openStore(t, mem, formatDirs(t, mem, "/a"), cfg)
	var writers sync.WaitGroup
	for i := range int32(20) {
		l, data := createTest(t, s, i), records(t, 1, 500)
		writers.Go(func() {
			for range 30 {
				_, appendErr := l.AppendAsLeader(data, 0, AppendOptions{})
				_, readErr := readAll(l, 0)
				if err := errors.Join(appendErr, readErr, l.Flush(l.LEO())); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	mem = mem.Crash(nil)
	s = openStore(t, mem, openDirs(t, mem, "/a"), cfg)
	for i := range int32(20) {
		if n := len(all(t, createTest(t, s, i), 0)); n != 30 {
			t.Errorf("partition %d has %d records after a power cut", i, n)
		}
	}
}

// A slice whose descriptor was closed must not reopen the file that has taken its name.
func TestEvictedSliceKeepsItsBytes(t *testing.T) {
	for name, replace := range map[string]func(*Store, *Log) error{
		"deleted":   func(s *Store, _ *Log) error { return s.Delete(tp("t", 0)) },
		"truncated": func(_ *Store, l *Log) error { return l.TruncateTo(0) },
		"emptied":   func(_ *Store, l *Log) error { return l.TruncateFullyAndStartAt(0) },
	} {
		mem, cfg := vfs.NewMem(), storeConfig()
		cfg.MaxOpenFiles = 4
		s := openStore(t, mem, formatDirs(t, mem, "/a"), cfg)
		write := func(value string) {
			for i := range int32(10) {
				appendTest(t, createTest(t, s, i), record(t, value), 0)
			}
		}
		write("old")
		l := createTest(t, s, 0)
		slice := firstSlice(t, l)
		write("more")
		check(t, replace(s, l))
		write("new")
		if data, err := slice.Bytes(); err != nil || !bytes.Equal(data, record(t, "old")) {
			t.Errorf("%s: %q, %v", name, data, err)
		}
		slice.Release()
	}
}

func TestShortageLeavesDirectoryOnline(t *testing.T) {
	for _, shortage := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM} {
		synctest.Test(t, func(t *testing.T) {
			fsys := newLimitedFS(vfs.NewMem())
			fsys.shortage = shortage
			s := openStore(t, fsys, formatDirs(t, fsys, "/a"), storeConfig())
			l := createTest(t, s, 0)
			appendTest(t, l, record(t, "a"), 0)
			fsys.limit.Store(0)
			checkpointed := make(chan error, 1)
			go func() { checkpointed <- s.checkpointRecoveryPoints(l.Dir()) }()
			synctest.Wait()
			_, appendErr := l.AppendAsLeader(record(t, "refused"), 0, AppendOptions{})
			_, readErr := readAll(l, 0)
			if !errors.Is(appendErr, protocol.ErrKafkaStorageError) || !errors.Is(readErr, protocol.ErrKafkaStorageError) {
				t.Errorf("append: %v; read: %v", appendErr, readErr)
			}
			fsys.limit.Store(1)
			check(t, <-checkpointed)
			appendTest(t, l, record(t, "b"), 0)
			if got := values(t, l, 0); !slices.Equal(got, []string{"a", "b"}) {
				t.Errorf("records %q", got)
			}
		})
	}
}

func TestUnsavedLogStartIsAnError(t *testing.T) {
	mem := vfs.NewMem()
	l := createTest(t, openStore(t, mem, formatDirs(t, mem, "/a"), storeConfig()), 0)
	appendTest(t, l, records(t, 10, 1), 0)
	check(t, l.AdvanceLogStart(5))
	mem.SetHook(func(vfs.Op) error { return syscall.ENOSPC })
	if err := l.SaveLogStart(); !errors.Is(err, protocol.ErrKafkaStorageError) || l.Err() != nil {
		t.Errorf("save on a full volume: %v; log: %v", err, l.Err())
	}
}

func TestProducerLimitRefusesThePartitionsThatFillIt(t *testing.T) {
	const most, running = 10_000, 20
	mem, cfg := vfs.NewMem(), DefaultStoreConfig()
	cfg.MaxProducerStates = most
	s, nextID := openStore(t, mem, formatDirs(t, mem, "/a"), cfg), int64(0)
	admitsNewProducer := func(partition int32) bool {
		nextID++
		_, err := createTest(t, s, partition).AppendAsLeader(produced{producer: &batch.Producer{ID: nextID}}.build(t), 0, AppendOptions{})
		if protocol.CodeOf(err) != protocol.ErrThrottlingQuotaExceeded {
			check(t, err)
		}
		return err == nil
	}
	for range running {
		admitsNewProducer(0)
	}
	// The greedy application then moves on to further partitions.
	for partition := range int32(12) {
		for admitsNewProducer(1 + partition) {
		}
	}
	if !admitsNewProducer(0) || admitsNewProducer(1) {
		t.Error("the limit has refused the modest partition, or admitted the greedy one")
	}
	for partition := range int32(100) {
		for admitsNewProducer(13 + partition) {
		}
	}
	if states := s.ProducerStates(); states > most+most/8+100*reservedProducers {
		t.Errorf("there are %d producer states", states)
	}
}

func TestProducerStatesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := vfs.NewMem(), DefaultStoreConfig()
		cfg.MaxProducerStates = 40
		s := openStore(t, mem, formatDirs(t, mem, "/a"), cfg)
		go func() { _ = s.Run(t.Context(), nil) }()
		write := func(partition int32, id int64, sequence int32, want protocol.Error) {
			t.Helper()
			b := produced{producer: &batch.Producer{ID: id, BaseSequence: sequence}}.build(t)
			if _, err := createTest(t, s, partition).AppendAsLeader(b, 0, AppendOptions{}); protocol.CodeOf(err) != want {
				t.Fatalf("producer %d: %v, want %v", id, err, want)
			}
		}
		fill := func() {
			for id := range int64(40) {
				write(0, id, 0, protocol.None)
			}
			write(0, 40, 0, protocol.ErrThrottlingQuotaExceeded)
		}
		fill()
		check(t, s.Delete(tp("t", 0)))
		fill()
		write(1, 40, 0, protocol.None) // other partitions keep a reserve
		time.Sleep(10 * time.Minute)
		write(0, 1, 1, protocol.None)
		time.Sleep(6 * time.Minute)
		write(0, 40, 0, protocol.None)
		write(0, 1, 9, protocol.ErrOutOfOrderSequenceNumber) // the active producer is still known
	})
}

func TestShortLivedProducersAreNeverRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := vfs.NewMem(), DefaultStoreConfig()
		cfg.MaxProducerStates = 80
		dirs := formatDirs(t, mem, "/a")
		run := func(s *Store) (stop func()) {
			ctx, cancel := context.WithCancel(t.Context())
			go func() { _ = s.Run(ctx, nil) }()
			synctest.Wait()
			return func() { cancel(); synctest.Wait() }
		}
		write := func(s *Store, id int64, sequence int32, timestamp int64) error {
			b := produced{timestamp: timestamp, producer: &batch.Producer{ID: id, BaseSequence: sequence}}.build(t)
			_, err := createTest(t, s, 0).AppendAsLeader(b, 0, AppendOptions{})
			return err
		}
		s := openStore(t, mem, dirs, cfg)
		stop := run(s)
		for id := range int64(300) {
			if id%4 == 0 {
				time.Sleep(time.Minute + 7*time.Second)
			}
			check(t, write(s, id, 0, time.Now().UnixMilli()))
		}
		check(t, write(s, 1000, 0, time.Now().Add(-time.Hour).UnixMilli()))
		stop()
		check(t, s.Close(1, nil))

		// A restart restores more states than fit, as a crash does with those that had expired early.
		cfg.MaxProducerStates = 30
		time.Sleep(crowdedExpiration)
		s = openStore(t, mem, dirs, cfg)
		defer run(s)()
		check(t, write(s, 2000, 0, time.Now().UnixMilli()))
		if err := write(s, 1000, 9, 1); protocol.CodeOf(err) != protocol.ErrOutOfOrderSequenceNumber {
			t.Errorf("the last producer before the restart was forgotten for its old timestamps: %v", err)
		}
	})
}

// Producers that retry for ever outlast any outage, and many may have had a batch in flight.
func TestRetriesAfterALongOutageAreRecognizedNearTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const gone, living = 10, 4 * reservedProducers
		mem, cfg := vfs.NewMem(), DefaultStoreConfig()
		cfg.MaxProducerStates = gone + living
		dirs := formatDirs(t, mem, "/a")
		write := func(s *Store, id int64) AppendResult {
			b := produced{timestamp: time.Now().UnixMilli(), producer: &batch.Producer{ID: id}}.build(t)
			result, err := createTest(t, s, 0).AppendAsLeader(b, 0, AppendOptions{})
			check(t, err)
			return result
		}
		s := openStore(t, mem, dirs, cfg)
		for id := range int64(gone + living) {
			if id == gone {
				time.Sleep(crowdedExpiration)
			}
			write(s, id)
		}
		check(t, s.Close(1, nil))

		time.Sleep(time.Hour)
		s = openStore(t, mem, dirs, cfg)
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go func() { _ = s.Run(ctx, nil) }()
		time.Sleep(time.Second)
		write(s, 1000) // takes the place of one that is gone
		time.Sleep(2 * crowdedInterval)
		for id := int64(gone); id < gone+living; id++ {
			if !write(s, id).Duplicate {
				t.Fatalf("the retry of producer %d was appended again", id)
			}
		}
	})
}

func TestRetentionWaitsForInitialDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := vfs.NewMem(), DefaultStoreConfig()
		cfg.InitialTaskDelay, cfg.RetentionInterval = time.Minute, time.Second
		s := openStore(t, mem, formatDirs(t, mem, "/a"), cfg)
		l := createTest(t, s, 0)
		go func() {
			_ = s.Run(t.Context(), func() iter.Seq2[protocol.TopicPartition, int64] {
				return maps.All(map[protocol.TopicPartition]int64{tp("t", 0): l.LEO()})
			})
		}()
		for _, step := range []struct {
			wait  time.Duration
			start int64
		}{{59 * time.Second, 0}, {time.Second, 2}, {time.Second, 3}} {
			appendTest(t, l, produced{timestamp: 1}.build(t), 0)
			time.Sleep(step.wait)
			synctest.Wait()
			if got := l.LogStartOffset(); got != step.start {
				t.Fatalf("log start offset %d, want %d", got, step.start)
			}
		}
	})
}
