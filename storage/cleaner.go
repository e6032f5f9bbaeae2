package storage

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/time/rate"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/cleaner"
)

// CleanerConfig are the settings of a Cleaner. All but Threads must be positive.
type CleanerConfig struct {
	// Threads is how many logs are cleaned at a time, besides one of an internal topic; 0 cleans none.
	// log.cleaner.threads.
	Threads int
	// MapBytes is the memory for the offset maps of all threads. A dirty section with more
	// keys takes several passes. log.cleaner.dedupe.buffer.size.
	MapBytes int64
	// LoadFactor is how full a map may get. log.cleaner.io.buffer.load.factor.
	LoadFactor float64
	// BufferBytes is the memory for the I/O of all threads. log.cleaner.io.buffer.size.
	BufferBytes int
	// BytesPerSecond limits their reads and writes. log.cleaner.io.max.bytes.per.second.
	BytesPerSecond float64
	// Backoff is the pause when no log needs cleaning. log.cleaner.backoff.ms.
	Backoff time.Duration
}

// CleanerStats are the numbers behind the cleaner's metrics.
type CleanerStats struct {
	// LastCheck is when the logs were last examined. MaxDirtyRatio and MaxOverdue, the
	// excess over max.compaction.lag.ms, are from then.
	LastCheck     time.Time
	MaxDirtyRatio float64
	MaxOverdue    time.Duration
	// Of the last pass: its duration, the share of the bytes that remained, and the share
	// of the offset map that it used.
	Duration                      time.Duration
	RetainedRatio, MapUtilization float64
	// Passes and WrittenBytes count from the start.
	Passes, WrittenBytes int64
	Uncleanable          []UncleanableLog
	// FutureTimestamps are the segments that min.compaction.lag.ms kept the cleaner from at the last check.
	FutureTimestamps []FutureTimestamp
}

// UncleanableLog is a log whose last pass failed.
type UncleanableLog struct {
	protocol.TopicPartition
	Dir        *Dir
	DirtyBytes int64
	// Err is the error of the last pass.
	Err error

	backoff wait.Backoff
	retryAt time.Time
}

const (
	// The retries of an uncleanable log back off between these. Kafka never retries, but a
	// full disk or a damaged segment can be mended while the broker runs.
	minCleanRetry, maxCleanRetry = time.Second, 15 * time.Minute
	// maxInterruptions is how many interrupted passes in a row make a log uncleanable.
	maxInterruptions = 3
	// cleanerBurst is how many bytes may exceed the I/O limit at once.
	cleanerBurst = 64 << 10
	// maxInternalMapBytes bounds the offset map for internal topics, which holds 470,000 keys by default.
	maxInternalMapBytes = 8 << 20
)

// cleanerPool is a set of logs with its own queue and threads. Internal topics have their own
// pool, because a pass over a large changelog can take hours.
type cleanerPool int

const (
	userPool cleanerPool = iota
	internalPool
	cleanerPools
)

func (p cleanerPool) has(l *Log) bool { return l.opts.internalTopic == (p == internalPool) }

// Cleaner compacts the logs of a Store whose configuration asks for it, the dirtiest first.
type Cleaner struct {
	store         *Store
	highWatermark func(topicID protocol.UUID, partition int32) int64
	log           zerolog.Logger

	mu          sync.Mutex // a leaf
	cfg         CleanerConfig
	restart     context.CancelFunc
	stats       CleanerStats
	uncleanable map[*Log]UncleanableLog
	// interruptions counts the consecutive passes that a change of the log has ended.
	interruptions map[*Log]int
	// maxRatio, maxOverdue and future are from the last check of each pool.
	maxRatio   [cleanerPools]float64
	maxOverdue [cleanerPools]time.Duration
	future     [cleanerPools][]FutureTimestamp
}

