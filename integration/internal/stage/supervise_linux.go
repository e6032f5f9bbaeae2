package stage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// supervise runs a command until it exits or ctx ends, and then kills its remaining descendants.
// It returns the CPU time of them all. The calling process must have no other children.
func supervise(ctx context.Context, command []string, stdout *os.File) (cpu time.Duration, _ error) {
	// Orphans become our children. A process group would miss the nodes that have a session of their own.
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("become a subreaper: %w", err)
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	stop := context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() }) // it may have exited
	defer stop()

	var result error
	exited := false
	for {
		var status unix.WaitStatus
		var usage unix.Rusage
		pid, err := unix.Wait4(-1, &status, 0, &usage)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.ECHILD) && exited:
			return cpu, result
		case err != nil:
			return cpu, fmt.Errorf("wait for %s: %w", command[0], err)
		case pid == cmd.Process.Pid:
			exited, result = true, exitError(status)
		}
		cpu += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
		if exited {
			if err := killChildren(); err != nil {
				return cpu, err
			}
		}
	}
}

func exitError(status unix.WaitStatus) error {
	switch {
	case status.Signaled():
		return fmt.Errorf("signal: %v", status.Signal())
	case status.ExitStatus() != 0:
		return fmt.Errorf("exit status %d", status.ExitStatus())
	}
	return nil
}

// killChildren cannot hit another process, because a child keeps its ID until the caller reaps it.
func killChildren() error {
	all, err := procfs.AllProcs()
	if err != nil {
		return fmt.Errorf("list the processes: %w", err)
	}
	for _, p := range all {
		stat, err := p.Stat()
		if err != nil || stat.PPID != os.Getpid() {
			continue
		}
		if err := unix.Kill(p.PID, unix.SIGKILL); err != nil {
			return fmt.Errorf("kill process %d (%s): %w", p.PID, stat.Comm, err)
		}
	}
	return nil
}
