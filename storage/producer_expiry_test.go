package storage

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/base/heaptest"
	"github.com/klamm/klamm/internal/base/resources"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// producerStore is a store with one partition, on the clock of a synctest bubble.
type producerStore struct {
	t   *testing.T
	mem *vfs.Mem
	cfg StoreConfig
	*Store
}

func newProducerStore(t *testing.T, maxStates int) *producerStore {
	s := &producerStore{t: t, mem: vfs.NewMem(), cfg: DefaultStoreConfig()}
	s.cfg.MaxProducerStates = maxStates
	s.Store = openStore(t, s.mem, formatDirs(t, s.mem, "/a"), s.cfg)
	return s
}

func (s *producerStore) log() *Log { return createTest(s.t, s.Store, 0) }

func (s *producerStore) reopen() {
	s.mem = s.mem.Kill()
	s.Store = openStore(s.t, s.mem, openDirs(s.t, s.mem, "/a"), s.cfg)
}

func (s *producerStore) restart() {
	check(s.t, s.Close(1, nil))
	s.reopen()
}

// run starts the background tasks, and returns the function that ends them.
func (s *producerStore) run() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	go func() { _ = s.Run(ctx, nil) }()
	synctest.Wait()
	return func() { cancel(); synctest.Wait() }
}

func (s *producerStore) firstBatch(id int64, timestamp time.Time) []byte {
	return produced{timestamp: timestamp.UnixMilli(), producer: &batch.Producer{ID: id}}.build(s.t)
}

// send appends a producer's first batch, and reports whether the log took it for a retry.
func (s *producerStore) send(id int64, timestamp time.Time) (duplicate bool) {
	s.t.Helper()
	result, err := s.log().AppendAsLeader(s.firstBatch(id, timestamp), 0, AppendOptions{})
	check(s.t, err)
	return result.Duplicate
}

func TestIdempotenceDoesNotDependOnTimestamps(t *testing.T) {
	events := map[string]func(*producerStore){
		"the periodic check": func(s *producerStore) { s.log().ExpireProducers(time.Now()) },
		"a restart":          (*producerStore).restart,
		"a recovery from a snapshot": func(s *producerStore) {
			check(s.t, s.log().Roll())
			check(s.t, s.log().Flush(1))
			check(s.t, s.checkpointRecoveryPoints(s.dirs[0]))
			s.reopen()
		},
		"a truncation": func(s *producerStore) {
			check(s.t, s.log().Roll())
			s.send(2, time.Now())
			check(s.t, s.log().TruncateTo(1))
		},
	}
	for name, event := range events {
		for _, follows := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s, old := newProducerStore(t, 0), time.Now().Add(-48*time.Hour)
				if follows {
					_, err := s.log().AppendAsFollower(s.firstBatch(1, old))
					check(t, err)
				} else {
					s.send(1, old)
				}
				time.Sleep(23 * time.Hour)
				event(s)
				if !s.send(1, old) {
					t.Errorf("after %s, as a follower %t: the retry was appended", name, follows)
				}
			})
		}
	}
}

func TestIdleProducersExpireWhateverTheirTimestamps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newProducerStore(t, 0)
		s.send(1, time.Now().Add(-48*time.Hour))
		s.send(2, time.Now())
		check(t, s.log().Roll())
		time.Sleep(24 * time.Hour)
		s.send(3, time.Now().Add(48*time.Hour))
		s.restart()
		if n := s.ProducerStates(); n != 1 {
			t.Errorf("a restart leaves %d producers, want only the latest", n)
		}
		time.Sleep(24 * time.Hour)
		s.log().ExpireProducers(time.Now())
		if n := s.ProducerStates(); n != 0 {
			t.Errorf("the periodic check leaves %d producers", n)
		}
	})
}

func TestOldTimestampsDoNotMakeARestoredProducerIdleNearTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, old := newProducerStore(t, 3*reservedProducers), time.Now().Add(-time.Hour)
		s.send(100, time.Now())
		for id := range int64(3*reservedProducers - 1) {
			s.send(id, old)
		}
		s.restart()
		defer s.run()()
		if !s.send(0, old) {
			t.Error("the retry was appended")
		}
	})
}

func TestLongestIdleProducersMakeRoomOnceTheirRetriesHaveEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const half = 2 * reservedProducers
		s := newProducerStore(t, 2*half)
		defer s.run()()
		for id := range int64(2 * half) {
			if id == half {
				time.Sleep(3 * time.Minute)
			}
			s.send(id, time.Now())
		}
		time.Sleep(3 * time.Minute)
		s.send(1000, time.Now())
		for id := int64(half); id < 2*half; id++ {
			if !s.send(id, time.Now()) {
				t.Fatalf("the retry of producer %d was appended after three minutes", id)
			}
		}
	})
}

// A job that starts a producer for each run must work on a small node, within the share of its memory.
func TestBudgetOfProducerStatesFollowsTheirSize(t *testing.T) {
	const memory, partitions, producers = 256 << 20, 100, 1400
	s := newProducerStore(t, resources.Limits{MemoryBytes: memory}.Budget().ProducerStates)
	for id := range int64(producers) {
		b := s.firstBatch(id, time.Now())
		for partition := range int32(partitions) {
			if _, err := createTest(t, s.Store, partition).AppendAsLeader(b, 0, AppendOptions{}); err != nil {
				t.Fatalf("producer %d: %v", id, err)
			}
		}
	}
	full := heaptest.Live()
	for _, l := range s.everyLog() {
		l.ExpireProducers(time.Now().Add(48 * time.Hour))
	}
	each := (full - heaptest.Live()) / (partitions * producers)
	if atLimit := each * s.producerLimit.max; atLimit > memory/8 {
		t.Errorf("a state takes %d bytes, so the limit allows %d MiB, more than an eighth of the memory", each, atLimit>>20)
	}
	t.Logf("a state takes %d bytes", each)
}
