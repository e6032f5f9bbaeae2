package fsck

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/internal/damage"
	"github.com/klamm/klamm/storage/vfs"
)

// gap is a range of offsets without batches, in or after the segment at base.
type gap struct{ base, from, to int64 }

// checkGaps reports the records that are missing between segments and at the end of the log.
func (c *checker) checkGaps(between []gap) {
	for _, g := range between {
		if c.wasIndexed(g) || (!c.Compacted && !c.showsCompaction(g.base)) {
			c.addGap(g, "before the next segment")
		}
	}
	switch end, last := max(c.next, c.LogStartOffset), c.lastGap; {
	case c.damaged:
	case end < c.RecoveryPoint:
		c.addGap(gap{last.base, end, c.RecoveryPoint}, "before the recovery point")
	case c.Clean && last.to > last.from && c.next-c.RecoveryPoint == last.to-last.from:
		c.addGap(last, "before the last batch, whose base offset must be corrupt")
	}
}

func (c *checker) showsCompaction(base int64) bool {
	file, err := c.view.Open(c.path(base, segment.LogSuffix))
	if err != nil {
		return false
	}
	defer file.Close()
	size, err := file.Size()
	return err == nil && damage.ShowsCompaction(file, base, size)
}

// wasIndexed reports whether an index shows batches in a gap, which rules out compaction.
func (c *checker) wasIndexed(g gap) bool {
	if _, err := c.view.Stat(c.path(g.from, segment.IndexSuffix)); err == nil && c.Clean && g.from > g.base {
		return true
	}
	index, _ := vfs.ReadFile(c.view, c.path(g.base, segment.IndexSuffix)) // without one there is no evidence
	if len(index) == 0 || len(index)%segment.OffsetEntrySize != 0 {
		return false
	}
	last := segment.DecodeEntry(index[len(index)-segment.OffsetEntrySize:])
	return last.Value > 0 && g.from <= g.base+last.Key && g.base+last.Key < g.to
}

// addGap reports a gap instead of its segment's derived files, which are evidence of the loss
// and must not be rebuilt.
func (c *checker) addGap(g gap, where string) {
	c.findings = slices.DeleteFunc(c.findings, func(f Finding) bool {
		return f.rebuild != nil && f.Path >= c.path(g.base, "") && f.Path < c.path(g.to, "")
	})
	c.damaged = true
	c.add(Finding{
		Severity: Damaged, Path: c.path(g.base, segment.LogSuffix), Offset: &g.from,
		Problem: fmt.Sprintf("offsets %d to %d are missing %s", g.from, g.to-1, where),
	})
}
