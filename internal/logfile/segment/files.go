package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/storage/vfs"
)

// Suffixes of the files in a replica's directory. N is a base offset.
const (
	LogSuffix       = ".log"
	IndexSuffix     = ".index"
	TimeIndexSuffix = ".timeindex"
	TxnIndexSuffix  = ".txnindex"
	SnapshotSuffix  = ".snapshot"
	DeletedSuffix   = ".deleted"
	CleanedSuffix   = ".cleaned"
	SwapSuffix      = ".swap"
	CorruptSuffix   = ".corrupt"
	offsetDigits    = 20
)

// FileName returns the name of a segment's file.
func FileName(base int64, suffix string) string {
	return fmt.Sprintf("%0*d%s", offsetDigits, base, suffix)
}

// ParseFileName returns the base offset of a file name with that suffix.
func ParseFileName(name, suffix string) (int64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != offsetDigits {
		return 0, false
	}
	base, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || base < 0 {
		return 0, false
	}
	return base, true
}

// RemoveIndexFiles removes a segment's index files, N.index first.
func RemoveIndexFiles(fsys vfs.FS, dir string, base int64) error {
	for _, suffix := range slices.Backward(IndexSuffixes[:]) {
		path := filepath.Join(dir, FileName(base, suffix))
		if err := removeIfPresent(fsys, path); err != nil {
			return err
		}
		if err := removeIfPresent(fsys, path+OpenSuffix); err != nil {
			return err
		}
	}
	return nil
}

// removeIfPresent looks for the file first, because durable.Staged postpones a removal, and then
// fails if the file is missing.
func removeIfPresent(fsys vfs.FS, path string) error {
	if _, err := fsys.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return durable.Remove(fsys, path)
}

// RemoveFiles removes a segment's files. N.log comes last, so a crash leaves no orphans.
func RemoveFiles(fsys vfs.FS, dir string, base int64) error {
	if err := RemoveIndexFiles(fsys, dir, base); err != nil {
		return err
	}
	return durable.Remove(fsys, filepath.Join(dir, FileName(base, LogSuffix)))
}
