package storage

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/filecache"
	"github.com/klamm/klamm/storage/vfs"
)

// OpenStore opens all logs in directories that belong together, each
// directory's in parallel, after it has removed their marks of a clean
// shutdown. A directory whose disk fails goes offline and the others serve;
// a directory that is no replica's is an error, as it is for Kafka.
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
		d.fs = files
	}
	s := &Store{
		producerLimit: producerLimit{max: int64(cmp.Or(cfg.MaxProducerStates, math.MaxInt))},
		fs:            files, cfg: cfg, dirs: dirs, log: log, logs: map[protocol.TopicPartition]*Log{},
		futures: map[protocol.TopicPartition]*Log{}, preferred: map[protocol.TopicPartition]*Dir{},
		wake: make(chan struct{}, 1), toFlush: map[*Log]struct{}{}, clock: newFlushClock(), retainNow: make(chan struct{}, 1),
		toEvict: make(chan *Log, evictQueue), health: health{wake: make(chan struct{}, 1)},
	}
	found, err := s.findLogs()
	if err == nil {
		err = inParallel(len(dirs), dirs, func(d *Dir) error { return s.openDir(ctx, d, found[d]) })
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
	s.eachDir(s.loadCleanerCheckpoint)
	return s, nil
}

// inParallel calls do for each item, n at a time, and returns its first error,
// after which no more calls are begun.
func inParallel[T any](n int, items []T, do func(T) error) error {
	var group sync.WaitGroup
	slots := make(chan struct{}, max(n, 1)) // one token per call that runs
	var failed atomic.Pointer[error]
	for _, item := range items {
		slots <- struct{}{}
		if failed.Load() != nil {
			break
		}
		group.Go(func() {
			defer func() { <-slots }()
			if err := do(item); err != nil {
				failed.CompareAndSwap(nil, &err)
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
	tp     protocol.TopicPartition
	path   string
	future bool
}

// findLogs lists the logs in all directories. It changes nothing, so that a
// start that is refused leaves the marks of a clean shutdown.
func (s *Store) findLogs() (map[*Dir][]foundLog, error) {
	found := map[*Dir][]foundLog{}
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
				return nil, fmt.Errorf("found directory %s: %q is not in the form of topic-partition or "+
					"topic-partition.uniqueId-delete; a log directory may only hold replicas", path, e.Name)
			case dirDeleted:
				s.deleteLater(d, path, s.cfg.LogConfig(tp.Topic), nil)
			case dirLog, dirFuture:
				found[d] = append(found[d], foundLog{tp, path, kind == dirFuture})
			}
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
	if !d.clean && len(found) > 0 {
		s.log.Warn().Str("path", d.path).Int("logs", len(found)).Msg("log directory was not shut down cleanly, recovering unflushed segments")
	}
	err := d.beginUse(func(err error) {
		s.log.Warn().Err(err).Msg("checkpoint is unreadable, starting without it")
	})
	if err != nil {
		return s.dirFailed(d, err)
	}
	if err := inParallel(s.cfg.RecoveryThreads, found, func(f foundLog) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if f.future {
			return s.openFuture(d, f.path, f.tp)
		}
		return s.openLog(d, f.path, f.tp)
	}); err != nil {
		return err
	}
	s.log.Info().Str("path", d.path).Int("logs", len(found)).Bool("clean", d.clean).
		Dur("took", s.cfg.Now().Sub(began)).Msg("log directory opened")
	return nil
}

// openLog opens one log that was found.
func (s *Store) openLog(d *Dir, path string, tp protocol.TopicPartition) error {
	if d.Err() != nil {
		return nil // offline meanwhile
	}
	opts := s.options(d, tp)
	opts.Clean = d.clean
	opts.RecoveryPoint, opts.LogStartOffset = d.saved(tp)
	opts.highWatermark = d.savedHighWatermark(tp)
	l, err := OpenLog(s.fs, path, opts)
	if err != nil {
		return s.dirFailed(d, err)
	}
	if err := l.requireTopicID(); err != nil {
		l.abandon()
		return err
	}
	if s.cfg.IsStray != nil && s.cfg.IsStray(tp, l.TopicID()) {
		return s.setAside(d, l, tp)
	}
	s.mu.Lock()
	other := s.logs[tp]
	replaces := other == nil || l.supersedes(other)
	if replaces {
		s.logs[tp] = l
	}
	s.mu.Unlock()
	switch {
	case other == nil:
		return nil
	case replaces:
		return s.setAside(other.owner, other, tp)
	case other.supersedes(l):
		return s.setAside(d, l, tp)
	}
	l.abandon()
	return fmt.Errorf("%s is in both %s and %s: remove the older of the two", tp, other.Path(), path)
}
