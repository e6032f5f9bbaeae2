package role

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/backup"
	"github.com/klamm/klamm/broker/internal/restore"
	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// expectProblem expects one problem of a kind, or none for "". ACLs must be able to hide the topic orders in it.
func expectProblem(t *testing.T, got []problem.Problem, kind problem.Kind, text string) {
	t.Helper()
	if kind == "" && len(got) == 0 {
		return
	}
	if len(got) != 1 || got[0].Kind != kind || !strings.Contains(got[0].Message, text) {
		t.Fatalf("got %+v, want the kind %q with %q", got, kind, text)
	}
	if hidden := problem.Summarize(1, got, func(problem.Problem) bool { return false }); len(hidden) != 1 || strings.Contains(hidden[0].Message, "orders") {
		t.Errorf("a principal that may describe no topic gets %+v", hidden)
	}
}

func TestBackupProblems(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	earlier, denied := now.Add(-time.Hour), errors.New("denied")
	type change func(*backupState)
	atomicAt := func(at time.Time) change { return func(b *backupState) { b.Newest.AtomicMs = at.UnixMilli() } }
	failing := func(since time.Time) change {
		return func(b *backupState) { b.Failure = tier.Failure{Streak: failure.Streak{Err: denied, Since: since}} }
	}
	held := func(vanished bool, since time.Duration) change {
		return func(b *backupState) {
			b.Newest.Holds = []point.Hold{{PointMs: earlier.UnixMilli(), SinceMs: b.Newest.ID.TimeMs - since.Milliseconds(), Vanished: vanished, Topic: "orders"}}
		}
	}
	old, absent := atomicAt(earlier), atomicAt(time.UnixMilli(0))
	started := func(b *backupState) { b.Since = now }
	member := func(b *backupState) { b.broker = 2 }
	flawed := func(b *backupState) {
		b.Newest.Flaws = []point.Flaw{{Topic: "orders", Reason: "orders-0: it has no leader"}}
	}
	for name, test := range map[string]struct {
		changes []change
		kind    problem.Kind
		text    string
	}{
		"healthy":               {},
		"off":                   {changes: []change{old, func(b *backupState) { b.Interval = 0 }}},
		"first start":           {changes: []change{absent, started}},
		"start after a pause":   {changes: []change{old, started}},
		"one flawed point":      {changes: []change{flawed, failing(now)}},
		"deleted topic":         {changes: []change{held(true, 0)}},
		"hold on a member":      {changes: []change{held(false, 0), member}},
		"no bucket":             {[]change{func(b *backupState) { b.hasBucket = false }}, problem.BackupNoBucket, "klamm.remote.url"},
		"absent":                {[]change{absent, failing(earlier)}, problem.BackupStale, "no atomic recovery point; its last attempt has failed: denied"},
		"absent, long interval": {[]change{absent, func(b *backupState) { b.Interval = 24 * time.Hour }}, problem.BackupStale, "not complete yet"},
		"flawed":                {[]change{old, flawed, member}, problem.BackupStale, "orders-0: it has no leader"},
		"idle coordinator":      {[]change{old, member}, problem.BackupStale, "1h0m0s old; broker 1 takes the points"},
		"future":                {[]change{atomicAt(now.Add(time.Hour))}, problem.BackupStale, "its clock is behind"},
		"failing":               {[]change{failing(earlier)}, problem.BackupTaskFailing, "denied"},
		"collection":            {[]change{func(b *backupState) { b.Collection = tier.Failure{Streak: failure.Streak{Err: denied, Since: earlier}} }}, problem.BackupTaskFailing, "expired objects: denied"},
		"lost objects":          {[]change{func(b *backupState) { b.LostObjects, b.LostAt = 2, earlier }}, problem.BackupObjectsLost, "2 object(s)"},
		"damaged older points":  {[]change{func(b *backupState) { b.Damage = backup.Damage{Objects: 1, Err: denied} }}, problem.BackupObjectsLost, "klamm backup restore --accept-missing"},
		"lost points":           {[]change{func(b *backupState) { b.Newest.Losses = []point.Loss{{ToMs: earlier.UnixMilli()}} }}, problem.BackupPointsLost, "release --point 2026-01-02T11:00:00.000Z"},
		"accepted loss":         {changes: []change{func(b *backupState) { b.Newest.Losses = []point.Loss{{ToMs: 1, Released: true}} }}},
		"lost records":          {[]change{held(false, 0)}, problem.BackupHeld, "klamm backup release --point 2026-01-02T11:00:00.000Z"},
		"vanished topic":        {[]change{held(true, time.Minute)}, problem.BackupHeld, "orders has left the metadata"},
	} {
		t.Run(name, func(t *testing.T) {
			b, lastMs := backupState{broker: 1, hasBucket: true, now: now}, now.Add(-9*time.Minute).UnixMilli()
			b.Interval, b.Since, b.Coordinator, b.Newest = 10*time.Minute, earlier, 1, &point.Point{ID: point.ID{TimeMs: lastMs}, AtomicMs: lastMs}
			for _, apply := range test.changes {
				apply(&b)
			}
			expectProblem(t, b.problems(), test.kind, test.text)
		})
	}
}

func TestRestoreProblems(t *testing.T) {
	began := time.UnixMilli(1e12)
	later := began.Add(time.Hour)
	failing := restore.PartitionStatus{TopicPartition: protocol.TopicPartition{Topic: "orders"}, Failure: tier.Failure{Streak: failure.Streak{Err: errors.New("denied"), Since: began}}}
	loads := append(slices.Repeat([]restore.PartitionStatus{failing}, 2), restore.PartitionStatus{Loaded: true})
	expectProblem(t, failingLoads(1, loads, began), "", "")
	expectProblem(t, failingLoads(1, loads, later), problem.RestoreFailing, "2 partition(s), such as orders-0: denied")

	origin := metadata.Origin{State: metadata.RestoreLoading, SinceMs: began.UnixMilli()}
	expectProblem(t, unfinishedRestore("orders", origin, began), "", "")
	expectProblem(t, unfinishedRestore("orders", origin, later), problem.RestoreUnfinished, "for 1h0m0s")
	origin.State = metadata.RestoreCopying
	expectProblem(t, unfinishedRestore("orders", origin, later), "", "")
}
