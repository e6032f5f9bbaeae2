//go:build integration

package harness

import (
	"time"

	"github.com/klamm/klamm/integration/internal/check"
)

// Usage is a process's CPU time since its start, and its memory.
type Usage struct {
	CPU       time.Duration // user and system
	RSS, Peak int64         // bytes
	Data      int64         // bytes that count against RLIMIT_DATA
}

// Usage returns the resource usage of the node's process.
func (n *Node) Usage() Usage {
	n.t.Helper()
	return Usage(check.UsageOf(n.t, n.cmd.Process.Pid))
}

// PID returns the ID of the node's process.
func (n *Node) PID() int { return n.cmd.Process.Pid }
