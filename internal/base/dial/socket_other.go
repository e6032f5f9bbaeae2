//go:build !linux

package dial

import "syscall"

// control leaves the system's defaults in place: the options are set on Linux only.
func (Options) control(_, _ string, _ syscall.RawConn) error { return nil }
