//go:build !linux

package linux

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// The functions are described in calls_linux.go.

const SendMore = 0

func Child() *syscall.SysProcAttr { return new(syscall.SysProcAttr) }

// ChildInNewNetwork makes the start of the child fail, because it must not run in the machine's own network.
func ChildInNewNetwork() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Chroot: "/network namespaces need Linux"}
}

func EnterNetwork(*os.File) error                                { return errors.ErrUnsupported }
func AwaitStop(int) error                                        { return errors.ErrUnsupported }
func MountTmpfs(_, _ string) error                               { return errors.ErrUnsupported }
func Detach(string) error                                        { return errors.ErrUnsupported }
func Evict(*os.File) error                                       { return errors.ErrUnsupported }
func UnwrittenPages(*os.File) (dirty, writing uint64, err error) { return 0, 0, errors.ErrUnsupported }

func NewTicker(_, _ time.Duration) (*os.File, error) { return nil, errors.ErrUnsupported }
