package check

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Usage is a process's CPU time since its start, and its memory.
type Usage struct {
	CPU       time.Duration // user and system
	RSS, Peak int64         // bytes
	Data      int64         // bytes that count against RLIMIT_DATA
}

// userHz is the unit of the times in /proc/PID/stat.
const userHz = 10 * time.Millisecond

// StatFields returns the fields of /proc/PID/stat from the state on. The name before them may
// contain spaces and parentheses.
func StatFields(stat string) []string {
	return strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
}

// UsageOf returns the resource usage of a running process.
func UsageOf(t testing.TB, pid int) Usage {
	t.Helper()
	stat := ReadFile(t, fmt.Sprintf("/proc/%d/stat", pid))
	var u Usage
	fields := StatFields(string(stat))
	for _, i := range []int{11, 12} {
		ticks, err := strconv.ParseInt(fields[i], 10, 64)
		NoError(t, err)
		u.CPU += time.Duration(ticks) * userHz
	}
	status := ReadFile(t, fmt.Sprintf("/proc/%d/status", pid))
	for line := range strings.Lines(string(status)) {
		for field, to := range map[string]*int64{"VmRSS:": &u.RSS, "VmHWM:": &u.Peak, "VmData:": &u.Data} {
			if rest, ok := strings.CutPrefix(line, field); ok {
				kib, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
				NoError(t, err)
				*to = kib << 10
			}
		}
	}
	return u
}
