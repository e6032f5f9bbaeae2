package fetcher

import (
	"slices"
	"time"

	"github.com/klamm/klamm/broker/replica/internal/diskwork"
)

// Syncs and truncations run as jobs beside the fetcher. It waits a little for them, because a partition that
// misses a fetch loses a round trip. If a job takes longer, the fetches omit its partition until it has ended.

const (
	// patience is how long a round waits for its jobs.
	patience = 5 * time.Millisecond
	// In flush mode every round has syncs, which are cheapest together. It waits for flushPatience, and
	// patience more for each of them.
	flushPatience = 100 * time.Millisecond
	// maxBusyPoll limits the fetches that omit a busy partition, because a parked fetch cannot be interrupted.
	maxBusyPoll = 100 * time.Millisecond
)

// job is the disk work of one partition.
type job struct {
	*diskwork.Job
	target
	began time.Time
	// isSync is set if its success says nothing of the partition's earlier errors.
	isSync bool
}

// startJob begins work whose result goes to handleResult. awaitJobs must follow before the next fetch.
func (f *fetcher) startJob(w target, work func() error) *job {
	j := &job{Job: f.disk.Go(work), target: w, began: time.Now()}
	f.newJobs = append(f.newJobs, j)
	return j
}

// awaitJobs gives the new jobs time to end, and takes the partitions of the others out of the session.
func (f *fetcher) awaitJobs() {
	if len(f.newJobs) == 0 {
		return
	}
	awaited := make([]*diskwork.Job, len(f.newJobs))
	for i, j := range f.newJobs {
		awaited[i] = j.Job
	}
	limit := patience
	if f.lane == laneFlushed {
		limit = flushPatience + time.Duration(len(awaited))*patience
	}
	diskwork.Await(limit, awaited...)
	for _, j := range f.newJobs {
		if j.Done() {
			f.finishJob(j)
		} else {
			f.busy[j.key] = j
			f.session.forget(j.key)
		}
	}
	f.newJobs = nil
}

func (f *fetcher) finishJob(j *job) {
	err := j.Wait()
	if j.isSync && err == nil {
		j.synced, j.syncedAt = true, j.at.Offset
		return
	}
	f.handleResult(j.target, err)
	f.enqueue(j.entry)
}

// collectJobs returns the partitions whose slow jobs have ended to the fetches.
func (f *fetcher) collectJobs() {
	for k, j := range f.busy {
		if !j.Done() {
			continue
		}
		delete(f.busy, k)
		f.mu.Lock()
		current := f.entries[k] // an update may have replaced or removed the job's entry
		if current != nil {
			f.enqueueLocked(current)
		}
		f.mu.Unlock()
		if current == j.entry {
			f.finishJob(j)
		}
	}
}

// untilBusyPoll shortens a wait so that a partition loses at most a quarter of its job's time after that.
func (f *fetcher) untilBusyPoll(next time.Duration) time.Duration {
	for _, j := range f.busy {
		next = sooner(next, min(max(time.Since(j.began)/4, patience), maxBusyPoll))
	}
	return next
}

// flush syncs the records (flush.messages) and log start offsets that must be durable before the
// leader learns of them. It omits the partitions that fail or take too long. Syncing here instead of
// after each append lets the partitions of one response sync together.
func (f *fetcher) flush(targets []target) []target {
	for _, w := range targets {
		if w.synced && w.syncedAt == w.at.Offset {
			continue
		}
		w.synced, w.syncedAt = !w.partition.FollowedDue(), w.at.Offset
		if !w.synced {
			f.startSync(w)
		}
	}
	f.awaitJobs()
	return slices.DeleteFunc(targets, func(w target) bool { return !w.synced })
}

func (f *fetcher) startSync(w target) {
	f.startJob(w, func() error { return w.partition.FlushFollowed(w.at) }).isSync = true
}
