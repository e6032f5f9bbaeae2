package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

func (c *compactedLog) checkOptions(repair bool) CheckOptions {
	cfg := c.cfg
	cfg.Compaction.Enabled = false // the files must show it
	return CheckOptions{Repair: repair, Topic: func(protocol.TopicPartition) (protocol.UUID, LogConfig) { return c.TopicID(), cfg }}
}

// checkDir checks /a, and returns the report and its findings that are not notes.
func (c *compactedLog) checkDir(mem *vfs.Mem, repair bool) (CheckReport, []Finding) {
	c.t.Helper()
	ops := mem.Ops()
	report, err := Check(c.t.Context(), mem, "/a", c.checkOptions(repair))
	if check(c.t, err); !repair && mem.Ops() != ops {
		c.t.Fatal("the check wrote to the directory")
	}
	return report, slices.DeleteFunc(slices.Clone(report.Findings), func(f Finding) bool { return f.Severity == SeverityNote })
}

// expectPrediction starts the log and compares it with a report.
func (c *compactedLog) expectPrediction(mem *vfs.Mem, report CheckReport) {
	c.t.Helper()
	c.verification = VerifyPreexisting // as the check assumes
	l := c.restartedOn(mem)
	says := func(text string) bool {
		return slices.ContainsFunc(report.Findings, func(f Finding) bool { return strings.Contains(f.AtStart, text) })
	}
	if log := report.Logs[0]; log.StartError != "" || log.LogStartOffset != l.LogStartOffset() || log.LogEndOffset != l.LEO() ||
		says(fmt.Sprint("truncates the log to offset ", l.Recovery().Offset)) != l.Recovery().Cut || says(".corrupt") != (len(l.Recovery().Kept) > 0) ||
		says("keeps the other records") != (len(l.Damage()) > 0) {
		c.t.Errorf("predicted %+v\nbut the log ends at %d after %+v with damage %v", report, l.LEO(), l.Recovery(), l.Damage())
	}
}

func TestCheckFindsAndRepairsDerivedFiles(t *testing.T) {
	eachStoppedLog(t, func(t *testing.T, s *stoppedLog) {
		report, _ := s.checkDir(s.mem, false)
		if len(report.Findings) > 0 {
			t.Fatalf("false alarm: %+v", report.Findings)
		}
		s.versions["/a/t-0/"+checkpoint.PartitionMetadataFile] = nil
		for fault, mem := range s.faults() {
			_, found := s.checkDir(mem, true)
			// The other faults can leave a file that is correct, or that a start discards.
			certain := report.CleanShutdown && (fault.name == "zeroed" || fault.name == "cut" ||
				fileKind(fault.path) == segment.TimeIndexSuffix && !strings.HasPrefix(fault.name, "stale") && fault.name != "last entry zeroed at 8")
			if certain && len(found) == 0 || len(found) > 1 || len(found) == 1 && (found[0].Path != fault.path || found[0].Severity != SeverityRepaired) {
				t.Errorf("%v: %+v", fault, found)
			}
			if len(found) == 0 {
				continue
			}
			if after, _ := s.checkDir(mem, false); len(after.Findings) > 0 {
				t.Errorf("%v, after the repair: %+v", fault, after.Findings)
			}
		}
	})
}

func TestRepairRestoresKafkasBytesAndSurvivesACrash(t *testing.T) {
	s := copiedLog(t, kafkaClean+"/golden-0", 42)
	want := filesIn(t, s.mem, "/a/t-0")
	for path := range want {
		if fileKind(path) != segment.LogSuffix && fileKind(path) != segment.DeletedSuffix && !strings.HasSuffix(path, "18.snapshot") {
			check(t, s.mem.Remove(path))
		}
	}
	volume, err := s.mem.OpenVolume("/a")
	check(t, err)
	check(t, volume.Sync())
	for cut, err := 1, errors.New("not started"); err != nil; cut++ {
		mem := s.mem.Kill()
		mem.CutPowerAt(mem.Ops() + cut)
		_, err = Check(t.Context(), mem, "/a", s.checkOptions(true))
		for _, left := range []*vfs.Mem{mem.Kill(), mem.Crash(rand.New(rand.NewPCG(uint64(cut), 1)))} {
			s.checkDir(left, true)
			if got := filesIn(t, left, "/a/t-0"); !maps.EqualFunc(got, want, bytes.Equal) {
				t.Fatalf("cut %d: files %q differ from Kafka's", cut, slices.Sorted(maps.Keys(got)))
			}
		}
	}
}

func TestCanceledRepairRebuildsNoFurtherIndex(t *testing.T) {
	s := copiedLog(t, kafkaClean+"/golden-0", 42)
	const base = 18
	check(t, segment.RemoveIndexFiles(s.mem, "/a/t-0", base))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s.mem.SetHook(func(op vfs.Op) error {
		if op.Kind == "create" && strings.Contains(op.Path, segment.IndexSuffix) {
			cancel()
		}
		return nil
	})
	if _, err := Check(ctx, s.mem, "/a", s.checkOptions(true)); !errors.Is(err, context.Canceled) {
		t.Errorf("the repair returned %v", err)
	}
	files := filesIn(t, s.mem, "/a/t-0")
	for suffix, want := range map[string]bool{segment.IndexSuffix: true, segment.TimeIndexSuffix: false} {
		_, exists := files["/a/t-0/"+segment.FileName(base, suffix)]
		expectEqual(t, "whether the "+suffix+" file exists", exists, want)
	}
}

