package codepages

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Release unmaps the unmodified pages of read-only file mappings. The kernel maps a page again
// from its cache when it is next used. A failure only forgoes the saving.
func Release() {
	smaps, _ := os.ReadFile("/proc/self/smaps")
	for _, m := range unmodified(string(smaps)) {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.start, m.end-m.start, unix.MADV_DONTNEED)
	}
}

type mapping struct{ start, end uintptr }

// unmodified returns the read-only file mappings without private copies. A dynamic linker's
// relocations and a debugger's breakpoints are such copies, and must not be discarded.
func unmodified(smaps string) (all []mapping) {
	var current mapping
	candidate := false
	for line := range strings.Lines(smaps) {
		switch f := strings.Fields(line); {
		case len(f) < 2:
		case !strings.HasSuffix(f[0], ":"): // address range, permissions, offset, device, inode, path
			_, err := fmt.Sscanf(f[0], "%x-%x", &current.start, &current.end)
			candidate = err == nil && current.start < current.end && len(f) > 5 && f[4] != "0" && (f[1] == "r--p" || f[1] == "r-xp")
		case f[0] == "Anonymous:" && f[1] != "0":
			candidate = false
		case f[0] == "Swap:" && f[1] == "0" && candidate: // it follows Anonymous
			all = append(all, current)
		}
	}
	return all
}
