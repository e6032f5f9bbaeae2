package storage

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
)

func (c *compactedLog) restartedCleanly() *compactedLog {
	closeStore(c.t, c.store, 1)
	return c.restartedOn(c.mem.Kill())
}

func TestPassAfterARestartReadsTheCleanSectionOnce(t *testing.T) {
	c := newCompactedLog(t)
	c.configure(func(cfg *LogConfig) { cfg.SegmentBytes = 1 << 20 })
	for i := range 200 {
		c.putInTxn(1, fmt.Sprint(i, "=", strings.Repeat("v", 100)))
		c.endTxn(1, false)
	}
	c.cleanAll()
	closeStore(t, c.store, 1)

	var read atomic.Int64
	c.Log = openTest(t, countingFS{c.mem, &read}, c.Path(), cleanOptions())
	c.SetConfig(c.cfg)
	c.compaction.firstDirty = c.LEO()
	c.PermitRemoval(c.LEO(), c.clock)
	read.Store(0)
	_, ran, err := c.clean(t.Context(), c.LEO, c.resources())
	check(t, err)
	if !ran || read.Load() > c.Size()*11/10 { // a batch at the end of a buffer is read twice
		t.Errorf("the pass read %d bytes of a log of %d", read.Load(), c.Size())
	}
}

func TestAbortBeyondThePassIsFoundWithoutItsIndex(t *testing.T) {
	c := newCompactedLog(t)
	c.put("a=1")
	c.putInTxn(1, "a=aborted")
	check(t, c.Roll())
	c.endTxn(1, true)
	check(t, c.Roll())
	c.put("b=1")
	closeStore(t, c.store, 1)
	check(t, c.mem.Remove(c.file(2, segment.TxnIndexSuffix)))
	c = c.restartedOn(c.mem.Kill())
	c.configure(func(cfg *LogConfig) { cfg.Compaction.MinDirtyRatio = 1 })
	c.RequestCleaning(2)
	c.cleanDue()
	c.expect("a=1 - marker b=1")
}

func TestRestartCausesNoPassWithoutTombstones(t *testing.T) {
	c := newCompactedLog(t)
	c.put("a=1", "b=1")
	c.cleanAll()
	c = c.restartedCleanly()
	c.wait(2 * deleteRetention)
	if passes := c.cleanDue(); passes > 0 {
		t.Errorf("%d passes, want none", passes)
	}
}

func TestTombstonesExpireDespiteFrequentRestarts(t *testing.T) {
	for _, file := range []string{"current", "stale", "corrupt"} {
		t.Run(file, func(t *testing.T) {
			c := newCompactedLog(t)
			path := sidefile.DeleteHorizons.Path("/a")
			c.put("a=1")
			c.cleanAll()
			contents := map[string][]byte{"stale": readFile(t, c.mem, path), "corrupt": []byte("{")}
			c.put("k=")
			c.put("b=1")
			c.cleanAll()
			contents["current"] = readFile(t, c.mem, path)
			check(t, sidefile.DeleteHorizons.Replace(c.mem, "/a", contents[file]))
			for range 2 {
				c.expect("a=1 k= b=1")
				c = c.restartedCleanly()
				c.wait(deleteRetention / 2)
				c.cleanDue()
			}
			c.expect("a=1 b=1")
		})
	}
}

// A transaction whose marker is lost is open again, and may then end in the other way.
func TestMarkerThatAPassReliedOnSurvivesAPowerCut(t *testing.T) {
	for name, tc := range map[string]struct {
		abort bool
		want  string
	}{
		"commit": {abort: false, want: "- a=2 marker"},
		"abort":  {abort: true, want: "a=1 - marker"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCompactedLog(t)
			c.put("a=1")
			c.putInTxn(1, "a=2")
			check(t, c.Roll())
			c.endTxn(1, tc.abort)
			c.cleanDue()
			c.expect(tc.want)
			c.restartedOn(c.mem.Crash(nil)).expect(tc.want)
		})
	}
}

// On a broker with a bucket, the cleaner's limit is at most the last stable offset.
func TestMarkerBeyondTheCleanersLimitSurvivesAPowerCut(t *testing.T) {
	for name, tc := range map[string]struct {
		abort bool
		want  string
	}{
		"commit": {abort: false, want: "- a=2 b=1 marker"},
		"abort":  {abort: true, want: "a=1 - b=1 marker"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCompactedLog(t)
			c.put("a=1")
			c.putInTxn(1, "a=2")
			c.putInTxn(2, "b=1") // stays open
			check(t, c.Roll())
			check(t, c.flushClosed())
			c.endTxn(1, tc.abort)
			_, _, err := c.pass(c.LastStableOffset(c.LEO()))
			check(t, err)
			c.expect(tc.want)
			c.restartedOn(c.mem.Crash(nil)).expect(tc.want)
		})
	}
}
