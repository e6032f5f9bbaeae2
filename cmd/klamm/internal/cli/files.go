package cli

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/storage/vfs"
)

// This file reads and writes the files of offsets and reassignments.

// ReadInput parses a file, or standard input for -. A file that cannot be used is a mistake of the caller.
func ReadInput[T any](cmd *cobra.Command, path string, parse func(io.Reader) (T, error)) (value T, err error) {
	in, name := cmd.InOrStdin(), "standard input"
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return value, Usage(err)
		}
		defer file.Close()
		in, name = file, path
	}
	if value, err = parse(in); err != nil {
		return value, Usagef("%s: %w", name, err)
	}
	return value, nil
}

// CheckNewFiles refuses the flags that name an existing file, before the command does anything. A
// second run must not replace the only record of the state before the first.
func CheckNewFiles(cmd *cobra.Command, flags ...string) error {
	for _, name := range flags {
		switch path := cmd.Flags().Lookup(name).Value.String(); {
		case !cmd.Flags().Changed(name):
		case path == "" || path == "-":
			return Usagef("--%s needs the name of a file", name)
		case name == "save-undo" && PathExists(path):
			return Usagef("--save-undo: %s exists already, and is never replaced. To complete an earlier run, %s. For another change, choose another name", path, keepUndoFile(path))
		case PathExists(path):
			return Usagef("--%s: %s exists already, and is never replaced; remove it, or choose another name", name, path)
		}
	}
	return nil
}

// keepUndoFile is the advice for a second run, whose own file would lack what the first has changed.
func keepUndoFile(path string) string {
	return fmt.Sprintf("keep %s, which has the whole way back, and run the command without --save-undo", path)
}

// WithUndoAdvice tells how to repeat a failed change that has written an undo file. It returns the error unchanged
// if the path is empty.
func WithUndoAdvice(err error, path string) error {
	if err == nil || path == "" {
		return err
	}
	return fmt.Errorf("%w\nTo try again, %s", err, keepUndoFile(path))
}

// WriteNewFile creates a file and syncs it. It never replaces a file, and after an error it leaves none.
// The file gets its name only when it is complete. A killed process may leave klamm-*.partial beside it.
func WriteNewFile(path string, write func(io.Writer) error) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, fmt.Errorf("create %s: %w", path, fs.ErrExist))
	}
	dir, _ := filepath.Split(path) // filepath.Dir would resolve .. without regard to symbolic links
	partial := dir + "klamm-" + rand.Text() + ".partial"
	file, err := createNew(partial)
	if err != nil {
		return fmt.Errorf("create %s: %w", path, errors.Unwrap(err)) // without the temporary name
	}
	buffered := bufio.NewWriter(file)
	if err := write(buffered); err != nil {
		return errors.Join(err, file.Close(), os.Remove(partial))
	}
	err = errors.Join(buffered.Flush(), file.Sync(), file.Close())
	if err == nil {
		err = renameToNew(partial, path, os.Link)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(partial))
	}
	if err := syncDirIfPossible(cmp.Or(dir, ".")); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(path))
	}
	return nil
}

// createNew leaves the permissions to the umask, unlike os.CreateTemp.
func createNew(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
}

// renameToNew renames a file, and fails if the new name exists. On a file system without hard links, it
// reserves the name with an empty file, and then replaces that.
func renameToNew(from, to string, link func(from, to string) error) error {
	if link(from, to) == nil {
		_ = os.Remove(from) // a second name does no harm
		return nil
	}
	reserved, err := createNew(to)
	if err != nil {
		return err
	}
	_ = reserved.Close() // nothing was written
	if err := os.Rename(from, to); err != nil {
		return errors.Join(err, os.Remove(to))
	}
	return nil
}

// syncDirIfPossible accepts a directory that may not be read, and a file system that cannot sync one.
func syncDirIfPossible(dir string) error {
	err := vfs.OS().SyncDir(dir)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}

// PathExists reports whether a path may exist. It is true if that cannot be checked.
func PathExists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
