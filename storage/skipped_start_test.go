package storage

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/vfs"
)

// skipMissingStart does what the only replica of a partition does about missing first segments.
func (r *testReplica) skipMissingStart(wantFrom, wantTo int64) {
	r.t.Helper()
	from, to := r.MissingStart()
	expectEqual(r.t, "the missing start", [2]int64{from, to}, [2]int64{wantFrom, wantTo})
	check(r.t, r.MarkSkipped(from, to))
	check(r.t, r.AdvanceLogStart(to))
	_, err := r.DeleteSegmentsBelowStart()
	check(r.t, err)
}

// restartWithSegments restarts after the given segments of fullReplica have been copied back.
func (r *testReplica) restartWithSegments(bases ...int64) {
	closeStore(r.t, r.store, 2)
	intact := fullReplica(r.t)
	for _, base := range bases {
		path := r.file(base, segment.LogSuffix)
		check(r.t, durable.WriteFile(r.mem, path, readFile(r.t, intact.mem, path)))
	}
	r.open(r.mem)
}

func (r *testReplica) expectSkipped(from, to int64) {
	r.t.Helper()
	gotFrom, gotTo := r.Skipped()
	expectEqual(r.t, "the skipped offsets", [2]int64{gotFrom, gotTo}, [2]int64{from, to})
	expectEqual(r.t, "has their file", sidefile.SkippedStart.IsAmong(r.entries()), from < to)
}

func (r *testReplica) entries() []vfs.Entry {
	entries, err := r.mem.ReadDir(r.Path())
	check(r.t, err)
	return entries
}

func TestSkippedSegmentsAreTakenBackOneByOne(t *testing.T) {
	r := losing(t, 0, 10)
	r.skipMissingStart(0, 20)
	r.restartWithSegments()
	r.expectStart(20, 20)
	r.expectSkipped(0, 20)

	r.restartWithSegments(10)
	r.expectStart(10, 10)
	check(t, r.StartControl().Lead(&countingLeader{}))
	r.expectSkipped(0, 10)
	r.open(r.mem.Crash(nil))
	r.expectStart(10, 10)

	r.restartWithSegments(0)
	check(t, r.StartControl().Lead(&countingLeader{}))
	r.expectSkipped(0, 0)
	r.expectIntact()
}

func TestSkippedSegmentsStayDeletedOnceTheStartHasRisenFurther(t *testing.T) {
	r := losing(t, 0)
	r.skipMissingStart(0, 10)
	check(t, r.AdvanceLogStart(11))
	r.restartWithSegments(0)
	r.expectStart(11, 11)
}

func TestAdjacentSkipsAreOneRange(t *testing.T) {
	r := fullReplica(t)
	check(t, r.MarkSkipped(2, 5))
	check(t, r.MarkSkipped(5, 8))
	r.expectSkipped(2, 8)
	check(t, r.MarkSkipped(9, 12))
	r.expectSkipped(9, 12)

	failOps(r.mem, "create", sidefile.SkippedStart.Name, syscall.ENOSPC)
	expectError(t, "a mark on a full volume", r.MarkSkipped(12, 15), syscall.ENOSPC)
	r.expectSkipped(9, 12)
}

func TestTieredLogHasNoMissingStart(t *testing.T) {
	r := losing(t, 0)
	cfg := r.Config()
	cfg.Tiered = true
	r.SetConfig(cfg)
	from, to := r.MissingStart()
	expectEqual(t, "the number of missing offsets", to-from, 0)
}

func TestOnlyReplicaDismissesSuspectedGapsButNotDamage(t *testing.T) {
	r := fullReplica(t)
	closeStore(t, r.store, 1)
	check(t, segment.RemoveFiles(r.mem, r.Path(), 10))
	r.open(r.mem)
	r.spoil(3)
	expectEqual(t, "the ranges", fmt.Sprint(r.Damage()), "[{3 4 false} {10 20 true}]")
	r.SetOnlyReplica(true)
	expectEqual(t, "is the only replica", r.IsOnlyReplica(), true)
	expectEqual(t, "the ranges of the only replica", fmt.Sprint(r.Damage()), "[{3 4 false}]")
}
