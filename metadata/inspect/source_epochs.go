package inspect

import (
	"fmt"
	"path/filepath"

	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// This file detects a FileSet that mixes several logs. Segments and checkpoints have no cluster ID, so
// the check relies on epochs. A node's directory is not checked, because a recovery must be able to read it.

func fallingEpochError(from, to protocol.ControllerEpoch, where string) error {
	return fmt.Errorf("the epoch falls from %d to %d %s, so the files are not of one log; give the files of one node",
		from, to, where)
}

func (f *files) checkpointPath(id snapshot.ID) string {
	return filepath.Join(f.checkpointDirs[id], id.FileName())
}

// checkCheckpointEpochs fails if a checkpoint has a lower epoch than the one before it.
func (f *files) checkCheckpointEpochs() error {
	var previous snapshot.ID
	for _, id := range f.checkpoints {
		if id.Epoch < previous.Epoch {
			where := fmt.Sprintf("between %s and %s", f.checkpointPath(previous), f.checkpointPath(id))
			return fallingEpochError(previous.Epoch, id.Epoch, where)
		}
		previous = id
	}
	return nil
}

// withEpochCheck wraps a callback of ReadLog. The wrapper fails if a batch's epoch contradicts the
// previous batch or a checkpoint.
func (f *files) withEpochCheck(each func(batch.Batch) error) func(batch.Batch) error {
	var previous protocol.ControllerEpoch
	return func(b batch.Batch) error {
		epoch := protocol.ControllerEpoch(b.LeaderEpoch())
		if epoch < previous {
			return fallingEpochError(previous, epoch, fmt.Sprintf("at offset %d", b.BaseOffset()))
		}
		previous = epoch
		for _, id := range f.checkpoints {
			switch {
			case b.NextOffset() > id.Offset && epoch < id.Epoch:
				return fallingEpochError(id.Epoch, epoch, "after "+f.checkpointPath(id))
			case b.BaseOffset() < id.Offset && epoch > id.Epoch:
				return fallingEpochError(epoch, id.Epoch, "in "+f.checkpointPath(id))
			}
		}
		return each(b)
	}
}
