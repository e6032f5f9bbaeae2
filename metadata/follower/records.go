package follower

import (
	"fmt"

	"github.com/klamm/klamm/protocol/batch"
)

// whole drops a last batch that the response cut short. It checks that the others are intact and
// continue at offset.
func whole(records []byte, offset int64) ([]byte, error) {
	return batch.Whole(records, func(b batch.Batch) error {
		if b.BaseOffset() != offset || b.NextOffset() <= offset {
			return fmt.Errorf("it has a batch of offsets %d to %d, want one at %d", b.BaseOffset(), b.LastOffset(), offset)
		}
		offset = b.NextOffset()
		return nil
	})
}
