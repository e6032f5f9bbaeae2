// Package turns bounds the client work that is runnable at once, so that heartbeats, Raft and
// replication do not queue behind thousands of goroutines.
//
// Go's scheduler has no priorities. A semaphore does not help either, because the goroutines queue
// in the scheduler before they reach it. So work is admitted in rounds. A round admits a few
// milliseconds of work for each processor, and further work parks here. The next round begins when
// a processor has run out of goroutines and has polled the network, which also wakes the nodes' own
// connections. They take no turns, and so wait for at most one round.
//
//	if !s.TryTake(cost) {
//		err = s.Await(ctx, turns.Work{Class: turns.Quiet, Cost: cost, From: address})
//	}
//
// GOMAXPROCS may count all cores of a host that gives the process a fraction of one. So NewForProcess
// derives the number of processors from the CPU time that the process has recently used, and delays
// a round while those processors have enough work (pacer.go).
//
// A turn is never returned. Work that waits for a disk, a lock or a peer is not runnable, so it does
// not delay the next round.
//
// Each Class has a queue, and the queues with waiters share a round equally. A new connection has not
// yet proved that it comes from a node, so the hosts of nodes have queues of their own.
//
// Start reading at scheduler.go.
package turns
