package storage

import (
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// newLogWithDefaultSegments returns a log in which ten keys have been overwritten with 4 MB.
func newLogWithDefaultSegments(t *testing.T, change func(*CompactionConfig)) *compactedLog {
	c := newCompactedLog(t)
	c.configure(func(cfg *LogConfig) {
		cfg.SegmentBytes, cfg.SegmentIndexBytes, cfg.Compaction.MinDirtyRatio = 1<<30, 10<<20, 1
		change(&cfg.Compaction)
	})
	for i := range 80 {
		c.put(string(rune('a'+i%10)) + "=" + strings.Repeat("v", 50_000))
	}
	return c
}

func (c *compactedLog) setVolume(bytes int64) {
	c.mem.SetVolume(bytes)
	check(c.t, c.owner.look())
}

func TestLogIsRolledAndCleanedEarlyOnlyWhileSpaceIsShort(t *testing.T) {
	c := newLogWithDefaultSegments(t, func(*CompactionConfig) {})
	c.setVolume(20 << 20)
	if passes := c.cleanDue(); passes != 0 {
		t.Errorf("with enough space, there were %d passes", passes)
	}
	c.setVolume(7 << 20)
	if passes := c.cleanDue(); passes != 1 || c.Size() > 600_000 {
		t.Errorf("after %d passes, the log has %d bytes", passes, c.Size())
	}
	c.verify("after the early pass")
}

func TestEarlyCleaningKeepsTheMinimumLagAndTheBound(t *testing.T) {
	c := newLogWithDefaultSegments(t, func(cfg *CompactionConfig) { cfg.MinLagMs = time.Hour.Milliseconds() })
	c.setVolume(7 << 20)
	if passes := c.cleanDue(); passes != 0 {
		t.Errorf("within min.compaction.lag.ms, there were %d passes", passes)
	}
	c.wait(2 * time.Hour)
	if _, ran, err := c.pass(0); ran || err != nil {
		t.Errorf("above its bound, the cleaner has run: %v, %v", ran, err)
	}
	if passes := c.cleanDue(); passes != 1 {
		t.Errorf("after min.compaction.lag.ms, there were %d passes", passes)
	}
}

func TestLogOfUniqueKeysIsNotCleanedAgainAndAgainOnATightVolume(t *testing.T) {
	c := newLogWithDefaultSegments(t, func(*CompactionConfig) {})
	for i := range 100 {
		c.put(strings.Repeat("k", i+2) + "=" + strings.Repeat("v", 100_000))
	}
	c.setVolume(26 << 20)
	c.cleanDue()
	c.put("new=" + strings.Repeat("v", 2<<20))
	c.setVolume(24 << 20)
	if passes := c.cleanDue(); passes != 0 || !c.owner.tight() {
		t.Errorf("a fifth of new data has caused %d passes; the volume is tight: %v", passes, c.owner.tight())
	}
}

func TestCleanerGetsPastAHugeCompressedKey(t *testing.T) {
	c, key := newCompactedLog(t), strings.Repeat("k", 9<<20)
	c.configure(func(cfg *LogConfig) { cfg.SegmentBytes = 16 << 20 })
	c.put(key + "=uncompressed")
	c.putAs(batch.Options{Codec: batch.CodecLZ4}, key+"=old", "a=1")
	c.putAs(batch.Options{Codec: batch.CodecLZ4}, key+"=")
	c.put("a=2")
	c.cleanAll()
	c.wait(2 * deleteRetention)
	c.cleanDue()
	c.expect("- a=2")
}

func TestEarlyPassWhoseCopyDoesNotFitRefusesNoProducer(t *testing.T) {
	c := newLogWithDefaultSegments(t, func(cfg *CompactionConfig) { cfg.MinDirtyRatio = 0.5 })
	for i := range 100 {
		c.put(strings.Repeat("k", i+2) + "=" + strings.Repeat("v", 100_000))
	}
	var writes int
	c.mem.SetHook(func(op vfs.Op) error {
		if op.Kind == "write" && strings.Contains(op.Path, ".cleaned") {
			writes++
		}
		return nil
	})
	expectAttempt := func(when string, want bool) {
		t.Helper()
		writes = 0
		_, ran, err := c.pass(c.LEO())
		if refused := c.owner.SpaceStatus().RefusedWrites; ran || err != nil || refused > 0 || (writes > 0) != want {
			t.Errorf("%s, the pass has returned %v and %v after %d writes, and %d writes were refused", when, ran, err, writes, refused)
		}
	}
	c.setVolume(20 << 20)
	expectAttempt("after the roll", true)
	expectAttempt("without more space", false)
	c.compaction = compaction{}
	expectAttempt("as after a restart", true)

	c.compaction = compaction{}
	c.setVolume(20 << 20)
	used := 20<<20 - c.owner.SpaceStatus().FreeBytes
	c.setVolume(used + used/40)
	c.setVolume(used + used/12)
	if !c.owner.Full() || c.owner.refusesProducers() {
		t.Fatalf("the volume is not recovering: %+v", c.owner.SpaceStatus())
	}
	expectAttempt("on a recovering volume", true)
	c.setVolume(3 * used)
	if passes := c.cleanDue(); passes != 1 {
		t.Errorf("with more space, there were %d passes", passes)
	}
}

func TestPassAfterARollByAgeMayUseTheReserve(t *testing.T) {
	c := newLogWithDefaultSegments(t, func(cfg *CompactionConfig) { cfg.MinDirtyRatio = 0.5 })
	c.configure(func(cfg *LogConfig) { cfg.SegmentMs = time.Hour.Milliseconds() })
	c.setVolume(4_750_000) // the copy of 500 kB needs a part of the room for producers
	if passes := c.cleanDue(); passes != 0 {
		t.Fatalf("before segment.ms, there were %d passes", passes)
	}
	c.wait(time.Hour)
	if passes := c.cleanDue(); passes != 1 || c.Size() > 600_000 {
		t.Errorf("after segment.ms and %d passes, the log has %d bytes", passes, c.Size())
	}
}

func TestSmallLogIsCleanedOnANearlyFullVolume(t *testing.T) {
	c := newCompactedLog(t)
	c.configure(func(cfg *LogConfig) { cfg.SegmentBytes, cfg.SegmentIndexBytes = 1<<30, 10<<20 })
	for range 100 {
		c.put("a=" + strings.Repeat("v", 5000))
	}
	c.setVolume(580_000)
	if passes := c.cleanDue(); passes != 1 || c.Size() > 6000 {
		t.Errorf("after %d passes, the log has %d bytes", passes, c.Size())
	}
}

func TestPassIsEarlyOnlyIfNeitherClockExplainsTheRoll(t *testing.T) {
	const month = 30 * 24 * time.Hour
	for _, step := range []struct {
		wait, firstAge, lastAge time.Duration // the ages are those of the timestamps
		isEarly                 bool
	}{
		{0, month, month, true},
		{0, month, month - 2*time.Hour, false},
		{time.Hour, -time.Hour, -time.Hour, false},
	} {
		c := newLogWithDefaultSegments(t, func(cfg *CompactionConfig) { cfg.MinDirtyRatio = 0.5 })
		c.configure(func(cfg *LogConfig) { cfg.SegmentMs = time.Hour.Milliseconds() })
		c.setVolume(4_750_000)
		c.wait(step.wait)
		c.segments[0].FirstTimestamp = c.now().Add(-step.firstAge).UnixMilli()
		c.segments[0].MaxTimestamp = c.now().Add(-step.lastAge).UnixMilli()
		if d, err := c.dirtiness(c.LEO()); err != nil || !d.due || d.isEarly != step.isEarly {
			t.Errorf("%+v: got %+v, %v", step, d, err)
		}
	}
}

func TestPassForTombstonesLeavesRoomForProducers(t *testing.T) {
	c := newLogWithDefaultSegments(t, func(*CompactionConfig) {})
	c.setVolume(7 << 20)
	c.cleanDue()
	c.wait(time.Hour)
	c.PermitRemoval(c.LEO(), c.now())
	c.setVolume(900 << 10)
	if d, err := c.dirtiness(c.LEO()); err != nil || !d.due || !d.isEarly {
		t.Errorf("got %+v, %v", d, err)
	}
}
