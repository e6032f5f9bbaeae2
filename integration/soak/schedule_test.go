package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
)

// fixture is a repository with the parts a to e, whose runs are simulated.
type fixture struct {
	t *testing.T
	round
	out      strings.Builder
	clock    time.Time
	minutes  map[string]int     // how long a part takes; 1 by default
	outcomes map[string]outcome // a part passes by default
	during   func()             // is called while a part runs
	ran      []string
	used     []sizes
}

func newFixture(t *testing.T) *fixture {
	for _, name := range foreignVariables {
		t.Setenv(name, "")
	}
	f := &fixture{t: t, during: func() {}}
	f.round = round{repo: repository{dir: t.TempDir()}, sizes: defaultSizes, out: &f.out, now: func() time.Time { return f.clock }}
	f.runPart = func(_ context.Context, p part, size sizes) outcome {
		f.ran, f.used = append(f.ran, p.name), append(f.used, size)
		f.clock = f.clock.Add(time.Duration(max(f.minutes[p.name], 1)) * time.Minute)
		f.during()
		return f.outcomes[p.name]
	}
	check.NoError(t, os.MkdirAll(filepath.Dir(f.repo.resultsFile()), 0o755))
	check.WriteFile(t, f.repo.resultsFile(), resultsHeader+"\n")
	f.git("init")
	f.commit()
	return f
}

func (f *fixture) git(args ...string) {
	f.t.Helper()
	_, err := f.repo.git(append([]string{"-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgSign=false"}, args...)...)
	check.NoError(f.t, err)
}

// commit commits all files, and returns the commit.
func (f *fixture) commit() string {
	f.t.Helper()
	f.git("add", "--all")
	f.git("commit", "--allow-empty", "--message=change")
	commit, err := f.repo.head()
	check.NoError(f.t, err)
	return commit
}

func (f *fixture) setRows(rows ...row) {
	for _, r := range rows {
		check.NoError(f.t, replaceRow(f.repo.resultsFile(), r))
	}
}

func (f *fixture) rows() map[string]row {
	rows, err := readResults(f.repo.resultsFile())
	check.NoError(f.t, err)
	return rows
}

func (f *fixture) ordered() []standing {
	return byUrgency([]part{{name: "a"}, {name: "b"}, {name: "c"}, {name: "d"}, {name: "e"}}, f.rows(), f.repo.age)
}

// soak runs a round, and returns the parts that have run.
func (f *fixture) soak(names ...string) (ran string, _ error) {
	f.ran, f.used = nil, nil
	selected, err := selectParts(f.ordered(), names)
	if err == nil {
		err = f.run(f.t.Context(), selected)
	}
	return strings.Join(f.ran, " "), err
}

func (f *fixture) mustSoak(names ...string) (ran string) {
	f.t.Helper()
	ran, err := f.soak(names...)
	check.NoError(f.t, err)
	return ran
}

func TestFailedPartsRunFirstAndThenTheOldest(t *testing.T) {
	f := newFixture(t)
	old, middle, recent := f.commit(), f.commit(), f.commit()
	f.setRows(
		row{part: "a", result: passed, commit: middle, minutes: 2},
		row{part: "b", result: incomplete, commit: old, minutes: 1, note: "no root"},
		row{part: "c", result: flaky, commit: old, minutes: 3, note: "TestC"},
		row{part: "e", result: failed, commit: recent, minutes: 4, run: 9, skipped: 1, note: "TestE"},
	)
	var status, summary strings.Builder
	check.NoError(t, printStatus(&status, f.ordered()))
	check.ContainsWords(t, status.String(), fmt.Sprintf(
		"e failed %[3]s 0 4 9 1 TestE c flaky %[1]s 2 3 0 0 TestC d none - - - - - b incomplete %[1]s 2 1 0 0 no root a passed %[2]s 1 2 0 0",
		old, middle, recent), "4 of 5 parts have a result, and took 10 minutes")
	printSummary(&summary, f.ordered())
	check.Contains(t, summary.String(), "e is failed", "c is flaky", "b is incomplete", "are d (no result), b (2 commits ago), a (1 commits ago);")

	check.Equal(t, "the parts that ran", f.mustSoak(), "e c d b a")
	check.Equal(t, "the named parts that ran", f.mustSoak("a", "e"), "a e")
}

