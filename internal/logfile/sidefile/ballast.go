package sidefile

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// ballastStep is how much of the ballast is given up at a time. Another process may take what is left over.
const ballastStep = 128 << 10

// WithBallast lets a writer of the metadata log's directory go on when its volume is full. It repeats
// write with more space for as long as that finds the volume full and dir has ballast left. A failed
// sync is never repeated, because the kernel may have dropped the data.
//
// It truncates the real file by its path, which needs no file descriptor.
func WithBallast(dir string, write func() error) error {
	for {
		err := write()
		failed, ok := errors.AsType[*fs.PathError](err)
		if !ok || failed.Op == "sync" || (failed.Err != syscall.ENOSPC && failed.Err != syscall.EDQUOT) {
			return err
		}
		path := Ballast.Path(dir)
		info, statErr := os.Stat(path)
		if statErr != nil || info.Size() == 0 {
			return err
		}
		left := max(info.Size()-ballastStep, 0)
		if truncateErr := os.Truncate(path, left); truncateErr != nil {
			return err
		}
	}
}
