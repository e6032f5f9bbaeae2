package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// mover is a process that moves a log between two directories.
type mover struct {
	t     *testing.T
	fs    *vfs.Mem
	store *Store
	log   *Log

	value  []string
	synced int64
}

func (w *mover) start() error {
	for i, path := range []string{"/a", "/b"} {
		if _, err := w.fs.Stat(filepath.Join(path, metaPropertiesFile)); err == nil {
			continue
		}
		meta := MetaProperties{ClusterID: "c", NodeID: 1, DirectoryID: protocol.UUID{byte(i + 1)}}
		if err := Format(w.fs, path, meta, now()); err != nil {
			return err
		}
	}
	var dirs []*Dir
	for _, path := range []string{"/a", "/b"} {
		d, err := OpenDir(w.fs, path, now())
		if err != nil {
			return err
		}
		dirs = append(dirs, d)
	}
	var err error
	if w.store, err = OpenStore(context.Background(), w.fs, dirs, storeConfig(), zerolog.Nop()); err != nil {
		return err
	}
	if err := w.store.offline(); err != nil {
		return err
	}
	w.log, err = w.store.Create(crashTP, crashTopicID, dirs[0])
	return err
}

func (w *mover) append(n int) error {
	for range n {
		value := fmt.Sprintf("value %d of a log that moves, long enough to fill segments of their size", len(w.value))
		w.value = append(w.value, value)
		if _, err := w.log.AppendAsLeader(record(w.t, value), 1, AppendOptions{}); err != nil {
			return err
		}
	}
	return nil
}

func (w *mover) flush() error {
	leo := w.log.LEO()
	err := w.log.Flush(leo)
	if err == nil {
		w.synced = leo
	}
	return err
}

// copyMore copies batches, all for no bound.
func (w *mover) copyMore(future *Log, n int) error {
	for ; n != 0 && future.LEO() < w.log.LEO(); n-- {
		s, err := w.log.Read(future.LEO(), 1, math.MaxInt64, true)
		if err != nil {
			return err
		}
		data, err := s.Bytes()
		s.Release()
		if err != nil {
			return err
		}
		if _, err := future.AppendAsFollower(data); err != nil {
			return err
		}
	}
	return nil
}

func (w *mover) finish(future *Log) error {
	err := w.store.Replace(crashTP, future, func(replace func() error) error {
		if err := w.copyMore(future, -1); err != nil {
			return err
		}
		return replace()
	})
	if err != nil {
		return err
	}
	if err := w.store.offline(); err != nil {
		return err
	}
	w.log = future
	w.synced = w.log.LEO()
	return nil
}

