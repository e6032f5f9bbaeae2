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

	"github.com/klamm/klamm/internal/base/system"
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
	l := memoryLimit(os.DirFS("/"), system.DataLimit(), goMemoryLimit)
	// The Go runtime has already raised the soft limit to the hard limit.
	l.Descriptors = int(min(system.DescriptorLimit(), maxDescriptors))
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

func memoryLimit(root fs.FS, dataLimit, goLimit int64) Limits {
	l := Limits{MemoryBytes: math.MaxInt64}
	lower := func(source string, bytes int64) {
		if bytes > 0 && bytes < l.MemoryBytes {
			l.MemoryBytes, l.MemorySource = bytes, source
		}
	}
	lower("physical memory", field(readText(root, "proc/meminfo"), "MemTotal:")<<10)
	for _, file := range cgroupFiles(readText(root, "proc/self/cgroup")) {
		text := readText(root, file)
		if path.Base(file) == statFile {
			lower("cgroup", field(text, "hierarchical_memory_limit"))
		} else {
			lower("cgroup", number(text))
		}
	}
	lower("RLIMIT_DATA", dataLimit)
	lower("GOMEMLIMIT", goLimit)
	if l.MemorySource == "" {
		lower("assumed", assumedMemory)
	}
	return l
}

// statFile has, in cgroup v1, the lowest limit of all ancestors, including those that a container cannot see.
const statFile = "memory.stat"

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
			mount, names = "sys/fs/cgroup/memory", []string{"memory.limit_in_bytes", statFile}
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

// field returns the number in the line that begins with a key, or 0.
func field(text, key string) int64 {
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == key {
			return number(fields[1])
		}
	}
	return 0
}

// number returns 0 for "max" and anything else that is not a number.
func number(text string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return n
}
