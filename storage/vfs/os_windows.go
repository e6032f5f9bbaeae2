package vfs

import (
	"io"
	"io/fs"
	"os"

	"github.com/klamm/klamm/internal/base/system"
)

// On Windows, files can be read, so that a copy of a log can be inspected. Whatever changes a node's files first
// takes a lock or opens a file for writing, and both are refused.

const onlyDirectory = 0

func openFile(path string, flags int, mode fs.FileMode) (*os.File, error) {
	if flags != os.O_RDONLY {
		return nil, system.CheckNode()
	}
	return os.OpenFile(path, flags, mode)
}

func (osFS) Lock(string) (io.Closer, error) { return nil, system.CheckNode() }

func (f osFile) syncData() error { return f.File.Sync() }

// Locked returns false, because no node of klamm runs on Windows.
func Locked(string) (bool, error) { return false, nil }

// Device returns 0, which means that the device is unknown.
func Device(FS, string) uint64 { return 0 }

// ReadDirect returns the file itself.
func ReadDirect(file *os.File) (_ io.ReaderAt, release func()) { return file, func() {} }

func kernelBootID() string { return "" }
