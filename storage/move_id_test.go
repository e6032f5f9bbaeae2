package storage

import (
	"errors"
	"syscall"
	"testing"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

func compactingConfig(isCompacted bool) StoreConfig {
	cfg := storeConfig()
	logConfig := cfg.LogConfig("")
	logConfig.Compaction.Enabled = isCompacted
	cfg.LogConfig = func(string) LogConfig { return logConfig }
	return cfg
}

// reopen opens a store on the given log directories after kill -9.
func (w *mover) reopen(cfg StoreConfig, dirs ...string) *Store {
	w.fs = w.fs.Kill()
	w.store = openStore(w.t, w.fs, openDirs(w.t, w.fs, dirs...), cfg)
	return w.store
}

func (w *mover) futurePath() string {
	future, _ := w.store.Future(crashTP)
	return future.Path()
}

func TestStartSetsAsideAFutureReplicaThatMayHaveMissedTombstones(t *testing.T) {
	runWithout := func(w *mover, cfg StoreConfig) { w.reopen(cfg, "/a") }
	forgetBoth := func(w *mover, cfg StoreConfig) {
		w.reopen(cfg, "/a", "/b")
		check(t, errors.Join(sidefile.Move.Remove(w.fs, w.futurePath()), sidefile.Move.Remove(w.fs, "/a/"+crashTP.String())))
	}
	for name, c := range map[string]struct {
		// between runs after the clean shutdown.
		between             func(*mover, StoreConfig)
		isCompacted, isKept bool
	}{
		"after a clean shutdown":                {isCompacted: true, isKept: true, between: func(*mover, StoreConfig) {}},
		"after a crash":                         {isCompacted: true, isKept: true, between: func(w *mover, cfg StoreConfig) { w.reopen(cfg, "/a", "/b") }},
		"after a process without its directory": {isCompacted: true, between: runWithout},
		"of a log that is not compacted":        {isKept: true, between: runWithout},
		"of an earlier release":                 {isCompacted: true, isKept: true, between: forgetBoth},
		"of an earlier release, after a process with it and one without": {isCompacted: true, between: func(w *mover, cfg StoreConfig) {
			forgetBoth(w, cfg)
			w.reopen(cfg, "/a", "/b")
			runWithout(w, cfg)
		}},
		"after its directory has failed": {isCompacted: true, between: func(w *mover, cfg StoreConfig) {
			w.reopen(cfg, "/a", "/b").dirs[1].Fail(errors.New("the disk is gone"))
			check(t, w.store.DropFuture(crashTP))
		}},
		"after the directory of its log has failed": {isCompacted: true, isKept: true, between: func(w *mover, cfg StoreConfig) {
			w.reopen(cfg, "/b")
		}},
		"that an earlier start could not rename": {between: func(w *mover, cfg StoreConfig) {
			w.reopen(cfg, "/a", "/b")
			future, _ := w.store.Future(crashTP)
			check(t, future.saveMoveID(staleMoveID))
		}},
		"with a damaged ID": {isCompacted: true, between: func(w *mover, cfg StoreConfig) {
			w.reopen(cfg, "/a", "/b")
			check(t, sidefile.Move.Replace(w.fs, w.futurePath(), []byte("garbage")))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w, cfg := stoppedDuringMove(t), compactingConfig(c.isCompacted)
			c.between(w, cfg)
			future, isMoving := w.reopen(cfg, "/a", "/b").Future(crashTP)
			expectEqual(t, "whether the move continues", isMoving, c.isKept)
			strays, err := w.store.Strays()
			check(t, err)
			if isMoving {
				expectEqual(t, "the end of the future replica", future.LEO(), 20)
				expectEqual(t, "the strays", len(strays), 0)
			} else if len(strays) != 1 || !strays[0].MayLackTombstones {
				t.Errorf("the strays are %+v", strays)
			}
		})
	}
}

func TestCancelledMoveLeavesNoUnmarkedStrayInADirectoryThatHasFailed(t *testing.T) {
	w, cfg := stoppedDuringMove(t), compactingConfig(true)
	w.reopen(cfg, "/a")
	w.fs = w.fs.Kill()
	failOps(w.fs, "create", sidefile.Move.Name, syscall.EIO)
	s := openStore(t, w.fs, openDirs(t, w.fs, "/a", "/b"), cfg)
	expectError(t, "the destination", s.dirs[1].Err(), syscall.EIO)
	expectEqual(t, "the future replicas", len(s.Futures()), 0)

	w.fs.SetHook(nil)
	if strays, err := w.reopen(cfg, "/a", "/b").Strays(); err != nil || len(strays) != 1 || !strays[0].MayLackTombstones {
		t.Errorf("the strays are %+v: %v", strays, err)
	}
}

func TestFutureReplicaOfACancelledMoveDoesNotReplaceALostLog(t *testing.T) {
	w := stoppedDuringMove(t)
	future, _ := w.reopen(storeConfig(), "/a", "/b").Future(crashTP)
	check(t, future.saveMoveID(staleMoveID))
	check(t, w.fs.RemoveAll("/a/"+crashTP.String()))
	s := w.reopen(storeConfig(), "/a", "/b")
	l, err := s.Create(crashTP, crashTopicID, s.dirs[1])
	check(t, err)
	expectEqual(t, "the end of the new log", l.LEO(), 0)
	if strays, err := s.Strays(); err != nil || len(strays) != 1 || !strays[0].MayLackTombstones {
		t.Errorf("the strays are %+v: %v", strays, err)
	}
}

func TestLogThatOpensLateDecidesAboutItsFutureReplica(t *testing.T) {
	for _, wasAbsent := range []bool{false, true} {
		w, cfg := stoppedDuringMove(t), compactingConfig(true)
		if wasAbsent {
			w.reopen(cfg, "/a")
		}
		idFile := "/a/" + crashTP.String() + "/" + checkpoint.PartitionMetadataFile
		check(t, writeFile(w.fs, idFile, []byte("garbage")))
		closeStore(t, w.reopen(cfg, "/a", "/b"), 2)
		s := w.reopen(cfg, "/a", "/b")
		check(t, writeFile(w.fs, idFile, checkpoint.FormatPartitionMetadata(crashTopicID)))
		_, err := s.Create(crashTP, crashTopicID, nil)
		check(t, err)
		_, isMoving := s.Future(crashTP)
		expectEqual(t, "whether the move continues", isMoving, !wasAbsent)
	}
}

func TestMoveLeavesNoIDBehind(t *testing.T) {
	for _, isCancelled := range []bool{false, true} {
		w := moved(t)
		future, err := w.store.CreateFuture(crashTP, w.store.dirs[1])
		check(t, err)
		check(t, w.copyMore(future, -1))
		if isCancelled {
			check(t, w.store.DropFuture(crashTP))
		} else {
			check(t, w.finish(future))
		}
		hasID, err := sidefile.Move.Exists(w.fs, w.log.Path())
		check(t, err)
		expectEqual(t, "whether the log has the file", hasID, false)
	}
}

func TestMoveFromAFullVolumeBeginsAndContinuesWithoutAnID(t *testing.T) {
	w := moved(t)
	failOps(w.fs, "create", sidefile.Move.Name, syscall.ENOSPC)
	future, err := w.store.CreateFuture(crashTP, w.store.dirs[1])
	check(t, err)
	check(t, w.copyMore(future, -1))
	_, isMoving := w.reopen(compactingConfig(true), "/a", "/b").Future(crashTP)
	expectEqual(t, "whether the move continues", isMoving, true)
}

func TestMoveWhoseIDCannotBeSavedIsRefused(t *testing.T) {
	w := moved(t)
	failOps(w.fs, "create", sidefile.Move.Name, syscall.EIO)
	_, err := w.store.CreateFuture(crashTP, w.store.dirs[1])
	expectError(t, "the move", err, syscall.EIO)
	expectEqual(t, "the future replicas", len(w.store.Futures()), 0)
}