// move moves the log to a directory under appends.
func (w *mover) move(to int) error {
	future, err := w.store.CreateFuture(crashTP, w.store.dirs[to])
	if err != nil {
		return err
	}
	for _, step := range []func() error{
		func() error { return w.copyMore(future, 9) },
		func() error { return w.append(4) },
		w.flush, w.checkpoints,
		func() error { return w.copyMore(future, -1) },
		func() error { return w.append(2) },
		func() error { return w.finish(future) },
		func() error { return w.append(3) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (w *mover) checkpoints() error {
	for _, d := range w.store.dirs {
		if err := errors.Join(w.store.checkpointRecoveryPoints(d), w.store.checkpointLogStarts(d)); err != nil {
			return err
		}
	}
	return nil
}

func (w *mover) work() error {
	for _, step := range []func() error{
		w.start,
		func() error { return w.append(20) },
		w.flush, w.checkpoints,
		func() error { return w.move(1) },
		w.checkpoints,
		func() error { w.store.removeDeleted(); return w.store.offline() },
		func() error { return w.move(0) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// The power is cut, or the process killed, at every change that moves of a log make. A
// start finds the log, whole, in one of the directories, and the move can go on.
func TestPowerCutDuringMove(t *testing.T) {
	whole := &mover{t: t, fs: vfs.NewMem()}
	check(t, whole.work())
	total := whole.fs.Ops()
	for cut := 1; cut <= total+1; cut++ {
		w := &mover{t: t, fs: vfs.NewMem()}
		w.fs.CutPowerAt(cut)
		if err := w.work(); cut <= total && !errors.Is(err, vfs.ErrPowerCut) {
			t.Fatalf("cut %d of %d: the work ended with %v", cut, total, err)
		}
		w.verify(fmt.Sprintf("cut %d, killed", cut), w.fs.Kill(), int64(len(w.value)-1))
		w.verify(fmt.Sprintf("cut %d, synced only", cut), w.fs.Crash(nil), w.synced)
		for seed := range uint64(3) {
			w.verify(fmt.Sprintf("cut %d, seed %d", cut, seed), w.fs.Crash(rand.New(rand.NewPCG(seed, uint64(cut)))), w.synced)
		}
		if t.Failed() {
			return
		}
	}
}

func (w *mover) verify(when string, left *vfs.Mem, least int64) {
	t := w.t
	t.Helper()
	n := &mover{t: t, fs: left}
	if err := n.start(); err != nil {
		t.Errorf("%s: start: %v", when, err)
		return
	}
	leo := n.log.LEO()
	if got := values(t, n.log, 0); leo < least || !slices.Equal(got, w.value[:leo]) {
		t.Errorf("%s: the log in %s has %d records, %d were synced, or other ones", when, n.log.Dir().Path(), len(got), least)
		return
	}
	n.value = w.value[:leo:leo]
	future, ok := n.store.Future(crashTP)
	if ok {
		check(t, future.TruncateTo(leo))
		if err := n.finish(future); err != nil {
			t.Errorf("%s: the move did not go on: %v", when, err)
			return
		}
	}
	check(t, n.append(5))
	check(t, n.store.Close(1, nil))
	for _, d := range n.store.dirs {
		check(t, d.Close())
	}
	check(t, n.start())
	if got := values(t, n.log, 0); !slices.Equal(got, n.value) {
		t.Errorf("%s: after the move and a clean start there are %d of %d records", when, len(got), len(n.value))
	}
}

func moved(t *testing.T) *mover {
	w := &mover{t: t, fs: vfs.NewMem()}
	check(t, w.start())
	check(t, w.append(20))
	check(t, w.flush())
	return w
}

// killed is what a start finds after kill -9, but for paths that are removed.
func (w *mover) killed(without ...string) (*mover, error) {
	n := &mover{t: w.t, fs: w.fs.Kill(), value: w.value}
	for _, path := range without {
		check(w.t, n.fs.RemoveAll(path))
	}
	return n, n.start()
}

// Whoever has begun to read the log that was replaced reads on, until its files go. The new
// one serves from then on, and nothing is left of the names.
func TestReplace(t *testing.T) {
	w := moved(t)
	old := w.log
	future, err := w.store.CreateFuture(crashTP, w.store.dirs[1])
	check(t, err)
	if again, err := w.store.CreateFuture(crashTP, w.store.dirs[1]); err != nil || again != future {
		t.Errorf("the copy is begun twice: %v", err)
	}
	if names := dirsOf(t, w.fs, "/b"); len(names) != 1 || !strings.HasPrefix(names[0], "crash-0.") || !strings.HasSuffix(names[0], futureDirSuffix) {
		t.Errorf("the copy is in %q", names)
	}
	check(t, w.copyMore(future, -1))
	check(t, old.AdvanceLogStart(3))
	check(t, w.finish(future))
	if got, ok := w.store.Get(crashTP); !ok || got != future || got.Path() != "/b/crash-0" {
		t.Error("the copy is not the log")
	}
	if _, ok := w.store.Future(crashTP); ok {
		t.Error("there still is a copy")
	}
	if got := values(t, old, 3); !slices.Equal(got, w.value[3:]) {
		t.Errorf("what was replaced reads %d records", len(got))
	}
	check(t, old.Flush(math.MaxInt64))
	if names := dirsOf(t, w.fs, "/a"); len(names) != 1 || !strings.HasSuffix(names[0], deleteDirSuffix) {
		t.Errorf("what was replaced is in %q", names)
	}
	w.store.cfg.Now = func() time.Time { return now().AddDate(1, 0, 0) }
	w.store.removeDeleted()
	if names := dirsOf(t, w.fs, "/a"); len(names) != 0 {
		t.Errorf("what was replaced stays in %q", names)
	}
	if _, err := old.Read(5, 1, 6, true); err == nil {
		t.Error("what was removed is read")
	}
	check(t, w.store.offline())
}

// The files of a log that was replaced are closed in the end, also where its directory
// has failed by then.
func TestReplacedIsClosed(t *testing.T) {
	w := moved(t)
	old := w.log
	future, err := w.store.CreateFuture(crashTP, w.store.dirs[1])
	check(t, err)
	check(t, w.copyMore(future, -1))
	check(t, w.finish(future))
	w.store.dirs[0].Fail(errors.New("disk is gone"))
	w.store.cfg.Now = func() time.Time { return now().AddDate(1, 0, 0) }
	w.store.removeDeleted()
	if !old.closed {
		t.Error("it is open")
	}
}

func TestMoveFreesAVolumeThatIsShortOfSpace(t *testing.T) {
	w := moved(t)
	old := w.log
	future, err := w.store.CreateFuture(crashTP, w.store.dirs[1])
	check(t, err)
	check(t, w.copyMore(future, -1))
	check(t, w.finish(future))
	old.owner.space.total.Store(100 * mib)
	old.owner.space.free.Store(mib)
	if w.store.removeDeleted(); old.closed {
		t.Fatal("the source was closed under its readers")
	}
	w.store.cfg.Now = func() time.Time { return now().Add(movedLogGrace) }
	if w.store.removeDeleted(); !old.closed {
		t.Error("the source waits for file.delete.delay.ms")
	}
}

// A copy goes with its log, or by itself.
func TestFutureGoes(t *testing.T) {
	for name, drop := range map[string]func(*Store) error{
		"dropped": func(s *Store) error { return s.DropFuture(crashTP) },
		"deleted": func(s *Store) error { return s.Delete(crashTP) },
		"aside":   func(s *Store) error { return s.SetAside(crashTP) },
	} {
		w := moved(t)
		_, err := w.store.CreateFuture(crashTP, w.store.dirs[1])
		check(t, err)
		check(t, drop(w.store))
		if _, ok := w.store.Future(crashTP); ok {
			t.Errorf("%s: the copy is there", name)
		}
		if names := dirsOf(t, w.fs, "/b"); len(names) != 1 || strings.HasSuffix(names[0], futureDirSuffix) {
			t.Errorf("%s: %q are left", name, names)
		}
		if _, ok := w.store.Get(crashTP); ok != (name == "dropped") {
			t.Errorf("%s: the log is there: %t", name, ok)
		}
	}
}

// A start without the log does not take a copy for it while the log may be in a directory
// that is out of service. It does where the metadata have it there, and all directories serve;
// where they have it elsewhere it is kept aside.
func TestFutureWithoutItsLog(t *testing.T) {
	w := moved(t)
	future, err := w.store.CreateFuture(crashTP, w.store.dirs[1])
	check(t, err)
	check(t, w.copyMore(future, 9))
	check(t, future.Flush(math.MaxInt64))

	n := &mover{t: t, fs: w.fs.Kill()}
	dirs := openDirs(t, n.fs, "/a", "/b")
	dirs[0].Fail(errors.New("disk is gone"))
	n.store = openStore(t, n.fs, dirs, storeConfig())
	if _, err := n.store.Create(crashTP, crashTopicID, dirs[1]); !errors.Is(err, protocol.ErrKafkaStorageError) {
		t.Errorf("with the log out of reach: %v", err)
	}

	left, err := w.killed("/a/crash-0")
	check(t, err) // created in /a
	if left.log.LEO() != 0 || left.log.Path() != "/a/crash-0" {
		t.Errorf("the log begins at %d in %s", left.log.LEO(), left.log.Path())
	}
	if names := dirsOf(t, left.fs, "/b"); len(names) != 1 || !strings.HasSuffix(names[0], strayDirSuffix) {
		t.Errorf("the copy is in %q", names)
	}

	n = &mover{t: t, fs: w.fs.Kill()}
	check(t, n.fs.RemoveAll("/a/crash-0"))
	dirs = openDirs(t, n.fs, "/a", "/b")
	n.store = openStore(t, n.fs, dirs, storeConfig())
	if n.log, err = n.store.Create(crashTP, crashTopicID, dirs[1]); err != nil || n.log.LEO() != 9 || n.log.Path() != "/b/crash-0" {
		t.Errorf("where the metadata have it: %v", err)
	}
	check(t, n.append(1))
}

// A disk that fails at any step of a move is said to be at fault, by the code that
// clients know for that.
func TestMoveToDiskThatFails(t *testing.T) {
	failed := 0
	for after, done := 0, false; !done; after++ {
		w := moved(t)
		check(t, w.move(1))
		check(t, w.checkpoints())
		check(t, w.move(0))
		left := after
		w.fs.SetHook(func(op vfs.Op) error {
			if !strings.HasPrefix(op.Path, "/b") {
				return nil
			}
			if left--; left >= 0 {
				return nil
			}
			return &fs.PathError{Op: op.Kind, Path: op.Path, Err: syscall.EROFS}
		})
		err := w.move(1)
		if err == nil {
			err = w.checkpoints()
		}
		if err == nil {
			err = w.store.Delete(crashTP)
		}
		if done = left >= 0; done {
			check(t, err)
			break
		}
		failed++
		if !errors.Is(err, protocol.ErrKafkaStorageError) || !errors.Is(err, syscall.EROFS) {
			t.Errorf("after %d changes there: %v", after, err)
		}
		if w.store.dirs[0].Err() != nil || w.store.dirs[1].Err() == nil {
			t.Errorf("after %d changes there: %v, %v", after, w.store.dirs[0].Err(), w.store.dirs[1].Err())
		}
	}
	if failed < 10 {
		t.Errorf("%d changes", failed)
	}
}

// A log that is not here is created where it was ordered to, once.
func TestPrefer(t *testing.T) {
	w := moved(t)
	x := tp("x", 0)
	w.store.Prefer(x, w.store.dirs[1])
	w.store.Prefer(crashTP, w.store.dirs[1]) // it is here
	l, err := w.store.Create(x, protocol.UUID{4}, w.store.dirs[0])
	check(t, err)
	if l.Dir() != w.store.dirs[1] || len(w.store.preferred) != 0 {
		t.Errorf("created in %s", l.Dir().Path())
	}
	check(t, w.store.Delete(x))
	if l, err = w.store.Create(x, protocol.UUID{5}, w.store.dirs[0]); err != nil || l.Dir() != w.store.dirs[0] {
		t.Errorf("created anew in %s, %v", l.Dir().Path(), err)
	}
}

// stoppedDuringMove returns a store that has shut down cleanly while it had a complete copy of its log in /b.
func stoppedDuringMove(t *testing.T) *mover {
	w := moved(t)
	future, err := w.store.CreateFuture(crashTP, w.store.dirs[1])
	check(t, err)
	check(t, w.copyMore(future, -1))
	closeStore(t, w.store, 1)
	return w
}

func TestCleanStartDoesNotRecoverAFutureReplica(t *testing.T) {
	w := stoppedDuringMove(t)
	check(t, w.fs.Remove("/b/"+checkpoint.RecoveryPointFile))
	check(t, w.start())
	future, _ := w.store.Future(crashTP)
	expectEqual(t, "flushed to", future.FlushedTo(), 20)
}

func TestFutureReplicaWithoutASourceDoesNotBecomeTheLogUnmarked(t *testing.T) {
	w := stoppedDuringMove(t)
	check(t, w.fs.RemoveAll("/a/"+crashTP.String()))
	s := openStore(t, w.fs, openDirs(t, w.fs, "/a", "/b"), storeConfig())
	failOps(w.fs, "create", sidefile.Incomplete.Name, syscall.EIO)
	_, err := s.Create(crashTP, crashTopicID, s.dirs[1])
	expectError(t, "the creation", err, protocol.ErrKafkaStorageError)
	expectEqual(t, "the future replicas", len(s.Futures()), 1)
}

func TestStartOnAFullVolumeLeavesWhatItCannotSetAside(t *testing.T) {
	for name, prepare := range map[string]func(*mover, *StoreConfig){
		"a stray log and its future replica": func(_ *mover, cfg *StoreConfig) {
			cfg.IsStray = func(protocol.TopicPartition, protocol.UUID) bool { return true }
		},
		"an unreadable future replica": func(w *mover, _ *StoreConfig) {
			future, _ := w.store.Future(crashTP)
			check(t, writeFile(w.fs, filepath.Join(future.Path(), checkpoint.PartitionMetadataFile), []byte("version: 7\n")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, cfg := stoppedDuringMove(t), storeConfig()
			prepare(w, &cfg)
			failOps(w.fs, "rename", "-stray", syscall.ENOSPC)
			s := openStore(t, w.fs, openDirs(t, w.fs, "/a", "/b"), cfg)
			check(t, s.offline())
			expectEqual(t, "the future replicas", len(s.Futures()), 0)
		})
	}
}

func TestSourceOfAMoveIsClosedForItsReadersOnceItIsRemoved(t *testing.T) {
	w := moved(t)
	source := w.log
	check(t, w.move(1))
	w.store.cfg.Now = func() time.Time { return testNow.Add(time.Hour) }
	w.store.removeDeleted()
	expectError(t, "a late truncation", source.TruncateTo(0), errClosed)
}

// A suspected gap would be forgotten after the next flush, because no repair looks at a future replica.
func TestFutureReplicaOfACompactedLogIsTruncatedAtTheHoleOfAPowerLoss(t *testing.T) {
	w, cfg := moved(t), compactingConfig(true)
	s := w.reopen(cfg, "/a", "/b")
	future, err := s.CreateFuture(crashTP, s.dirs[1])
	check(t, err)
	for _, offset := range []int{0, 2, 3, 4} {
		if offset == 4 {
			check(t, future.Roll())
		}
		_, err := future.AppendAsFollower(replicaBatch(t, offset))
		check(t, err)
	}
	first := future.file(0, segment.LogSuffix)
	check(t, writeFile(w.fs, first, readFile(t, w.fs, first)[:2*replicaBatchBytes]))

	future, _ = w.reopen(cfg, "/a", "/b").Future(crashTP)
	expectEqual(t, "the end of the future replica", future.LEO(), 3)
}
