//go:build unix

package system

import (
	"fmt"
	"io/fs"
	"math"
	"net"
	"os"
	"syscall"
	"time"
)

// The errors of sockets and pipes.
const (
	ErrConnectionReset   = syscall.ECONNRESET
	ErrConnectionRefused = syscall.ECONNREFUSED
	ErrBrokenPipe        = syscall.EPIPE
)

// TerminalPath names the terminal's input, even if standard input is redirected.
const TerminalPath = "/dev/tty"

// CheckNode returns an error if this system can neither run a node nor change its files.
func CheckNode() error { return nil }

// MapMemory returns zeroed memory outside the heap. The kernel provides its pages when they are first used.
func MapMemory(size int) ([]byte, error) {
	return syscall.Mmap(-1, 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
}

// UnmapMemory frees a result of MapMemory.
func UnmapMemory(memory []byte) {
	_ = syscall.Munmap(memory) // It fails only for what is not a mapping.
}

// CPUTime returns how much the process has used.
func CPUTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // It fails only for invalid arguments.
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// DataLimit returns RLIMIT_DATA, or math.MaxInt64 if there is none.
func DataLimit() int64 { return rlimit(syscall.RLIMIT_DATA) }

// DescriptorLimit returns RLIMIT_NOFILE, or math.MaxInt64 if there is none.
func DescriptorLimit() int64 { return rlimit(syscall.RLIMIT_NOFILE) }

func rlimit(resource int) int64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(resource, &limit); err != nil {
		return math.MaxInt64
	}
	return int64(min(limit.Cur, math.MaxInt64))
}

// OwnerUnderRoot returns the owner of a file if that is another user and the process runs as root. That user could
// not write the files that the process would create.
func OwnerUnderRoot(info fs.FileInfo) (uid uint32, ok bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || os.Geteuid() != 0 || stat.Uid == 0 {
		return 0, false
	}
	return stat.Uid, true
}

// FileID returns a text that no other file of the machine has while this file exists.
func FileID(path string) (id string, ok bool) {
	var stat syscall.Stat_t
	if err := syscall.Stat(path, &stat); err != nil {
		return "", false
	}
	return fmt.Sprint(stat.Dev, ":", stat.Ino), true
}

// Inodes returns how many files the volume of a path can have, and how many more it has room for.
func Inodes(path string) (total, free uint64, err error) {
	var volume syscall.Statfs_t
	err = syscall.Statfs(path, &volume)
	return volume.Files, volume.Ffree, err
}

// Bind binds a socket to an address.
func Bind(socket uintptr, address syscall.Sockaddr) error { return syscall.Bind(int(socket), address) }

// SocketPair returns the ends of a buffered connection.
func SocketPair() (near, far net.Conn, err error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	a, b := os.NewFile(uintptr(fds[0]), "near"), os.NewFile(uintptr(fds[1]), "far")
	defer a.Close()
	defer b.Close()
	if near, err = net.FileConn(a); err != nil {
		return nil, nil, err
	}
	if far, err = net.FileConn(b); err != nil {
		near.Close()
		return nil, nil, err
	}
	return near, far, nil
}
