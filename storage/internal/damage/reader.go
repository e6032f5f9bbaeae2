package damage

import (
	"errors"
	"io"
	"syscall"
)

// sectorBytes is the unit in which a disk loses data.
const sectorBytes = 4096

// SkipBadSectors reads zeros where the disk returns EIO, so that a Scan reports those bytes
// as damaged instead of failing.
type SkipBadSectors struct{ File io.ReaderAt }

// ReadAt implements io.ReaderAt.
func (r SkipBadSectors) ReadAt(p []byte, off int64) (int, error) {
	n, err := r.File.ReadAt(p, off)
	if !errors.Is(err, syscall.EIO) {
		return n, err
	}
	for n < len(p) {
		at := off + int64(n)
		sector := p[n:min(len(p), n+int(sectorBytes-at%sectorBytes))]
		if got, err := r.File.ReadAt(sector, at); errors.Is(err, syscall.EIO) {
			clear(sector)
		} else if err != nil {
			return n + got, err
		}
		n += len(sector)
	}
	return n, nil
}
