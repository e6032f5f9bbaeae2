package storage

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestCleanerReportsItsBacklogAndItsLastPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCompactedLog(t)
		c.clock = time.Now().Add(-time.Hour)
		c.configure(func(cfg *LogConfig) { cfg.Compaction.MaxLagMs = (45 * time.Minute).Milliseconds() })
		for i := range 4 {
			c.put(fmt.Sprint("k=", i))
		}
		check(t, c.Roll())
		before := c.Size()

		d, err := c.dirtySectionLocked(c.LEO(), time.Now())
		check(t, err)
		expectEqual(t, "overdue", d.overdue, 15*time.Minute)

		cleaner := c.runCleaner(1e9)
		stats := cleaner.Stats()
		if stats.Passes != 1 || stats.WrittenBytes != c.Size() || stats.RetainedRatio != float64(c.Size())/float64(before) {
			t.Errorf("after a pass from %d to %d bytes, the statistics are %+v", before, c.Size(), stats)
		}
		if stats.MapUtilization <= 0 || stats.MapUtilization > 0.001 || !stats.LastCheck.Equal(time.Now()) {
			t.Errorf("after a pass with one key, the statistics are %+v", stats)
		}
		expectEqual(t, "the first dirty offset after a kill", c.restartedOn(c.mem.Kill()).CompactionState().FirstDirtyOffset, 4)

		// Less than half of the log is dirty, which is not enough for a pass.
		c.clock = time.Now()
		c.configure(func(cfg *LogConfig) { cfg.Compaction.MinDirtyRatio = 0.5 })
		clean := c.Size()
		c.put("k=4")
		check(t, c.Roll())
		time.Sleep(time.Minute)
		if stats := cleaner.Stats(); stats.Passes != 1 || stats.MaxDirtyRatio != float64(c.Size()-clean)/float64(c.Size()) || stats.MaxOverdue != 0 {
			t.Errorf("with one dirty record, the statistics are %+v", stats)
		}
	})
}

func TestPassThatFillsItsMapIsContinuedWhateverTheDirtyRatio(t *testing.T) {
	c := newCompactedLog(t)
	c.mapKeys = 100
	c.configure(func(cfg *LogConfig) { cfg.Compaction.MinDirtyRatio = 0.9 })
	var pairs []string
	for i := range 70 { // more than the offset map looks ahead
		pairs = append(pairs, fmt.Sprintf("%d=v", i))
	}
	c.put(pairs...)
	c.put("x=1")
	c.mapKeys = 60
	check(t, c.Roll())
	if passes := c.cleanDue(); passes < 2 || c.CompactionState().FirstDirtyOffset != 71 {
		t.Errorf("%d passes have cleaned up to offset %d", passes, c.CompactionState().FirstDirtyOffset)
	}
	c.verify("after the passes")
}