// NewCleaner returns a cleaner that is not running. highWatermark returns a partition's
// current high watermark, or 0 if it is unknown.
func NewCleaner(store *Store, cfg CleanerConfig, highWatermark func(topicID protocol.UUID, partition int32) int64) *Cleaner {
	return &Cleaner{
		store: store, highWatermark: highWatermark, log: store.log.With().Str("component", "cleaner").Logger(),
		cfg: cfg, restart: func() {}, stats: CleanerStats{LastCheck: store.cfg.Now()}, uncleanable: map[*Log]UncleanableLog{},
		interruptions: map[*Log]int{},
	}
}

// Config returns the current settings.
func (c *Cleaner) Config() CleanerConfig {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cfg
}

// SetConfig changes the settings. As in Kafka, running passes then start over.
func (c *Cleaner) SetConfig(cfg CleanerConfig) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cfg != c.cfg {
		c.cfg = cfg
		c.restart()
	}
}

// Stats returns the current numbers.
func (c *Cleaner) Stats() CleanerStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	stats := c.stats
	stats.MaxDirtyRatio, stats.MaxOverdue = slices.Max(c.maxRatio[:]), slices.Max(c.maxOverdue[:])
	stats.Uncleanable = slices.Collect(maps.Values(c.uncleanable))
	stats.FutureTimestamps = slices.Concat(c.future[:]...)
	return stats
}

// Run cleans until ctx ends. A log that fails does not stop the others.
func (c *Cleaner) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		untilRestart, cancel := context.WithCancel(ctx)
		c.mu.Lock()
		cfg := c.cfg
		c.restart = cancel
		c.mu.Unlock()
		if cfg.Threads > 0 {
			c.runPools(untilRestart, cfg)
		}
		<-untilRestart.Done()
	}
	return nil
}

// runPools cleans until ctx ends. The pools share the I/O limit.
func (c *Cleaner) runPools(ctx context.Context, cfg CleanerConfig) {
	resources := cleaner.Resources{
		MapBytes: cfg.MapBytes / int64(cfg.Threads), LoadFactor: cfg.LoadFactor, BufferBytes: cfg.BufferBytes / cfg.Threads,
		Limiter: rate.NewLimiter(rate.Limit(cfg.BytesPerSecond), cleanerBurst),
	}
	small := resources
	small.MapBytes = min(small.MapBytes, maxInternalMapBytes)
	var pools sync.WaitGroup
	pools.Go(func() { c.schedule(ctx, internalPool, 1, cfg.Backoff, small) })
	c.schedule(ctx, userPool, cfg.Threads, cfg.Backoff, resources)
	pools.Wait()
}

// schedule runs the passes of a pool. It works off one list of due logs before it makes the next,
// so a busy log cannot starve the others.
func (c *Cleaner) schedule(ctx context.Context, pool cleanerPool, threads int, backoff time.Duration, resources cleaner.Resources) {
	running, finished := map[*Log]bool{}, make(chan *Log)
	var queue []dirtyLog
	for ctx.Err() == nil {
		if len(queue) == 0 {
			queue = c.dueLogs(pool, running)
		}
		for ; len(queue) > 0 && len(running) < threads; queue = queue[1:] {
			next := queue[0]
			running[next.log] = true
			go func() {
				c.clean(ctx, next, resources)
				finished <- next.log
			}()
		}
		select {
		case l := <-finished:
			delete(running, l)
		case <-time.After(backoff):
		case <-c.store.shortage.Changed():
		case <-ctx.Done():
		}
	}
	for range len(running) {
		<-finished
	}
}

type dirtyLog struct {
	tp  protocol.TopicPartition
	log *Log
	dirtiness
}

