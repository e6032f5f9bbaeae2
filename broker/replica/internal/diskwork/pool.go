package diskwork

import (
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

// maxWorkers is how many jobs of a Pool run at a time. A file system commits concurrent syncs together,
// but each occupies a thread. The number is fixed, because the jobs wait for the disk.
const maxWorkers = 16

// Pool starts jobs in order. The zero value is ready for use.
type Pool struct {
	running sync.WaitGroup

	mu      sync.Mutex
	queue   []*Job
	workers int
}

// Job is work that a Pool has accepted.
type Job struct {
	work func() error
	err  error
	done chan struct{}
}

// Go adds a job, and never blocks.
func (p *Pool) Go(work func() error) *Job {
	job := &Job{work: work, done: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queue = append(p.queue, job)
	if p.workers < maxWorkers {
		p.workers++
		p.running.Go(p.work)
	}
	return job
}

func (p *Pool) work() {
	for job := p.next(); job != nil; job = p.next() {
		job.err = job.work()
		close(job.done)
	}
}

// next returns the oldest job, or nil if the worker must end.
func (p *Pool) next() *Job {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) == 0 {
		p.queue = nil
		p.workers--
		return nil
	}
	job := p.queue[0]
	p.queue = p.queue[1:]
	return job
}

// Wait returns when all jobs have ended. It must not be concurrent with Go.
func (p *Pool) Wait() { p.running.Wait() }

// Done reports whether the job has ended.
func (j *Job) Done() bool { return wait.IsClosed(j.done) }

// Wait returns the job's result.
func (j *Job) Wait() error {
	<-j.done
	return j.err
}

// Await returns when all jobs have ended, or when the patience is used up.
func Await(patience time.Duration, jobs ...*Job) {
	timeout := time.NewTimer(patience)
	defer timeout.Stop()
	for _, job := range jobs {
		select {
		case <-job.done:
		case <-timeout.C:
			return
		}
	}
}
