package resources

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

const (
	// assumedMemory applies if the system reports neither a limit nor its size.
	assumedMemory = 4096 * mib
	// maxDescriptors stands in for a higher or unlimited RLIMIT_NOFILE.
	maxDescriptors = 1 << 24
)

// Limits are the resources that the process may use.
type Limits struct {
	Descriptors int
	MemoryBytes int64
	// MemorySource names the limit that MemoryBytes comes from.
	MemorySource string
	// Processors is GOMAXPROCS, which the Go runtime lowers to the cgroup's CPU limit.
	Processors int
}

// goMemoryLimit is GOMEMLIMIT, read before a node sets the runtime's limit.
var goMemoryLimit = debug.SetMemoryLimit(-1)

// Detect reads the limits of this process. Memory is the lowest of the machine's
// memory, the cgroup's limit, RLIMIT_DATA and GOMEMLIMIT.
func Detect() Limits {
	l := memoryLimit(os.DirFS("/"), rlimit(syscall.RLIMIT_DATA), goMemoryLimit)
	// The Go runtime has already raised the soft limit to the hard limit.
	l.Descriptors = int(min(rlimit(syscall.RLIMIT_NOFILE), maxDescriptors))
	l.Processors = runtime.GOMAXPROCS(0)
	return l
}

// LimitHeap sets the runtime's soft memory limit, unless GOMEMLIMIT or the host
// program has set one.
func (b Budget) LimitHeap() {
	if debug.SetMemoryLimit(-1) == math.MaxInt64 {
		debug.SetMemoryLimit(b.HeapBytes)
	}
}

func rlimit(resource int) int64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(resource, &limit); err != nil {
		return math.MaxInt64
	}
	return int64(min(limit.Cur, math.MaxInt64))
}

func memoryLimit(root fs.FS, dataLimit, goLimit int64) Limits {
	l := Limits{MemoryBytes: math.MaxInt64}
	lower := func(source string, bytes int64) {
		if bytes > 0 && bytes < l.MemoryBytes {
			l.MemoryBytes, l.MemorySource = bytes, source
		}
	}
	for line := range strings.Lines(readText(root, "proc/meminfo")) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == "MemTotal:" {
			lower("physical memory", number(fields[1])<<10)
		}
	}
	for _, file := range cgroupFiles(readText(root, "proc/self/cgroup")) {
		lower("cgroup", number(readText(root, file)))
	}
	lower("RLIMIT_DATA", dataLimit)
	lower("GOMEMLIMIT", goLimit)
	if l.MemorySource == "" {
		lower("assumed", assumedMemory)
	}
	return l
}

// cgroupFiles lists the files that may hold a memory limit: those of the process's
// cgroup and of every ancestor. A container without a cgroup namespace sees its
// own cgroup at the root of the mount, which is the last ancestor.
func cgroupFiles(membership string) []string {
	var files []string
	for line := range strings.Lines(membership) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) != 3 {
			continue
		}
		mount, names := "sys/fs/cgroup", []string{"memory.max", "memory.high"}
		if slices.Contains(strings.Split(fields[1], ","), "memory") {
			mount, names = "sys/fs/cgroup/memory", []string{"memory.limit_in_bytes"}
		} else if fields[1] != "" {
			continue
		}
		for dir := path.Clean("/" + fields[2]); ; dir = path.Dir(dir) {
			for _, name := range names {
				files = append(files, path.Join(mount, dir, name))
			}
			if dir == "/" {
				break
			}
		}
	}
	return files
}

// readText returns "" for a file that this system does not have.
func readText(root fs.FS, name string) string {
	content, _ := fs.ReadFile(root, name)
	return string(content)
}

// number returns 0 for "max" and anything else that is not a number.
func number(text string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return n
}