// dueLogs returns the logs of a pool that need a pass, the dirtiest first.
func (c *Cleaner) dueLogs(pool cleanerPool, running map[*Log]bool) (due []dirtyLog) {
	now, compacted := c.store.cfg.Now(), map[*Log]bool{}
	c.mu.Lock()
	failed := maps.Clone(c.uncleanable)
	c.mu.Unlock()
	var ratio float64
	var overdue time.Duration
	var future []FutureTimestamp
	for tp, l := range c.store.Logs() {
		if !pool.has(l) || !l.Config().Compaction.Enabled || l.Err() != nil {
			continue
		}
		compacted[l] = true
		if running[l] || now.Before(failed[l].retryAt) {
			continue
		}
		d, err := l.dirtiness(c.highWatermark(l.TopicID(), tp.Partition))
		ratio, overdue = max(ratio, d.ratio()), max(overdue, d.overdue)
		if d.future != nil {
			future = append(future, *d.future)
		}
		if d.due {
			due = append(due, dirtyLog{tp, l, d})
		} else {
			c.noteOutcome(dirtyLog{tp, l, d}, err)
		}
	}
	slices.SortStableFunc(due, func(a, b dirtyLog) int { return cmp.Compare(b.ratio(), a.ratio()) })
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.uncleanable, func(l *Log, _ UncleanableLog) bool { return pool.has(l) && !compacted[l] })
	maps.DeleteFunc(c.interruptions, func(l *Log, _ int) bool { return pool.has(l) && !compacted[l] })
	c.maxRatio[pool], c.maxOverdue[pool], c.future[pool] = ratio, overdue, future
	if pool == userPool { // the checks of the internal topics would hide a backlog
		c.stats.LastCheck = now
	}
	return due
}

func (c *Cleaner) clean(ctx context.Context, d dirtyLog, resources cleaner.Resources) {
	began := c.store.cfg.Now()
	r, ran, err := d.log.clean(ctx, func() int64 { return c.highWatermark(d.log.TopicID(), d.tp.Partition) }, resources)
	if ctx.Err() == nil {
		c.noteOutcome(d, err)
	}
	if !ran {
		return
	}
	c.store.eachDir(c.store.checkpointCleaner)
	took := c.store.cfg.Now().Sub(began)
	log := c.log.With().Str("topic", d.tp.Topic).Int32("partition", d.tp.Partition).Logger()
	log.Info().Int64("first_dirty_offset", r.FirstDirty).Int64("bytes_before", r.InputBytes).Int64("bytes_after", r.OutputBytes).
		Dur("took", took).Msg("compacted the log")
	if r.KeylessRecords > 0 {
		log.Warn().Int64("records", r.KeylessRecords).Msg("compaction removed records without a key")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.Passes++
	c.stats.WrittenBytes += r.WrittenBytes
	c.stats.Duration, c.stats.MapUtilization = took, r.MapUtilization
	c.stats.RetainedRatio = float64(r.OutputBytes) / float64(max(r.InputBytes, 1))
}

// noteOutcome marks a log as uncleanable, or no longer so.
func (c *Cleaner) noteOutcome(d dirtyLog, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	interrupted := errors.Is(err, errSuperseded)
	if interrupted {
		c.interruptions[d.log]++
	} else if d.due {
		delete(c.interruptions, d.log)
	}
	mayRetry := interrupted && c.interruptions[d.log] < maxInterruptions
	if err == nil || mayRetry || errors.Is(err, protocol.ErrNotLeaderForPartition) {
		delete(c.uncleanable, d.log)
		return
	}
	backoff := wait.NewBackoff(minCleanRetry, maxCleanRetry)
	if earlier, ok := c.uncleanable[d.log]; ok {
		backoff = earlier.backoff
	}
	pause := backoff.Next()
	c.uncleanable[d.log] = UncleanableLog{d.tp, d.log.owner, d.dirtyBytes, err, backoff, c.store.cfg.Now().Add(pause)}
	c.log.Error().Err(err).Str("topic", d.tp.Topic).Int32("partition", d.tp.Partition).Dur("retry_in", pause).
		Msg("cannot compact the log; it grows until the cause is fixed")
}