func TestResultOfAnUnknownCommitCountsAsTheOldest(t *testing.T) {
	f := newFixture(t)
	old := f.commit()
	f.commit()
	for _, name := range []string{"a", "b", "c", "d"} {
		f.setRows(row{part: name, result: passed, commit: old})
	}
	f.setRows(row{part: "e", result: passed, commit: "0123abcd"})
	check.Equal(t, "the parts that ran", f.mustSoak(), "e a b c d")
}

func TestBudgetLeavesOutThePartsThatDoNotFit(t *testing.T) {
	f := newFixture(t)
	old := f.commit()
	f.minutes = map[string]int{"a": 20, "b": 15, "c": 8, "d": 5, "e": 2}
	for name, minutes := range f.minutes {
		f.setRows(row{part: name, result: passed, commit: old, minutes: minutes})
	}
	f.commit()

	f.budget = 30 * time.Minute
	check.Equal(t, "the first round", f.mustSoak(), "a c e")
	check.Contains(t, f.out.String(), "the budget has left out: b d\n")
	check.Equal(t, "the second round", f.mustSoak(), "b d c e")

	f.budget = time.Minute
	_, err := f.soak()
	check.Contains(t, fmt.Sprint(err), "no part fits into 1 minutes")
}

func TestPartThatExceedsTheBudgetEndsTheRound(t *testing.T) {
	f := newFixture(t)
	f.minutes, f.budget = map[string]int{"b": 50}, 30*time.Minute
	check.Equal(t, "the parts that ran", f.mustSoak(), "a b")
	check.Equal(t, "the minutes of b", f.rows()["b"].minutes, 50)
}

func TestRoundRecordsEachResultAndFailsUnlessAllPass(t *testing.T) {
	f := newFixture(t)
	commit := f.commit()
	f.outcomes = map[string]outcome{
		"a": {failed: []string{"TestA"}, flaky: []string{"TestOther"}, missing: []string{"no root"}},
		"b": {flaky: []string{"TestB"}, missing: []string{"no root"}},
		"c": {skipped: 2, missing: []string{"no\troot", "no\troot"}},
		"d": {run: 7, skipped: 1},
	}
	_, err := f.soak("a", "b", "c", "d")
	check.Contains(t, fmt.Sprint(err), "a (failed), b (flaky), c (incomplete)")
	check.Equal(t, "the file", string(check.ReadFile(t, f.repo.resultsFile())), resultsHeader+fmt.Sprintf(`
a	failed	%[1]s	%[2]d	2000,30s,10m0s	1	0	0	TestA
b	flaky	%[1]s	%[2]d	2000,30s,10m0s	1	0	0	TestB
c	incomplete	%[1]s	%[2]d	2000,30s,10m0s	1	0	2	no root
d	passed	%[1]s	%[2]d	2000,30s,10m0s	1	7	1	-
`, commit, seedOf(commit)))
}

