// Package cgroup limits the CPU time or the memory of processes. It makes each cgroup below that of the
// calling process, so the caller's own limits still apply. That needs root, or a delegated cgroup.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	root      = "/sys/fs/cgroup"
	procsFile = "cgroup.procs"
)

// ErrUnavailable is the error of a machine on which this process cannot make cgroups.
var ErrUnavailable = errors.New("cannot make a cgroup")

// Limit is a setting of one controller.
type Limit struct {
	controller                 string
	version1File, version2File string
	value                      int
}

// Cores limits the CPU time in each period of 100 ms.
func Cores(share float64) Limit {
	return Limit{"cpu", "cpu.cfs_quota_us", "cpu.max", int(share * 100_000)}
}

// Memory limits the memory, including the page cache.
func Memory(bytes int) Limit { return Limit{"memory", "memory.limit_in_bytes", "memory.max", bytes} }

// Group is a cgroup with one limit.
type Group struct{ dir string }

// New makes an empty cgroup. Its errors are ErrUnavailable.
func New(l Limit) (*Group, error) {
	parent, file, err := l.locate()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	dir, err := os.MkdirTemp(parent, "klamm-")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if err := os.WriteFile(filepath.Join(dir, file), []byte(strconv.Itoa(l.value)), 0); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: the controller %s is not delegated: %w", ErrUnavailable, l.controller, err), os.Remove(dir))
	}
	return &Group{dir}, nil
}

// locate returns the directory of this process's cgroup, and the name of the limit's file.
func (l Limit) locate() (dir, file string, _ error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // the ID, the controllers and the path
		if slices.Contains(strings.Split(fields[1], ","), l.controller) {
			return filepath.Join(root, l.controller, fields[2]), l.version1File, nil
		}
		if fields[1] == "" {
			dir = filepath.Join(root, fields[2])
		}
	}
	if err == nil && dir == "" {
		err = fmt.Errorf("this process has no cgroup for %s", l.controller)
	}
	return dir, l.version2File, err
}

// Add moves a running process into the group.
func (g *Group) Add(pid int) error {
	return os.WriteFile(filepath.Join(g.dir, procsFile), []byte(strconv.Itoa(pid)), 0)
}

// Wrapper returns the words that run the command after them in the group.
func (g *Group) Wrapper() []string {
	return []string{"sh", "-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(g.dir, procsFile)}
}

// Close moves the group's processes back to the caller's cgroup, and removes the group.
func (g *Group) Close() error {
	pids, err := os.ReadFile(filepath.Join(g.dir, procsFile))
	for pid := range strings.FieldsSeq(string(pids)) {
		// This fails for a process that has just exited. If a process stays, the removal fails.
		_ = os.WriteFile(filepath.Join(filepath.Dir(g.dir), procsFile), []byte(pid), 0)
	}
	return errors.Join(err, os.Remove(g.dir))
}
