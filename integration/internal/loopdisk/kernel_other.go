//go:build !linux

package loopdisk

import (
	"errors"
	"os"
)

var errNotLinux = errors.New("loop devices need Linux")

func (*Disk) mount() error { return errNotLinux }

func (*Disk) unmount() error { return nil }

func syncFileSystem(*os.File) error { return errNotLinux }

func writePages(*os.File) error { return errNotLinux }