func TestCheckFindsDamagedRecordsAndPredictsTheStart(t *testing.T) {
	eachStoppedLog(t, func(t *testing.T, s *stoppedLog) {
		for path, data := range filesIn(t, s.mem, "/a/t-0") {
			if filepath.Ext(path) != segment.LogSuffix {
				continue
			}
			flipped := slices.Clone(data)
			flipped[30] ^= 1
			for name, content := range map[string][]byte{"flipped": flipped, "cut": data[:len(data)-5], "zeroed": make([]byte, len(data))} {
				for _, flushed := range []bool{true, false} {
					mem := s.mem.Kill()
					if check(t, writeFile(mem, path, content)); !flushed {
						check(t, mem.Remove("/a/"+checkpoint.RecoveryPointFile))
					}
					report, _ := s.checkDir(mem, true)
					if f := report.Findings; len(f) != 1 || f[0].Path != path || f[0].Position == nil || flushed && f[0].Severity != SeverityDamaged {
						t.Errorf("%s %s: %+v", path, name, f)
					}
					if !bytes.Equal(readFile(t, mem, path), content) {
						t.Errorf("%s %s: the repair changed the segment", path, name)
					}
					s.expectPrediction(mem, report)
				}
			}
		}
	})
}

func TestCheckFindsMissingSegments(t *testing.T) {
	s := writtenLog(t, 1, false)
	for _, lost := range s.segments[1:] {
		mem := s.mem.Kill()
		check(t, segment.RemoveFiles(mem, "/a/t-0", lost.Base))
		report, found := s.checkDir(mem, false)
		if len(found) != 1 || found[0].Severity != SeverityDamaged || *found[0].Offset != lost.Base {
			t.Errorf("segment %d: %+v", lost.Base, found)
		}
		s.expectPrediction(mem, report)
	}
}

// No CRC covers a batch's offset or leader epoch, or a cut between two batches.
func TestCheckFindsDamageOutsideTheCRC(t *testing.T) {
	s := writtenLog(t, 1, true)
	batches := all(t, s.restartedOn(s.mem.Kill()).Log, 0)
	last := func(p []byte) batch.Batch { return p[len(p)-len(batches[len(batches)-1]):] }
	for name, test := range map[string]struct {
		base  int64
		spoil func([]byte) []byte
	}{
		"cut":    {0, func(p []byte) []byte { return p[:len(batches[0])] }},
		"offset": {s.activeLocked().Base, func(p []byte) []byte { last(p).SetBaseOffset(1000); return p }},
		"epoch":  {s.activeLocked().Base, func(p []byte) []byte { last(p).SetLeaderEpoch(0); return p }},
	} {
		mem, path := s.mem.Kill(), s.file(test.base, segment.LogSuffix)
		change(t, mem, path, test.spoil)
		before := filesIn(t, mem, "/a/t-0")
		report, found := s.checkDir(mem, true)
		if len(found) == 0 || found[0].Path != path || found[0].Severity != SeverityDamaged || !maps.EqualFunc(before, filesIn(t, mem, "/a/t-0"), bytes.Equal) {
			t.Errorf("%s: %+v", name, found)
		}
		s.expectPrediction(mem, report)
	}
}

func TestCheckAcceptsAKillAtAnyWrite(t *testing.T) {
	base := halfCleaned(t)
	for cut, err := 1, errors.New("not started"); err != nil; cut++ {
		c := base.restartedOn(base.mem.Kill())
		check(t, errors.Join(c.Flush(c.LEO()), c.store.checkpointRecoveryPoints(c.owner)))
		c.mem.CutPowerAt(c.mem.Ops() + cut)
		// After the cut, every step fails.
		_, _, _ = c.pass(c.LEO())
		_, _ = c.AppendAsLeader(record(t, "a"), 50, AppendOptions{})
		_ = errors.Join(c.Roll(), c.Flush(c.LEO()), c.TruncateTo(base.LEO()), c.AdvanceLogStart(base.LEO()))
		_, _ = c.DeleteSegmentsBelowStart()
		err = errors.Join(c.Err(), c.store.Close(1, nil))
		mem := c.mem.Kill()
		report, found := c.checkDir(mem, false)
		if len(found) > 0 {
			t.Errorf("cut %d: false alarm: %+v", cut, found)
		}
		c.expectPrediction(mem, report)
	}
}

func TestRepairNeedsTheLock(t *testing.T) {
	c := newCompactedLog(t)
	if _, err := Check(t.Context(), c.mem, "/a", c.checkOptions(true)); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("repair of a directory in use: %v", err)
	}
}

// FuzzCheck replaces one file of a replica. A repair completes and leaves the segments alone.
func FuzzCheck(f *testing.F) {
	names, contents := logFiles(f)
	for i, name := range names {
		f.Add(uint8(i), contents[name][:len(contents[name])/2])
	}
	f.Fuzz(func(t *testing.T, which uint8, data []byte) {
		s := copiedLog(t, kafkaClean+"/golden-0", 42)
		check(t, writeFile(s.mem, "/a/t-0/"+names[int(which)%len(names)], data))
		s.mem.SetHook(func(op vfs.Op) error {
			if filepath.Ext(op.Path) == segment.LogSuffix {
				t.Errorf("the repair changed a segment: %+v", op)
			}
			return nil
		})
		s.checkDir(s.mem, true)
	})
}
