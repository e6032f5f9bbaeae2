// Package ballast lets the writers of the metadata directory go on when its volume is full. They
// take the space from a file that the node keeps there for that purpose (storage.Ballast).
package ballast

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// FileName is the name of the file in the metadata log's directory.
const FileName = "klamm.ballast"

// step is how much of the file is given up at a time. Another process may take what is left over.
const step = 128 << 10

// Retry calls write, and repeats it with more space for as long as it finds the volume full and
// dir has ballast left. A failed sync is never repeated, because the kernel may have dropped the data.
func Retry(dir string, write func() error) error {
	for {
		err := write()
		failed, ok := errors.AsType[*fs.PathError](err)
		if !ok || failed.Op == "sync" || failed.Err != syscall.ENOSPC && failed.Err != syscall.EDQUOT {
			return err
		}
		path := filepath.Join(dir, FileName)
		if info, missing := os.Stat(path); missing != nil || info.Size() == 0 || os.Truncate(path, max(info.Size()-step, 0)) != nil {
			return err
		}
	}
}
