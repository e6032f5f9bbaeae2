package segment

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/producer"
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

// WriteIndexFiles replaces and syncs the index files of a closed segment. N.index comes last,
// because it marks the segment as sealed. The caller syncs the directory.
func WriteIndexFiles(fsys vfs.FS, dir string, base int64, offsets, times []byte, aborted []producer.AbortedTxn) error {
	var err error
	if path := filepath.Join(dir, FileName(base, TxnIndexSuffix)); len(aborted) > 0 {
		err = durable.WriteFile(fsys, path, producer.AppendAborted(nil, aborted))
	} else if _, missing := fsys.Stat(path); missing == nil {
		err = fsys.Remove(path)
	}
	if err != nil {
		return fmt.Errorf("write transaction index of segment %d in %s: %w", base, dir, err)
	}
	if err := durable.WriteFile(fsys, filepath.Join(dir, FileName(base, TimeIndexSuffix)), times); err != nil {
		return fmt.Errorf("write time index of segment %d in %s: %w", base, dir, err)
	}
	if err := durable.WriteFile(fsys, filepath.Join(dir, FileName(base, IndexSuffix)), offsets); err != nil {
		return fmt.Errorf("write index of segment %d in %s: %w", base, dir, err)
	}
	return nil
}

// RemoveIndexFiles removes a segment's index files, N.index first.
func RemoveIndexFiles(fsys vfs.FS, dir string, base int64) error {
	for _, suffix := range []string{IndexSuffix, TimeIndexSuffix, TxnIndexSuffix} {
		if err := durable.Remove(fsys, filepath.Join(dir, FileName(base, suffix))); err != nil {
			return err
		}
	}
	return nil
}

// RemoveFiles removes a segment's files. N.log comes last, so a crash leaves no orphans.
func RemoveFiles(fsys vfs.FS, dir string, base int64) error {
	if err := RemoveIndexFiles(fsys, dir, base); err != nil {
		return err
	}
	return durable.Remove(fsys, filepath.Join(dir, FileName(base, LogSuffix)))
}
