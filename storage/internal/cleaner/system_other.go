//go:build !linux

package cleaner

import "runtime"

// adviseHugePages does nothing, because only Linux takes this advice.
func adviseHugePages([]byte) {}

// yieldProcessor yields only to other goroutines, because package unix has no sched_yield here.
func yieldProcessor() { runtime.Gosched() }
