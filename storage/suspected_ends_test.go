package storage

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// suspectingReplica returns a flushed replica whose recovery has found the offsets 18 and 19 missing. Their segment
// also lacks offset 13, so a scan takes it for compacted.
func suspectingReplica(t *testing.T) *testReplica {
	r := fullReplica(t, 13)
	closeStore(t, r.store, 1)
	r.edit(10, func(data []byte) []byte { return data[:7*replicaBatchBytes] })
	forgetSync(t, r.mem, r.Path(), 10)
	r.open(r.mem)
	check(t, errors.Join(r.Flush(replicaEnd), r.store.checkpointRecoveryPoints(r.owner)))
	return r
}

// forgetSync removes the files of a closed store that show that a segment of a log was synced.
func forgetSync(t *testing.T, fs vfs.FS, logPath string, base int64) {
	t.Helper()
	check(t, segment.RemoveIndexFiles(fs, logPath, base))
	for _, name := range []string{cleanShutdownFile, checkpoint.RecoveryPointFile} {
		check(t, fs.Remove(filepath.Join(filepath.Dir(logPath), name)))
	}
}

func (r *testReplica) advanceClock(by time.Duration) {
	now := r.now
	r.now = func() time.Time { return now().Add(by) }
}

func (r *testReplica) expectFile(file sidefile.File, want bool) {
	r.t.Helper()
	exists, err := file.Exists(r.mem, r.Path())
	check(r.t, err)
	expectEqual(r.t, "whether "+file.Name+" exists", exists, want)
}

func TestGapThatRecoverySuspectsIsKeptUntilAReplicaAnswers(t *testing.T) {
	for name, disturb := range map[string]func(*testReplica){
		"a clean shutdown": func(r *testReplica) {
			closeStore(r.t, r.store, 1)
			r.open(r.mem)
		},
		"a crash": func(r *testReplica) { r.open(r.mem.Kill()) },
		"a scrub": (*testReplica).scrub,
		"a repair without a source, and a crash": func(r *testReplica) {
			check(r.t, r.repair())
			r.inspectRequested()
			r.open(r.mem.Kill())
		},
		"a repair without a source": func(r *testReplica) {
			check(r.t, r.repair())
			expectEqual(r.t, "the number of readable records", len(values(r.t, r.Log, 0)), replicaEnd-3)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := suspectingReplica(t)
			disturb(r)
			if got, want := r.Damage(), []DamagedRange{{From: 18, To: 20, Suspected: true}}; !slices.Equal(got, want) {
				t.Errorf("the damage is %v, want %v", got, want)
			}
			r.expectFile(sidefile.Damage, false) // An earlier release would take the gap for confirmed.

			check(t, r.repair(fullReplica(t, 13)))
			expectEqual(t, "the number of records", len(values(t, r.Log, 0)), replicaEnd-1)
			r.inspectRequested()
			r.expectFile(sidefile.SuspectedGaps, false)
		})
	}
}

func TestHarmlessGapIsForgotten(t *testing.T) {
	for name, settle := range map[string]func(*testReplica){
		"another replica has the gap too": func(r *testReplica) { check(r.t, r.repair(fullReplica(r.t, 13, 18, 19))) },
		"there is no other replica":       func(r *testReplica) { r.SetOnlyReplica(true) },
	} {
		t.Run(name, func(t *testing.T) {
			r := suspectingReplica(t)
			r.expectFile(sidefile.SuspectedGaps, true)
			settle(r)
			r.inspectRequested()
			r.open(r.mem.Kill())
			r.scrub()
			expectEqual(t, "the number of damaged ranges", len(r.Damage()), 0)
			r.expectFile(sidefile.SuspectedGaps, false)
		})
	}
}

func TestReplicasWithTheSameGapAnswerEachOther(t *testing.T) {
	a, b := suspectingReplica(t), suspectingReplica(t)
	check(t, errors.Join(a.repair(b), b.repair(a), a.repair(b)))
	expectEqual(t, "the number of suspected ranges", len(a.Damage())+len(b.Damage()), 0)
}

func TestGapIsGivenUpIfNoReplicaAnswersForLong(t *testing.T) {
	r := suspectingReplica(t)
	check(t, r.repair())
	r.advanceClock(maxAnswerWait / 2)
	check(t, r.repair())
	expectEqual(t, "the number of suspected ranges before the limit", len(r.Damage()), 1)
	r.advanceClock(maxAnswerWait / 2)
	check(t, r.repair())
	expectEqual(t, "the number of suspected ranges after the limit", len(r.Damage()), 0)
	r.inspectRequested()
	r.expectFile(sidefile.SuspectedGaps, false)
}

// gappedCompactedLog returns a compacted log whose recovery has found that the last batch of its first segment is missing.
func gappedCompactedLog(t *testing.T, firstSegment func(*compactedLog)) *compactedLog {
	c := newCompactedLog(t)
	firstSegment(c)
	batches, path := c.LEO(), c.file(0, segment.LogSuffix)
	last, err := c.Read(batches-1, 1, batches, true)
	check(t, err)
	lostBytes := last.Size()
	last.Release()
	check(t, c.Roll())
	c.put("next=1")
	closeStore(t, c.store, 1)
	file, err := c.mem.OpenWrite(path)
	check(t, err)
	check(t, errors.Join(file.Truncate(int64(len(readFile(t, c.mem, path))-lostBytes)), file.Close()))
	forgetSync(t, c.mem, c.Path(), 0)
	c = c.restartedOn(c.mem)
	c.askInVain()
	expectEqual(t, "the number of suspected ranges", len(c.Damage()), 1)
	return c
}

func (c *compactedLog) askInVain() {
	_, err := c.store.Repair(c.t.Context(), c.Log, nil)
	check(c.t, err)
}

func TestCleanerWaitsForAnAnswerUnlessRetentionLimitsTheSize(t *testing.T) {
	c := gappedCompactedLog(t, func(c *compactedLog) {
		c.put("old=1")
		c.put("lost=1")
	})
	expectEqual(t, "the number of passes during the wait", c.cleanDue(), 0)
	c.configure(func(cfg *LogConfig) { cfg.RetentionBytes = 1 << 20 })
	c.askInVain()
	expectEqual(t, "the number of passes with a limit", c.cleanDue(), 1)
}

func TestCommittedReadsWaitWhileAGapMayHideAMarker(t *testing.T) {
	c := gappedCompactedLog(t, func(c *compactedLog) {
		c.putInTxn(1, "aborted=1")
		c.endTxn(1, true)
	})
	for _, when := range []string{"after the recovery", "after a restart"} {
		if err := c.CheckTransactions(); !errors.Is(err, protocol.ErrKafkaStorageError) {
			t.Errorf("%s, the check returns %v, want a retriable error", when, err)
		}
		c = c.restartedCleanly()
		c.askInVain()
	}
	c.clock = c.clock.Add(maxAnswerWait)
	c.askInVain()
	check(t, c.CheckTransactions())
}

func TestCommittedReadsSkipAGapInALogWithoutTransactions(t *testing.T) {
	r := suspectingReplica(t)
	check(t, r.repair())
	check(t, r.CheckTransactions())
}
