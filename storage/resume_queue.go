package storage

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

const (
	// A log is due for a resume point once defaultResumeBytes have waited for maxResumeDelay, or
	// at once after urgentResumeBytes.
	defaultResumeBytes, urgentResumeBytes = 64 << 10, 64 << 20
	maxResumeDelay                        = time.Minute
	// bytesPerProducer keeps a log's snapshots, with 46 bytes for each producer, below a quarter of its writes.
	bytesPerProducer = 4 * 46
	// A directory takes up to minResumesPerRound resume points in a round, or one for each logsPerResume
	// waiting logs if that is more. Each costs about five syncs.
	minResumesPerRound, logsPerResume = 10, 1000
	maxResumePause                    = time.Second
	// longScanBytes is the recovery that is worth a resume point before the node serves.
	longScanBytes = 16 << 20
)

// resumeQueue holds the logs of one directory that have grown since their last resume point, so
// that idle logs cost nothing.
type resumeQueue struct {
	minBytes, maxIndexBytes int64
	delay                   time.Duration
	wake                    chan struct{} // size 1
	// taken is set if a resume point is not yet in the checkpoint of the recovery points.
	taken atomic.Bool
	// indexBytes is the memory of the waiting logs' index entries, as of the last round.
	indexBytes atomic.Int64
	// scanBytes is what those logs have written since their resume points.
	scanBytes atomic.Int64

	mu    sync.Mutex // a leaf lock
	since map[*Log]time.Time
}

func newResumeQueue(cfg StoreConfig, dirs int) *resumeQueue {
	q := &resumeQueue{
		minBytes:      cmp.Or(cfg.ResumeBytes, defaultResumeBytes),
		maxIndexBytes: cmp.Or(cfg.MaxIndexBytes, math.MaxInt64) / int64(dirs),
		delay:         maxResumeDelay,
		wake:          make(chan struct{}, 1),
		since:         map[*Log]time.Time{},
	}
	if cfg.RecoveryPointInterval > 0 {
		q.delay = min(q.delay, cfg.RecoveryPointInterval)
	}
	return q
}

// maybeQueueResumePointLocked is called after the log has grown.
func (l *Log) maybeQueueResumePointLocked() {
	q, s := l.opts.resumes, l.activeLocked()
	if l.awaitsResumePoint || q == nil || s.Size-s.Resumed < q.minBytes || l.usableLocked() != nil {
		return
	}
	l.awaitsResumePoint = true
	q.mu.Lock()
	defer q.mu.Unlock()
	q.since[l] = time.Now()
	wait.Signal(q.wake)
}

// requeue lets a log wait again from now on, if it still has reason to.
func (q *resumeQueue) requeue(l *Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	q.mu.Lock()
	delete(q.since, l)
	q.mu.Unlock()
	l.awaitsResumePoint = false
	l.maybeQueueResumePointLocked()
}

// addOpened takes a resume point at once if a synced log's recovery was long, or if the index entries of the
// recovered logs exceed their memory. Other logs wait for a round, so that the start does not wait for the
// sync of the records that recovery has written again.
func (q *resumeQueue) addOpened(l *Log) error {
	defer q.requeue(l)
	l.mu.Lock()
	scanBytes, indexBytes := l.unresumedLocked()
	isSynced := l.flushedTo >= l.leo
	l.mu.Unlock()
	if isSynced && scanBytes >= longScanBytes {
		return l.TakeResumePoint()
	}
	if scanBytes >= q.minBytes && q.indexBytes.Add(indexBytes) > q.maxIndexBytes {
		return l.TakeResumePoint()
	}
	return nil
}

// run takes resume points until ctx ends.
func (q *resumeQueue) run(ctx context.Context) {
	for wait.Receive(ctx, q.wake) {
		for waiting := true; waiting && wait.Sleep(ctx, min(maxResumePause, q.delay/7+time.Millisecond)); {
			waiting = q.round(ctx)
		}
	}
}

// waitingLog is a log in a round.
type waitingLog struct {
	log                   *Log
	path                  string
	scanBytes, indexBytes int64
	due                   bool
}

// round gives resume points to the logs with the most new bytes. It reports whether any were waiting.
func (q *resumeQueue) round(ctx context.Context) bool {
	logs, indexBytes := q.measure()
	slices.SortFunc(logs, func(a, b waitingLog) int {
		return cmp.Or(cmp.Compare(b.scanBytes, a.scanBytes), strings.Compare(a.path, b.path))
	})
	left := max(minResumesPerRound, len(logs)/logsPerResume)
	for _, w := range logs {
		if ctx.Err() != nil {
			break
		}
		if (w.due && left > 0) || indexBytes > q.maxIndexBytes {
			_ = w.log.TakeResumePoint() // the log is gone, or the error is logged
			q.requeue(w.log)
			left, indexBytes = left-1, indexBytes-w.indexBytes
		}
	}
	q.indexBytes.Store(indexBytes)
	return len(logs) > 0
}

// measure returns the waiting logs, and drops those that were closed or have rolled.
func (q *resumeQueue) measure() (logs []waitingLog, indexBytes int64) {
	q.mu.Lock()
	waiting := maps.Clone(q.since)
	q.mu.Unlock()
	var scanBytes int64
	for l, since := range waiting {
		l.mu.Lock()
		w := waitingLog{log: l, path: l.path}
		w.scanBytes, w.indexBytes = l.unresumedLocked()
		usable, producers := l.usableLocked() == nil, int64(len(l.producers.ByID))
		l.mu.Unlock()
		if !usable || w.scanBytes < q.minBytes {
			q.requeue(l)
			continue
		}
		w.due = w.scanBytes >= producers*bytesPerProducer && (w.scanBytes >= urgentResumeBytes || time.Since(since) >= q.delay)
		logs = append(logs, w)
		indexBytes += w.indexBytes
		scanBytes += w.scanBytes
	}
	q.scanBytes.Store(scanBytes)
	return logs, indexBytes
}

// checkpointResumePoints writes the recovery points if a resume point needs that to count.
func (s *Store) checkpointResumePoints(d *Dir) error {
	if !d.resumes.taken.Swap(false) {
		return nil
	}
	return s.checkpointRecoveryPoints(d)
}

// CrashScanBytes estimates how much a start would have to read if the broker crashed now. It is
// up to a second old, and leaves out the logs that have grown too little for a resume point.
// There is no estimate if the store verifies no reads, because a start then skips nothing.
func (s *Store) CrashScanBytes(d *Dir) (bytes int64, known bool) {
	if d.resumes == nil || s.cfg.VerifyReads == VerifyNone {
		return 0, false
	}
	return d.resumes.scanBytes.Load(), true
}
