package cleaner

import "golang.org/x/sys/unix"

// adviseHugePages saves TLB misses if the kernel follows the advice.
func adviseHugePages(memory []byte) { _ = unix.Madvise(memory, unix.MADV_HUGEPAGE) }

// yieldProcessor lets the kernel run the threads that wait for this processor. It cannot fail.
func yieldProcessor() { _, _, _ = unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }
