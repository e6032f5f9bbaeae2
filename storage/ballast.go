package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/vfs"
)

// A node has to write metadata to start and to delete a topic, even on a volume that another
// process has filled to the last byte. So it keeps a file without content in the directory of its
// metadata log. A start on a full volume gives up half of it, and a metadata write that finds no
// space gives up what it needs (sidefile.WithBallast).

// ballastBytes is the size of the file, less on a small volume. Elections and
// registrations are a few KiB a start.
func ballastBytes(total int64) int64 { return min(total/16, 4<<20) }

// tooFull tells whether a start may want more than is free. What clients fill
// leaves more than that (reserve).
func tooFull(total, free int64) bool { return free < ballastBytes(total)/4 }

const ballastInterval = 5 * time.Second

// Ballast is the file of one directory, which is locked by this process.
type Ballast struct {
	fs   vfs.FS
	dir  string
	path string
	log  zerolog.Logger
	said bool // that the volume is nearly full
}

// NewBallast does nothing yet. Release is for the start, Run for the time after it.
func NewBallast(fsys vfs.FS, dir string, log zerolog.Logger) *Ballast {
	return &Ballast{fs: fsys, dir: dir, path: sidefile.Ballast.Path(dir), log: log}
}

// Release gives up half of the file if the volume is full.
func (b *Ballast) Release() error {
	total, free, err := vfs.Space(b.fs, b.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("get free space of %s: %w", b.dir, err)
	}
	if total <= 0 || !tooFull(total, free) {
		return nil
	}
	switch err := b.halve(); {
	case err == nil:
		b.log.Warn().Str("path", b.dir).Int64("free", free).Msg("metadata log volume is full, shrank the ballast file to start")
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return nil
	default:
		return fmt.Errorf("shrink %s: %w", b.path, err)
	}
}

func (b *Ballast) halve() error {
	f, err := b.fs.OpenWrite(b.path)
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err == nil {
		err = f.Truncate(size / 2)
	}
	return errors.Join(err, f.Close())
}

// Run makes the file as soon as there is space for it, and says when the volume
// fills up: a metadata log that cannot be written to ends the node.
func (b *Ballast) Run(ctx context.Context) error {
	for {
		if err := b.keep(); err != nil {
			b.log.Warn().Err(err).Msg("cannot create the ballast file; the node may not start on a full volume")
		}
		if !wait.Tick(ctx, ballastInterval) {
			return nil
		}
	}
}

func (b *Ballast) keep() error {
	total, free, err := vfs.Space(b.fs, b.dir)
	if err != nil {
		return fmt.Errorf("get free space of %s: %w", b.dir, err)
	}
	if total <= 0 {
		return nil
	}
	if full := tooFull(total, free); full != b.said {
		b.said = full
		if full {
			b.log.Error().Str("path", b.dir).Int64("free", free).Msg("metadata log volume is nearly full; free space now, or the node will stop when its ballast file is used up")
		} else {
			b.log.Info().Str("path", b.dir).Int64("free", free).Msg("metadata log volume has space again")
		}
	}
	// It is made of what nobody will miss at once.
	size := ballastBytes(total)
	if free < 4*size {
		return nil
	}
	if info, err := b.fs.Stat(b.path); err == nil && info.Size >= size {
		return nil
	}
	if err := b.write(size); err != nil {
		return fmt.Errorf("write %s: %w", b.path, err)
	}
	return nil
}

func (b *Ballast) write(size int64) error {
	f, err := b.fs.Create(b.path)
	if err != nil {
		return err
	}
	if err = hold(f, size); err == nil {
		err = f.Sync()
	}
	closeErr := f.Close()
	if err == nil {
		err = closeErr
	}
	if err != nil {
		_ = b.fs.Remove(b.path)
	}
	return err
}

// hold makes a new file take up size bytes of the volume.
func hold(f vfs.File, size int64) error {
	if file := f.OS(); file != nil {
		if err := allocate(file, size); !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	_, err := f.WriteAt(make([]byte, size), 0)
	return err
}
