package vfs

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

const (
	directAlignment = 4096
	directBytes     = 256 << 10
)

// ReadDirect returns a reader that bypasses the page cache if the file system allows it. The reader
// sees what the disk holds, and displaces nothing. Until release, only one goroutine may use the
// file. That goroutine may also read the file itself, through the page cache.
func ReadDirect(file *os.File) (_ io.ReaderAt, release func()) {
	flags, err := unix.FcntlInt(file.Fd(), unix.F_GETFL, 0)
	if err != nil {
		return file, func() {}
	}
	buf, err := unix.Mmap(-1, 0, directBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return file, func() {}
	}
	return directReader{file: file, flags: flags, buf: buf}, func() {
		_ = unix.Munmap(buf) // it fails only for a wrong address
	}
}

type directReader struct {
	file  *os.File
	flags int    // with which the file was opened
	buf   []byte // aligned
}

// setFlags ignores errors: without O_DIRECT, reads go through the page cache.
func (r directReader) setFlags(flags int) { _, _ = unix.FcntlInt(r.file.Fd(), unix.F_SETFL, flags) }

// ReadAt sets O_DIRECT only while it reads. The flag belongs to the descriptor, and would make every
// unaligned read of the file itself fail with EINVAL.
func (r directReader) ReadAt(p []byte, off int64) (n int, _ error) {
	r.setFlags(r.flags | unix.O_DIRECT)
	defer r.setFlags(r.flags)
	for n < len(p) {
		skip := int((off + int64(n)) % directAlignment)
		size := min((skip+len(p)-n+directAlignment-1)&^(directAlignment-1), len(r.buf))
		switch got, err := unix.Pread(int(r.file.Fd()), r.buf[:size], off+int64(n-skip)); {
		case err == unix.EINTR:
		case err == unix.EINVAL: // the device needs another alignment
			r.setFlags(r.flags)
			return r.file.ReadAt(p, off)
		case err != nil:
			return n, &os.PathError{Op: "read", Path: r.file.Name(), Err: err}
		case got <= skip:
			return n, io.EOF
		default:
			n += copy(p[n:], r.buf[skip:got])
		}
	}
	return n, nil
}
