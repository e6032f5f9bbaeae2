package audit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/failure"
)

// file appends whole lines to Config.Path, and rotates it to Path.1, Path.2 and so on.
type file struct {
	cfg      Config
	log      zerolog.Logger
	failures atomic.Int64

	mu sync.Mutex
	f  *os.File // nil after a failure to reopen it
}

func (w *file) open() (err error) {
	if w.f, err = os.OpenFile(w.cfg.Path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600); err != nil {
		return fmt.Errorf("open the audit log (klamm.audit.log): %w", err)
	}
	return nil
}

var writeTask = failure.Task{
	Work: "write its audit log, so events are lost",
	Step: "check the space and the permissions of the directory of klamm.audit.log, and the next event ends this warning",
}

// Write never fails: a full disk must not stop the node, so it is logged and counted instead.
func (w *file) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.writeLocked(line)
	w.cfg.Tasks.Report(writeTask, err)
	if err != nil {
		w.failures.Add(1)
		w.log.Error().Err(err).Msg("cannot write to the audit log; the event is lost")
	}
	return len(line), nil
}

func (w *file) writeLocked(line []byte) error {
	size, err := w.prepareLocked(int64(len(line)))
	if err != nil {
		return err
	}
	if n, err := w.f.Write(line); err != nil {
		if n > 0 {
			_ = w.f.Truncate(size) // half a line would spoil the next one; a pipe cannot take it back
		}
		return err
	}
	return nil
}

// prepareLocked makes room for n bytes and returns the size of the file. It follows the path if
// another program has moved the file away.
func (w *file) prepareLocked(n int64) (size int64, err error) {
	if w.f != nil {
		current, err := w.f.Stat()
		if err != nil {
			return 0, err
		}
		named, err := os.Lstat(w.cfg.Path)
		switch {
		case err == nil && !named.Mode().IsRegular():
			return current.Size(), nil // such as /dev/stdout, which is not ours to rename
		case err != nil || !os.SameFile(named, current):
		case current.Size() == 0 || current.Size()+n <= w.cfg.MaxBytes:
			return current.Size(), nil
		default:
			if err := w.rotate(); err != nil {
				return 0, err
			}
		}
		_ = w.f.Close() // every write has reported its error
	}
	return 0, w.open()
}

func (w *file) rotate() error {
	older := func(i int) string { return w.cfg.Path + "." + strconv.Itoa(i) }
	for i := w.cfg.Files; i > 1; i-- {
		if err := os.Rename(older(i-1), older(i)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return os.Rename(w.cfg.Path, older(1))
}

func (w *file) close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.f == nil {
		return nil
	}
	return w.f.Close()
}
