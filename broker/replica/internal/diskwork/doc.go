// Package diskwork runs the disk work of single partitions beside a loop that partitions share, such
// as a replica fetcher or the application of metadata.
//
//	job := pool.Go(sync)
//	diskwork.Await(patience, job)
//	if !job.Done() { /* continue without that partition */ }
//
// Most jobs end within the patience, so the loop behaves as if it had done them itself. A Pool has
// goroutines only while it has jobs, and its owner calls Wait. Its lock is a leaf.
package diskwork
