//go:build !linux

package stage

import (
	"context"
	"os"
	"os/exec"
	"time"
)

// supervise runs a command until it exits or ctx ends. Without Linux's subreapers, it can neither
// kill the descendants that remain nor count their CPU time.
func supervise(ctx context.Context, command []string, stdout *os.File) (cpu time.Duration, _ error) {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = stdout, os.Stderr
	err := cmd.Run()
	if cmd.ProcessState != nil {
		cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	return cpu, err
}
