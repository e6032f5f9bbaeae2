// Package heaptest measures the heap, for tests that bound what a component keeps in memory.
package heaptest

import "runtime"

// Live returns the bytes of all reachable objects of the process.
func Live() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
