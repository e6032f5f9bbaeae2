package storage

import (
	"cmp"
	"context"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/dirname"
	"github.com/klamm/klamm/internal/logfile/filecache"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// OpenStore opens all logs in directories that belong together, each
// directory's in parallel, after it has removed their marks of a clean
// shutdown. A directory whose disk fails goes offline and the others serve;
// a directory that is no replica's is an error, as it is for Kafka. A replica that cannot
// be opened is left as it is, and Create returns the cause.
func OpenStore(ctx context.Context, fsys vfs.FS, dirs []*Dir, cfg StoreConfig, log zerolog.Logger) (*Store, error) {
	if err := CheckDirs(dirs); err != nil {
		return nil, err
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.LogConfig == nil {
		cfg.LogConfig = func(string) LogConfig { return DefaultLogConfig() }
	}
	files := filecache.New(fsys, cmp.Or(cfg.MaxOpenFiles, math.MaxInt), log)
	for _, d := range dirs {
		d.fs, d.scans = files, make(chan struct{}, max(cfg.RecoveryThreads, 1))
		d.resumes = newResumeQueue(cfg, len(dirs))
	}
	s := &Store{
		producerLimit: producerLimit{max: int64(cmp.Or(cfg.MaxProducerStates, math.MaxInt))},
		fs:            files, cfg: cfg, dirs: dirs, log: log, logs: map[protocol.TopicPartition]*Log{},
		volumeSyncLogs: volumeSyncLogs,
		unopened:       map[protocol.TopicPartition]*unopened{},
		futures:        map[protocol.TopicPartition]*Log{}, preferred: map[protocol.TopicPartition]*Dir{},
		wake: make(chan struct{}, 1), retainNow: make(chan struct{}, 1), logsChanged: make(chan struct{}, 1),
		toEvict: make(chan *Log, evictQueue), health: health{wake: make(chan struct{}, 1)},
	}
	s.flushers = s.newFlushers()
	found, err := s.findLogs()
	if err == nil {
		stop := s.trackProgress(ctx)
		err = inParallel(len(dirs), dirs, func(d *Dir) error { return s.openDir(ctx, d, found[d]) })
		stop()
	}
	if err == nil {
		err = s.openDuplicates(found)
	}
	if err == nil {
		err = s.checkFutures()
	}
	if err != nil {
		for _, l := range s.everyLog() {
			l.abandon()
		}
		return nil, err
	}
	s.eachDir(s.recordMissingLogs)
	s.eachDir(s.checkpointCleaner)
	s.eachDir(s.createDecidedStarts)
	return s, nil
}

// inParallel calls do for each item, n at a time, and returns its first error,
// after which no more calls are begun.
func inParallel[T any](n int, items []T, do func(T) error) error {
	var group sync.WaitGroup
	var taken atomic.Int64
	var failed atomic.Pointer[error]
	for range min(max(n, 1), len(items)) {
		group.Go(func() {
			for failed.Load() == nil {
				i := int(taken.Add(1)) - 1
				if i >= len(items) {
					return
				}
				if err := do(items[i]); err != nil {
					failed.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	group.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}

// foundLog is a replica's directory.
type foundLog struct {
	dir    *Dir
	tp     protocol.TopicPartition
	path   string
	future bool
	// duplicate is set if another log directory has the partition too.
	duplicate bool
}

// findLogs lists the logs in all directories. It changes nothing, so that a
// start that is refused leaves the marks of a clean shutdown.
func (s *Store) findLogs() (map[*Dir][]foundLog, error) {
	found, copies := map[*Dir][]foundLog{}, map[protocol.TopicPartition]int{}
	for _, d := range s.dirs {
		entries, err := s.fs.ReadDir(d.path)
		if err != nil {
			if err := s.dirFailed(d, err); err != nil {
				return nil, err
			}
			continue
		}
		for _, e := range entries {
			if !e.IsDir {
				continue
			}
			path := filepath.Join(d.path, e.Name)
			switch tp, kind := parseDirName(e.Name); kind {
			case dirUnknown:
				return nil, dirname.Check(path)
			case dirDeleted:
				s.deleteLater(d, path, s.cfg.LogConfig(tp.Topic), nil)
			case dirLog, dirFuture:
				found[d] = append(found[d], foundLog{dir: d, tp: tp, path: path, future: kind == dirFuture})
				if kind == dirLog {
					copies[tp]++
				}
			}
		}
	}
	for _, logs := range found {
		for i, f := range logs {
			logs[i].duplicate = !f.future && copies[f.tp] > 1
		}
	}
	return found, nil
}

// openDir opens the logs of one directory.
func (s *Store) openDir(ctx context.Context, d *Dir, found []foundLog) error {
	if d.Err() != nil {
		return nil
	}
	began := s.cfg.Now()
	_ = d.look() // Run reports a volume that cannot be asked
	if !d.clean && len(found) > 0 {
		s.log.Warn().Str("path", d.path).Int("logs", len(found)).Msg("log directory was not shut down cleanly, recovering unflushed segments")
	}
	err := d.beginUse(s.cfg.BootID, func(err error) {
		s.log.Warn().Err(err).Msg("checkpoint is unreadable, starting without it")
	})
	if err != nil {
		return s.dirFailed(d, err)
	}
	d.progress.remainingLogs.Store(int64(len(found)))
	if err := inParallel(max(s.cfg.RecoveryThreads, s.cfg.OpenThreads), found, func(f foundLog) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		defer d.progress.remainingLogs.Add(-1)
		if f.future {
			return s.openFuture(d, f.path, f.tp)
		}
		if f.duplicate {
			return nil
		}
		return s.openAtStart(f)
	}); err != nil {
		return err
	}
	s.log.Info().Str("path", d.path).Int("logs", len(found)).Bool("clean", d.clean).
		Dur("took", s.cfg.Now().Sub(began)).Msg("log directory opened")
	return nil
}

// openDuplicates opens the partitions that are in several log directories.
func (s *Store) openDuplicates(found map[*Dir][]foundLog) error {
	copies := map[protocol.TopicPartition][]foundLog{}
	for _, d := range s.dirs {
		for _, f := range found[d] {
			if f.duplicate {
				copies[f.tp] = append(copies[f.tp], f)
			}
		}
	}
	for _, tp := range slices.SortedFunc(maps.Keys(copies), protocol.TopicPartition.Compare) {
		if err := s.openAtStart(copies[tp]...); err != nil {
			return err
		}
	}
	return nil
}

// openAtStart opens a partition's log. If that fails, the replica or its log directory is offline.
func (s *Store) openAtStart(copies ...foundLog) error {
	if copies = online(copies); len(copies) == 0 {
		return nil
	}
	l, err := s.openReplica(copies, protocol.ZeroUUID)
	if tp := copies[0].tp; err == nil && s.cfg.IsStray != nil && s.cfg.IsStray(tp, l.TopicID()) {
		s.mu.Lock()
		delete(s.logs, tp)
		s.mu.Unlock()
		return s.unlessFull(s.setAside(l, tp))
	}
	return nil
}

// unlessFull returns the error of a start's attempt to set a directory aside, unless the volume is full. Only a
// running broker can free the volume, and the next start tries again.
func (s *Store) unlessFull(err error) error {
	if isFull(err) {
		s.log.Warn().Err(err).Msg("cannot rename a replica to a stray directory on a full volume; the next start tries again")
		return nil
	}
	return err
}

// online returns the copies whose log directories are online.
func online(copies []foundLog) []foundLog {
	return slices.DeleteFunc(slices.Clone(copies), func(f foundLog) bool { return f.dir.Err() != nil })
}

// optionsFor returns the options with which a replica's directory is opened.
func (s *Store) optionsFor(f foundLog) LogOptions {
	opts := s.options(f.dir, f.tp)
	opts.Clean, opts.highWatermark = f.dir.clean, f.dir.savedHighWatermark(f.tp)
	opts.wasFound, opts.history = true, f.dir.historyOf(f.tp)
	f.dir.applySaved(f.tp, &opts)
	return opts
}
