//go:build unix

package vfs

import (
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// onlyDirectory is the open flag that refuses other files.
const onlyDirectory = unix.O_DIRECTORY

// openDescriptor opens a file without updates of its access time, if that is permitted. They
// would make a start write the inode of every file that it reads.
func openDescriptor(path string, flags int, mode fs.FileMode) (int, error) {
	for optional := noAccessTime; ; {
		switch fd, err := unix.Open(path, flags|optional|unix.O_CLOEXEC, uint32(mode)); {
		case err == nil:
			return fd, nil
		case err == unix.EPERM && optional != 0: // another user owns the file
			optional = 0
		case err != unix.EINTR:
			return -1, &fs.PathError{Op: "open", Path: path, Err: err}
		}
	}
}

// openFile is like os.OpenFile, which spends five system calls on finding out that a regular
// file cannot be polled.
func openFile(path string, flags int, mode fs.FileMode) (*os.File, error) {
	fd, err := openDescriptor(path, flags, mode)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil
}

var _ WholeReader = osFS{}

// ReadWhole implements ReadFile without the cost of an os.File.
func (osFS) ReadWhole(path string) ([]byte, error) {
	fd, err := openDescriptor(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	var stat unix.Stat_t
	for err = unix.EINTR; err == unix.EINTR; {
		err = unix.Fstat(fd, &stat)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	data := make([]byte, stat.Size)
	for done := 0; done < len(data); {
		switch n, err := unix.Pread(fd, data[done:], int64(done)); {
		case err == unix.EINTR:
		case err != nil:
			return nil, &fs.PathError{Op: "read", Path: path, Err: err}
		case n == 0:
			return data[:done], nil
		default:
			done += n
		}
	}
	return data, nil
}
