package raftlog

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
)

// Store holds Raft's entries, its term and vote, and the pinned identities. Each write must be atomic, and durable when
// it returns. A missing key is an error with the text "not found", as the library requires.
type Store interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

// deleteChunk bounds the entries that one transaction deletes. Bolt has one writer, so a long
// deletion after a snapshot would delay the leader's appends.
const deleteChunk = 1024

// logStore wraps Bolt for Raft. A write that fails or exceeds the deadline ends the engine. After a
// failed fsync the kernel may have dropped the pages, so a successful retry proves nothing. A
// leader whose disk hangs would keep its leadership through its heartbeats for as long as the
// process runs (hashicorp/raft #503, #614, #666).
//
// The library would panic on some of these errors and retry others, so it sees none of them. The
// calling goroutine exits with Goexit, which runs the library's deferred cleanup: waiters get a
// response, and replication stops.
type logStore struct {
	db          Store
	deadline    time.Duration
	replaceable func() bool   // this node leads, and the other voters could replace it
	stalled     chan struct{} // size 1: a write of a replaceable leader has exceeded leaderDeadline
	fail        *failure
	hung        atomic.Bool  // a write never returned, so Close would block
	guarded     atomic.Bool  // Raft's goroutines are running, and errors must not reach them
	slowWrites  atomic.Int32 // those that have been pending for a tick
	polls       int          // see poll
	log         zerolog.Logger
	cache       startupCache // entries read before guarded was set
	verify      verifier
	base        atomic.Pointer[raft.Log] // see baseEntry
}

// start prepares the store for the library to start on the caller's goroutine.
func (s *logStore) start() {
	s.cache.reset()
	s.guarded.Store(false)
}

func newLogStore(db Store, deadline time.Duration, fail *failure) *logStore {
	return &logStore{
		db:          db,
		deadline:    deadline,
		replaceable: func() bool { return false },
		stalled:     make(chan struct{}, 1),
		fail:        fail,
		log:         zerolog.Nop(),
	}
}

// leaderDeadline is how long a replaceable leader may wait for a write before it resigns. It exits
// only at the general deadline, because a busy disk takes seconds too, and often on all voters at
// once.
const leaderDeadline = 4 * time.Second

// hangingWrite is the time from which a write is logged. A busy disk takes a few seconds.
const hangingWrite = 20 * time.Second

// deadlineTick is the unit in which deadlines are counted. A pause of the process or the machine,
// however long, counts as only one or two ticks, and the disk gets the rest.
const deadlineTick = 500 * time.Millisecond

// write runs one mutation with the deadline, and fails the engine on an error. A mutation that
// times out continues in its goroutine until the process exits.
func (s *logStore) write(op string, f func() error) error {
	if err := s.fail.get(); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- f() }()
	ticker := time.NewTicker(deadlineTick)
	defer ticker.Stop()
	err := s.await(done, ticker.C)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("raft store: %s: %w", op, err)
	s.fail.set(err)
	return err
}

// applyGrace precedes the deadlines of watchApply, because applying entries can take several syncs.
const applyGrace = 2 * leaderDeadline

// watchApply gives the application of entries the deadlines of a write, until done is called. The state machine writes to
// the same disk, and a leader that waits for it makes no write that could show a hang.
func (s *logStore) watchApply() (done func()) {
	applied := make(chan error, 1)
	timer := time.AfterFunc(applyGrace, func() {
		ticker := time.NewTicker(deadlineTick)
		defer ticker.Stop()
		if err := s.await(applied, ticker.C); err != nil {
			s.fail.set(fmt.Errorf("apply entries to the metadata log: pending for %s, and then %w", applyGrace, err))
		}
	})
	return func() {
		timer.Stop()
		applied <- nil
	}
}

