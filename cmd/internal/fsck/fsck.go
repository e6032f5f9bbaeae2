// Package fsck checks the directory of a stopped node. storage.Check does the work on the
// logs; this package adds what needs the metadata: topic IDs and settings, the metadata
// snapshots and Raft's store.
package fsck

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// ErrNoLogs is returned for a path that is not a directory with logs.
var ErrNoLogs = errors.New("not a log directory or a replica's directory")

// Options configure Run.
type Options struct {
	Repair bool
	// MetadataDir is the log directory that holds the metadata log, if that is another one.
	MetadataDir string
	Progress    func(done, total int64)
}

// Run checks a log directory, or one replica's directory in it.
func Run(ctx context.Context, path string, opts Options) (storage.CheckReport, error) {
	dir, replica, err := locate(path)
	if err == nil {
		err = checkAccess(dir, replica, opts.Repair)
	}
	if err != nil {
		return storage.CheckReport{}, err
	}
	topics, err := loadTopics(dir, opts.MetadataDir)
	if err != nil {
		return storage.CheckReport{}, err
	}
	meta := metadataLog{dir: filepath.Join(dir, metadataDir)}
	if replica == "" || replica == metadataDir {
		meta.check()
	}
	report, err := storage.Check(ctx, vfs.OS(), dir, storage.CheckOptions{
		Replica: replica, Repair: opts.Repair, Progress: opts.Progress,
		Topic: topics.describe, MetadataSnapshot: meta.snapshotEnd, LoadMetadata: meta.load,
	})
	report.Findings = append(report.Findings, meta.findings...)
	return report, err
}

// locate returns the log directory, and the name of the replica if path is one.
func locate(path string) (dir, replica string, err error) {
	if path, err = filepath.Abs(path); err != nil {
		return "", "", err
	}
	entries, err := os.ReadDir(path)
	has := func(patterns ...string) bool {
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
			return slices.ContainsFunc(patterns, func(pattern string) bool {
				ok, _ := filepath.Match(pattern, e.Name()) // the patterns are valid
				return ok
			})
		})
	}
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR):
		return "", "", err
	case has("meta.properties", "*-offset-checkpoint", metadataDir):
		return path, "", nil
	case has("partition.metadata", strings.Repeat("[0-9]", 20)+"[.\\-]*"):
		return filepath.Dir(path), filepath.Base(path), nil
	}
	return "", "", fmt.Errorf("%s is %w", path, ErrNoLogs)
}

// checkAccess refuses a running node, whose files change during the check, and a repair that
// would leave files which the node's user cannot write.
func checkAccess(dir, replica string, repair bool) error {
	held, err := storage.Held(dir)
	if err != nil {
		return err
	}
	if held {
		return fmt.Errorf("%s is in use; stop the node first", dir)
	}
	info, err := os.Stat(filepath.Join(dir, replica))
	if err != nil {
		return err
	}
	if owner, ok := system.OwnerUnderRoot(info); ok && repair {
		return fmt.Errorf("%s belongs to user %d; run the repair as that user, not as root", dir, owner)
	}
	return nil
}
