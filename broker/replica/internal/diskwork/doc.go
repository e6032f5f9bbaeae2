// Package diskwork runs the disk work of a single partition outside a loop that many partitions
// share, such as a replica fetcher or the loop that applies metadata.
//
//	job := pool.Go(sync)
//	diskwork.Await(patience, job)
//	if !job.Done() { /* continue without that partition */ }
//
// Await waits for the jobs until a timeout. Most jobs end before that timeout, so the loop behaves
// as if it had done them itself. A Pool has goroutines only while it has jobs, and its owner calls
// Wait. Its lock is a leaf.
package diskwork