// await waits until a mutation is done, or until the ticks add up to the deadline.
func (s *logStore) await(done <-chan error, ticks <-chan time.Time) error {
	for waited := deadlineTick; ; waited += deadlineTick {
		select {
		case err := <-done:
			return err
		case <-ticks:
		}
		if waited == deadlineTick {
			s.slowWrites.Add(1)
			defer s.slowWrites.Add(-1)
		}
		if waited >= leaderDeadline && s.replaceable() {
			wait.Signal(s.stalled)
		}
		if waited >= s.deadline {
			s.hung.Store(true)
			return fmt.Errorf("not done after %s: the disk hangs", waited)
		}
		if waited == hangingWrite {
			s.log.Error().Dur("waited", waited).Msg("a write to the Raft store hangs. Check the disk of metadata.log.dir")
		}
	}
}

func (s *logStore) poll() int {
	s.polls++
	if s.slowWrites.Load() == 0 {
		s.polls = 0
	}
	return s.polls
}

// stop exits the calling goroutine if err is set and Raft is running.
func (s *logStore) stop(err error) error {
	if err != nil && s.guarded.Load() {
		runtime.Goexit()
	}
	return err
}

func (s *logStore) FirstIndex() (uint64, error) { return s.db.FirstIndex() }
func (s *logStore) LastIndex() (uint64, error)  { return s.db.LastIndex() }

// GetLog reads an entry. A missing entry is normal, except during startup, when the library reads
// only entries that must exist. Any other error is a disk error.
func (s *logStore) GetLog(index uint64, log *raft.Log) error {
	guarded := s.guarded.Load()
	if guarded {
		if l, ok := s.cache.take(index); ok {
			*log = l
			return nil
		}
	}
	err := s.read(index, log)
	if err == nil && !guarded {
		s.cache.keep(*log)
	}
	notFound := errors.Is(err, raft.ErrLogNotFound)
	if notFound && !guarded {
		return fmt.Errorf("entry %d is missing from the middle of the Raft log, the disk has lost it: %w", index, err)
	}
	if notFound {
		if base, ok := s.baseEntry(index); ok {
			*log = base
			return nil
		}
	}
	if err == nil || notFound {
		return err
	}
	err = fmt.Errorf("raft store: read entry %d: %w; check the disk, and replace this controller if a restart fails too (docs/operate/runbook.md#a-lost-metadata-log)", index, err)
	if s.guarded.Load() {
		s.fail.set(err)
	}
	return s.stop(err)
}

// read reads an entry from the database and verifies it.
func (s *logStore) read(index uint64, log *raft.Log) error {
	*log = raft.Log{}
	if err := s.db.GetLog(index, log); err != nil {
		return err
	}
	return s.verify.check(index, log)
}

func (s *logStore) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

func (s *logStore) StoreLogs(logs []*raft.Log) error {
	return s.stop(s.write("append", func() error { return s.db.StoreLogs(withChecksums(logs)) }))
}

// DeleteRange deletes in chunks. A prefix of the log is deleted from the front and a suffix from
// the back, so a crash between chunks leaves no hole.
func (s *logStore) DeleteRange(lo, hi uint64) error {
	s.cache.reset()
	first, err := s.db.FirstIndex()
	if err != nil {
		return s.stop(err)
	}
	last, err := s.db.LastIndex()
	if err != nil {
		return s.stop(err)
	}
	lo, hi = max(lo, first), min(hi, last)
	for _, r := range deleteRanges(lo, hi, hi == last && lo > first) {
		op := fmt.Sprintf("delete entries %d to %d", r[0], r[1])
		if err := s.write(op, func() error { return s.db.DeleteRange(r[0], r[1]) }); err != nil {
			return s.stop(err)
		}
	}
	return nil
}

// deleteRanges splits [lo, hi] into chunks, starting at hi if backwards is set.
func deleteRanges(lo, hi uint64, backwards bool) [][2]uint64 {
	var out [][2]uint64
	for lo <= hi && hi > 0 {
		if backwards {
			from := lo
			if hi-lo >= deleteChunk {
				from = hi - deleteChunk + 1
			}
			out = append(out, [2]uint64{from, hi})
			hi = from - 1
		} else {
			to := min(hi, lo+deleteChunk-1)
			out = append(out, [2]uint64{lo, to})
			lo = to + 1
		}
	}
	return out
}

// close closes the database, unless a write is blocked in it.
func (s *logStore) close() error {
	if s.hung.Load() {
		return nil
	}
	return s.db.Close()
}
