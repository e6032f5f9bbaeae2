package fsck

import (
	"fmt"
	"io/fs"
	"math"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// snapshotCheck compares each producer snapshot with the batches since the one before it.
type snapshotCheck struct {
	offsets []int64 // of those not yet judged; the other fields are about the first
	check   *producer.SnapshotCheck
	problem error
	// incomplete is set if some of the batches are lost.
	incomplete bool
}

func (c *checker) checkSnapshots(b batch.Batch) error {
	err := c.advanceSnapshots(b.LastOffset())
	if s := &c.snapshots; s.check != nil && s.problem == nil && b.BaseOffset() >= c.LogStartOffset {
		s.problem = s.check.Add(b)
	}
	return err
}

// advanceSnapshots judges the snapshots up to an offset, and loads the next one.
func (c *checker) advanceSnapshots(offset int64) error {
	for s := &c.snapshots; len(s.offsets) > 0; *s = (snapshotCheck{offsets: s.offsets[1:]}) {
		at := s.offsets[0]
		if s.check == nil {
			data, err := vfs.ReadFile(c.view, c.path(at, segment.SnapshotSuffix))
			if err != nil {
				return err
			}
			entries, err := producer.ParseSnapshot(data)
			// The broker's producer.id.expiration.ms is unknown, so any producer may be absent.
			s.check, s.problem = producer.NewSnapshotCheck(entries, math.MaxInt64), err
		}
		if at > offset {
			break
		}
		if s.problem == nil && !s.incomplete {
			s.problem = s.check.Finish(at)
		}
		if s.problem != nil {
			c.addSnapshot(Repairable, at, s.problem)
		}
	}
	return nil
}

func (c *checker) finishSnapshots() error {
	if err := c.advanceSnapshots(c.next); err != nil || c.damaged {
		return err
	}
	if _, err := c.view.Stat(c.path(c.next, segment.SnapshotSuffix)); err != nil && c.Clean && c.next > c.LogStartOffset {
		c.addSnapshot(Note, c.next, fs.ErrNotExist)
	}
	for _, at := range c.snapshots.offsets {
		c.add(Finding{
			Severity: Note,
			Path:     c.path(at, segment.SnapshotSuffix),
			Problem:  fmt.Sprintf("the log ends before it, at offset %d", c.next),
			AtStart:  "does not need it",
		})
	}
	return nil
}

func (c *checker) addSnapshot(severity Severity, at int64, problem error) {
	c.add(Finding{
		Severity: severity, Path: c.path(at, segment.SnapshotSuffix), Problem: describe(problem),
		AtStart: "replays the log from an older snapshot if it needs this one and finds it invalid",
		rebuild: func() ([]byte, error) { return c.rebuildSnapshot(at) },
	})
}
