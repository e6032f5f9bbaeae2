package fsck

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// epochCheck compares leader-epoch-checkpoint with the batches.
type epochCheck struct {
	saved, seen checkpoint.Epochs
	absent      error // why there is no file, which matters only if a batch needs it
	problem     error
	// startsLate is set if readable batches precede the first entry.
	startsLate bool
}

func (c *checker) readEpochs() error {
	data, err := vfs.ReadFile(c.view, filepath.Join(c.Dir, checkpoint.EpochsFile))
	if errors.Is(err, fs.ErrNotExist) {
		c.epochs.absent, err = err, nil
	}
	c.epochs.saved.Entries, c.epochs.problem = checkpoint.ParseEpochs(data)
	return err
}

func (c *checker) checkEpoch(b batch.Batch, path string, position int64) {
	e, epoch := &c.epochs, protocol.LeaderEpoch(b.LeaderEpoch())
	if epoch < 0 || b.LastOffset() < c.LogStartOffset {
		return
	}
	if previous, _ := e.seen.Latest(); epoch < previous {
		c.damaged = true
		c.add(Finding{
			Severity: Damaged, Path: path, Position: new(position), Offset: new(b.BaseOffset()),
			Problem: fmt.Sprintf("leader epoch %d follows %d; one of them is corrupt", epoch, previous),
		})
	}
	e.seen.Assign(epoch, max(b.BaseOffset(), c.LogStartOffset))
	switch saved := e.saved.EpochFor(b.LastOffset()); {
	case saved == epoch || e.problem != nil || b.BaseOffset() >= c.recoverFrom:
	case saved < 0 && len(e.saved.Entries) > 0:
		e.startsLate = true
	default:
		e.problem = cmp.Or(e.absent, fmt.Errorf("it has leader epoch %d for offset %d, but the batch has %d", saved, b.LastOffset(), epoch))
	}
}

func (c *checker) finishEpochs() {
	e, path := &c.epochs, filepath.Join(c.Dir, checkpoint.EpochsFile)
	switch {
	case e.problem != nil:
		f := Replaceable(path, describe(e.problem), "rebuilds it if it is unreadable or lacks the last batch's epoch", checkpoint.FormatEpochs(e.seen.Entries))
		if c.damaged {
			f.rebuild, f.Problem = nil, f.Problem+"; damaged records prevent a rebuild"
		}
		c.add(f)
	case e.startsLate:
		c.add(Finding{
			Severity: Note, Path: path, AtStart: "serves the records in between; repeat DeleteRecords if they were deleted",
			Problem: fmt.Sprintf("it begins at offset %d, but %s lets the log start at %d", e.saved.Entries[0].Start, checkpoint.LogStartOffsetFile, c.LogStartOffset),
		})
	}
}
