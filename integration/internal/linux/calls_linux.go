package linux

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// SendMore holds the flags that tell sendmsg that more data follows.
const SendMore = unix.MSG_MORE | unix.MSG_NOSIGNAL

// Child returns the attributes of a process that is killed when the thread that has started it ends.
func Child() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

// ChildInNewNetwork is like Child, with a new network namespace.
func ChildInNewNetwork() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
}

// EnterNetwork moves the calling thread into a network namespace.
func EnterNetwork(namespace *os.File) error {
	return unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
}

// AwaitStop waits until a child has been stopped by a signal or has exited. It does not reap the child.
func AwaitStop(pid int) error {
	for {
		if err := unix.Waitid(unix.P_PID, pid, nil, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil); err != unix.EINTR {
			return err
		}
	}
}

// MountTmpfs mounts a file system in memory.
func MountTmpfs(dir, options string) error { return unix.Mount("tmpfs", dir, "tmpfs", 0, options) }

// Detach unmounts a file system, even if it is still in use.
func Detach(dir string) error { return unix.Unmount(dir, unix.MNT_DETACH) }

// Evict removes the clean pages of a file from the page cache.
func Evict(f *os.File) error { return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) }

// UnwrittenPages returns how many pages of a file are dirty, and how many are being written.
func UnwrittenPages(f *os.File) (dirty, writing uint64, err error) {
	var pages unix.Cachestat_t
	err = unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &pages, 0)
	return pages.Dirty, pages.Writeback, err
}

// NewTicker returns a timerfd that first expires after a delay, which must be positive.
func NewTicker(delay, interval time.Duration) (*os.File, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	times := unix.ItimerSpec{Interval: unix.NsecToTimespec(int64(interval)), Value: unix.NsecToTimespec(int64(delay))}
	if err := unix.TimerfdSettime(fd, 0, &times, nil); err != nil {
		unix.Close(fd)
		return nil, os.NewSyscallError("timerfd_settime", err)
	}
	return os.NewFile(uintptr(fd), "timerfd"), nil
}
