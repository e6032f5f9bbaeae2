package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"time"
)

// standing is a part with its last result.
type standing struct {
	part part
	last row
	age  int // of the last result, in commits
}

// byUrgency returns the failed parts, then the flaky parts, and then all others. Each group has its
// oldest result first.
func byUrgency(parts []part, rows map[string]row, age func(commit string) int) []standing {
	var ordered []standing
	for _, p := range parts {
		last := cmp.Or(rows[p.name], row{part: p.name, result: noResult})
		ordered = append(ordered, standing{part: p, last: last, age: age(last.commit)})
	}
	urgency := map[result]int{failed: 2, flaky: 1}
	slices.SortStableFunc(ordered, func(a, b standing) int {
		return cmp.Or(cmp.Compare(urgency[b.last.result], urgency[a.last.result]), cmp.Compare(b.age, a.age))
	})
	return ordered
}

// selectParts returns the named parts in the order of the names, or all parts if there are no names.
func selectParts(ordered []standing, names []string) ([]standing, error) {
	if len(names) == 0 {
		return ordered, nil
	}
	var selected []standing
	for _, name := range names {
		isNamed := func(s standing) bool { return s.part.name == name }
		i := slices.IndexFunc(ordered, isNamed)
		if i < 0 {
			return nil, fmt.Errorf("no part is named %q; make soak-parts lists the parts", name)
		}
		if slices.ContainsFunc(selected, isNamed) {
			return nil, fmt.Errorf("the part %s is named twice", name)
		}
		selected = append(selected, ordered[i])
	}
	return selected, nil
}

// round runs parts one after the other, and records their results.
type round struct {
	repo    repository
	sizes   sizes
	budget  time.Duration // 0 is no limit
	out     io.Writer
	now     func() time.Time
	runPart func(context.Context, part, sizes) outcome
}

// run returns an error unless every part that has run has passed. It never interrupts a part for the
// budget. Instead it leaves out each part whose last run took longer than the time that remains.
func (r round) run(ctx context.Context, selected []standing) error {
	commit, err := r.repo.head()
	if err != nil {
		fmt.Fprintf(r.out, "== no result will be recorded, because the commit is unknown: %v\n", err)
	}
	// The binary is already built, so changes that are undone later have still been tested.
	unrecordable := r.checkRecordable(commit)
	started := r.now()
	var leftOut, notPassed []string
	for _, s := range selected {
		expected := time.Duration(max(s.last.minutes, 1)) * time.Minute
		if r.budget > 0 && r.now().Sub(started).Truncate(time.Minute)+expected > r.budget {
			leftOut = append(leftOut, s.part.name)
			continue
		}
		current := r.measure(ctx, s, commit)
		if ctx.Err() != nil && current.result != failed {
			return fmt.Errorf("the part %s was interrupted, and keeps its last result", s.part.name)
		}
		fmt.Fprintf(r.out, "== soak part %s %s\n", s.part.name, current.describe())
		if current.result != passed {
			notPassed = append(notPassed, fmt.Sprintf("%s (%s)", s.part.name, current.result))
		}
		unrecordable = cmp.Or(unrecordable, r.checkRecordable(commit))
		if err := r.record(s.last, current, unrecordable); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return fmt.Errorf("the part %s was interrupted after a step had failed", s.part.name)
		}
	}
	if len(leftOut) == len(selected) {
		return fmt.Errorf("no part fits into %.0f minutes; make soak-status shows how long each takes", r.budget.Minutes())
	}
	if len(leftOut) > 0 {
		fmt.Fprintf(r.out, "== the budget has left out: %s\n", strings.Join(leftOut, " "))
	}
	if len(notPassed) > 0 {
		return fmt.Errorf("these parts have not passed: %s", strings.Join(notPassed, ", "))
	}
	return nil
}

// measure runs a part, and returns its new row.
func (r round) measure(ctx context.Context, s standing, commit string) row {
	size := r.sizes
	if s.last.result.needsFix() {
		// Other seeds or a shorter run could pass although the fault is still there.
		last := s.last.sizes
		size = sizes{
			seed:   cmp.Or(size.seed, last.seed),
			seeds:  max(size.seeds, last.seeds),
			faults: max(size.faults, last.faults),
			stress: max(size.stress, last.stress),
		}
	}
	size.seed = cmp.Or(size.seed, seedOf(commit))
	fmt.Fprintf(r.out, "\n== soak part %s, seed %d: %s\n", s.part.name, size.seed, s.part.purpose)
	started := r.now()
	o := r.runPart(ctx, s.part, size)
	result, note := o.verdict()
	return row{
		part:    s.part.name,
		result:  result,
		commit:  commit,
		sizes:   size,
		minutes: int(math.Ceil(r.now().Sub(started).Minutes())),
		run:     o.run,
		skipped: o.skipped,
		note:    note,
	}
}

// maxSeed is well below a billion, because the simulation selects another kind of cluster for each billion.
const maxSeed = 900_000_000

// seedOf derives a first seed from a commit, so that successive rounds try different seeds.
func seedOf(commit string) uint64 { return 1 + uint64(crc32.ChecksumIEEE([]byte(commit)))%maxSeed }

// foreignVariables make the tests run against other nodes or files than those that their part stands for.
var foreignVariables = []string{"KLAMM_NODE", "KLAMM_PROFILE", "KLAMM_STORE", "KLAMM_DIST"}

// checkRecordable says why a run would not show that the commit passes the part, if there is a reason.
func (r round) checkRecordable(commit string) error {
	if commit == "" {
		return errors.New("the commit is unknown")
	}
	if r.sizes.seeds < defaultSizes.seeds || r.sizes.faults < defaultSizes.faults || r.sizes.stress < defaultSizes.stress {
		return errors.New("SEEDS, FAULTS or STRESS is below its default")
	}
	for _, name := range foreignVariables {
		if os.Getenv(name) != "" {
			return fmt.Errorf("%s is set", name)
		}
	}
	return r.repo.checkUnchanged(commit)
}

func (r round) record(last, current row, unrecordable error) error {
	switch {
	case unrecordable != nil:
		fmt.Fprintf(r.out, "== this result is not recorded, because %v\n", unrecordable)
	case current.result == incomplete && last.result.needsFix():
		fmt.Fprintf(r.out, "== the row stays %s, because an incomplete run does not show that the fault is fixed\n", last.result)
	case current.result == incomplete && last.result == passed:
		fmt.Fprintf(r.out, "== the row keeps the complete run of %s\n", last.commit)
	case last.result.needsFix() && current.sizes.seed != last.sizes.seed:
		fmt.Fprintf(r.out, "== the row stays %s until the part passes with the seed %d; run it without SEED\n", last.result, last.sizes.seed)
	default:
		return replaceRow(r.repo.resultsFile(), current)
	}
	return nil
}
