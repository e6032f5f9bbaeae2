package replica

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/broker/replica/internal/diskwork"
	"github.com/klamm/klamm/protocol"
)

// Every failover waits for Apply, so Apply must not wait for one partition's disk. It starts deletions and
// the syncs of new leaders as jobs, and postpones the changes of a replica whose log is being rewritten.

// applyPatience is how long Apply waits for its jobs.
const applyPatience = 50 * time.Millisecond

// applyJobs are the jobs that the holders of Manager.applying start.
type applyJobs struct {
	pool diskwork.Pool
	// mayOutlast is set while Run is there to wait for the jobs. Manager.applying guards it.
	mayOutlast bool

	mu sync.Mutex // a leaf
	// started holds the jobs since the last await.
	started []*diskwork.Job
	// byName holds the jobs that must end before a log of that name is opened.
	byName map[protocol.TopicPartition]*diskwork.Job
}

// start adds a job, which reserves the names of some logs until it ends.
func (a *applyJobs) start(work func() error, reserved ...protocol.TopicPartition) *diskwork.Job {
	a.mu.Lock()
	defer a.mu.Unlock()
	job := a.pool.Go(work)
	a.started = append(a.started, job)
	if a.byName == nil && len(reserved) > 0 {
		a.byName = map[protocol.TopicPartition]*diskwork.Job{}
	}
	for _, tp := range reserved {
		a.byName[tp] = job
	}
	return job
}

// errPostponed means that a replica cannot take its role until a job has ended.
var errPostponed = errors.New("the replica waits for its disk")

// run returns the result of a replica's job, or errPostponed if that takes too long.
func (a *applyJobs) run(tp protocol.TopicPartition, work func() error) error {
	job := a.start(work, tp)
	diskwork.Await(applyPatience, job)
	if a.mayOutlast && !job.Done() {
		return errPostponed
	}
	return job.Wait()
}

// await gives the new jobs time to end.
func (a *applyJobs) await() {
	a.mu.Lock()
	started := a.started
	a.started = nil
	a.mu.Unlock()
	if !a.mayOutlast {
		a.pool.Wait()
	} else if len(started) > 0 {
		diskwork.Await(applyPatience, started...)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.byName, func(_ protocol.TopicPartition, job *diskwork.Job) bool { return job.Done() })
	if len(a.byName) == 0 {
		a.byName = nil
	}
}

func (a *applyJobs) isReserved(tp protocol.TopicPartition) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	job := a.byName[tp]
	return job != nil && !job.Done()
}

// letJobsOutlastApply is called when Run begins and ends.
func (m *Manager) letJobsOutlastApply(allowed bool) {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.jobs.mayOutlast = allowed
	m.jobs.await()
}

// startLeaderSync syncs the records that a new leader has found unsynced. Its high watermark waits for that.
func (m *Manager) startLeaderSync(p *Partition, end int64) {
	m.jobs.start(func() error {
		err := p.flush(end)
		if err != nil && !p.FailWithDir() && !errors.Is(err, protocol.ErrNotLeaderForPartition) {
			m.log.Error().Err(err).Str("topic", p.tp.Topic).Int32("partition", p.tp.Partition).
				Msg("cannot sync the log of a new leader; its next write tries again")
		}
		return nil
	})
}

// postponeBusy returns the steps that need not wait for a disk, and leaves the others to applyPostponed.
func (m *Manager) postponeBusy(steps []step) []step {
	return slices.DeleteFunc(slices.Clone(steps), func(s step) bool {
		if !s.partition.isRewriting() && !m.jobs.isReserved(s.partition.tp) {
			m.postponed.remove(s.partition)
			return false
		}
		m.postpone(s.partition)
		return true
	})
}

func (m *Manager) postpone(p *Partition) {
	if m.postponed.add(p, struct{}{}) {
		m.maintenance.notify()
	}
}

// applyPostponed gives the postponed replicas their roles in the newest image, unless they are still busy.
func (m *Manager) applyPostponed() {
	if m.postponed.isEmpty() {
		return
	}
	m.applying.Lock()
	defer m.applying.Unlock()
	img := m.image.Load()
	var retry plan
	for _, p := range sortedPartitions(m.postponed.all()) {
		after, _ := img.Partition(p.tp) // a deletion has removed the replica from the set
		act := transition(p.local, p.localState(), after)
		if act == actionNone { // only its config has changed
			act = actionUpdate
		}
		retry.changed = append(retry.changed, step{act: act, partition: p, after: after})
	}
	m.applyPlan(retry, img)
}