func TestFailureStaysUntilItsSeedAndSizePass(t *testing.T) {
	f := newFixture(t)
	f.setRows(row{part: "a", result: failed, commit: f.commit(), sizes: sizes{seed: 42, seeds: 10_000}})
	fix := f.commit()

	f.outcomes = map[string]outcome{"a": {missing: []string{"no root"}}}
	_, err := f.soak("a")
	check.Contains(t, fmt.Sprint(err), "a (incomplete)")
	check.Equal(t, "the result after an incomplete run", f.rows()["a"].result, failed)

	f.sizes.seed = 7
	f.outcomes = map[string]outcome{"a": {failed: []string{"TestOther"}}}
	_, err = f.soak("a")
	check.Contains(t, fmt.Sprint(err), "a (failed)")
	f.outcomes = nil
	f.mustSoak("a")
	check.Equal(t, "the result after a run with another seed", f.rows()["a"].result, failed)

	f.sizes.seed = 0
	f.mustSoak("a", "b")
	check.Equal(t, "the sizes of the failed part", f.used[0], sizes{seed: 42, seeds: 10_000, faults: defaultSizes.faults, stress: defaultSizes.stress})
	check.Equal(t, "the seed of another part", f.used[1].seed, seedOf(fix))
	check.Equal(t, "the result after a complete run", f.rows()["a"].result, passed)

	next := f.commit()
	f.mustSoak("a")
	check.Equal(t, "the seed of the next commit", f.used[0].seed, seedOf(next))
	check.Equal(t, "the seeds of the next commit", f.used[0].seeds, defaultSizes.seeds)
}

func TestResultIsRecordedOnlyForTheCommitAsItIs(t *testing.T) {
	write := func(f *fixture, name string) { check.WriteFile(f.t, filepath.Join(f.repo.dir, name), "changed") }
	for reason, prepare := range map[string]func(*fixture){
		"tracked.go is not as in commit": func(f *fixture) { write(f, "tracked.go") },
		"new.go is not as in commit":     func(f *fixture) { write(f, "new.go") },
		"later.go is not as in commit": func(f *fixture) {
			f.during = func() {
				write(f, "later.go")
				f.commit()
			}
		},
		"undone.go is not as in commit": func(f *fixture) {
			write(f, "undone.go")
			f.during = func() { check.NoError(f.t, os.Remove(filepath.Join(f.repo.dir, "undone.go"))) }
		},
		"SEEDS, FAULTS or STRESS is below": func(f *fixture) { f.sizes.seeds = 10 },
		"KLAMM_NODE is set":                func(f *fixture) { f.t.Setenv("KLAMM_NODE", "kafka") },
	} {
		t.Run(reason, func(t *testing.T) {
			f := newFixture(t)
			check.WriteFile(t, filepath.Join(f.repo.dir, "tracked.go"), "")
			f.commit()
			prepare(f)
			f.mustSoak("a")
			check.Contains(t, f.out.String(), "not recorded, because "+reason)
			check.Equal(t, "rows", len(f.rows()), 0)
		})
	}
}

func TestInterruptedPartKeepsItsRowUnlessItHasFailed(t *testing.T) {
	f := newFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f.during = cancel
	check.Contains(t, fmt.Sprint(f.run(ctx, f.ordered())), "a was interrupted")
	check.Equal(t, "parts that ran", len(f.ran), 1)
	check.Equal(t, "rows", len(f.rows()), 0)

	f.outcomes = map[string]outcome{"a": {failed: []string{"TestOfAnEarlierStep"}}}
	check.Contains(t, fmt.Sprint(f.run(ctx, f.ordered())), "interrupted after a step had failed")
	check.Equal(t, "the result", f.rows()["a"].result, failed)
	check.Equal(t, "rows", len(f.rows()), 1)
}

func TestWrongNamesAreRefusedBeforeAnyPartRuns(t *testing.T) {
	f := newFixture(t)
	for message, names := range map[string][]string{`no part is named "z"`: {"a", "z"}, "a is named twice": {"a", "a"}} {
		ran, err := f.soak(names...)
		check.Contains(t, fmt.Sprint(err), message)
		check.Equal(t, "the parts that ran", ran, "")
	}
}

func TestIncompleteRunKeepsAPassedRow(t *testing.T) {
	f := newFixture(t)
	old := f.commit()
	f.setRows(row{part: "a", result: passed, commit: old})
	f.commit()
	f.outcomes = map[string]outcome{"a": {missing: []string{"no root"}}}
	_, err := f.soak("a")
	check.Contains(t, fmt.Sprint(err), "a (incomplete)")
	check.Equal(t, "the result", f.rows()["a"].result, passed)
	check.Equal(t, "its commit", f.rows()["a"].commit, old)
}
