package diskwork

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowJobDelaysNeitherTheOthersNorTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pool Pool
		jobs := []*Job{pool.Go(func() error { time.Sleep(time.Hour); return io.EOF })}
		for range 3 * maxWorkers {
			jobs = append(jobs, pool.Go(func() error { time.Sleep(time.Second); return nil }))
		}
		Await(time.Minute, jobs...)
		for i, job := range jobs {
			if job.Done() != (i > 0) {
				t.Errorf("job %d is done: %t", i, job.Done())
			}
		}
		pool.Wait()
		if !jobs[0].Done() || !errors.Is(jobs[0].Wait(), io.EOF) {
			t.Error("the slow job has not ended with its error")
		}
	})
}

func TestWorkersAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pool Pool
		began := time.Now()
		for range maxWorkers + 1 {
			pool.Go(func() error { time.Sleep(time.Second); return nil })
		}
		pool.Wait()
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("the jobs took %v, want two turns", took)
		}
	})
}
