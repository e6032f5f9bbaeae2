package main

import "runtime"

// The runtime samples allocations in every binary that can write a heap profile. That costs memory
// for the samples, and for the symbol tables that their stack traces page in. A node turns sampling
// on again if klamm.metrics.pprof.enable is set.
func init() { runtime.MemProfileRate = 0 }
