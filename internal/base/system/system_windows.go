package system

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// Package syscall has the Unix names of these errors too, but no call returns those values.
const (
	ErrConnectionReset   = windows.WSAECONNRESET
	ErrConnectionRefused = windows.WSAECONNREFUSED
	ErrBrokenPipe        = windows.ERROR_NO_DATA
)

// TerminalPath names the console's input.
const TerminalPath = "CONIN$"

var errNoNode = fmt.Errorf("%w: klamm cannot run a node on Windows, or change its files; use WSL or a Linux container", errors.ErrUnsupported)

// The functions are described in system_unix.go.

func CheckNode() error                                 { return errNoNode }
func MapMemory(size int) ([]byte, error)               { return make([]byte, size), nil }
func UnmapMemory([]byte)                               {}
func CPUTime() time.Duration                           { return 0 }
func DataLimit() int64                                 { return math.MaxInt64 }
func DescriptorLimit() int64                           { return math.MaxInt64 }
func OwnerUnderRoot(fs.FileInfo) (uid uint32, ok bool) { return 0, false }
func FileID(string) (id string, ok bool)               { return "", false }
func Inodes(string) (total, free uint64, err error)    { return 0, 0, errors.ErrUnsupported }
func Bind(uintptr, syscall.Sockaddr) error             { return errNoNode }
func SocketPair() (near, far net.Conn, err error)      { return nil, nil, errNoNode }
