package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
)

const scriptedDir = "integration/soak/testdata/scripted"

// scripted returns a part with a run of go test for each pattern.
func scripted(t *testing.T, patterns ...string) part {
	var steps []step
	for _, pattern := range patterns {
		steps = append(steps, step{packages: []string{"./" + scriptedDir}, run: "^Test(" + pattern + ")$", env: []string{"STATE=" + t.TempDir()}})
	}
	return part{name: "scripted", steps: fixed(steps...)}
}

// newRunner returns a runner in a work tree that has only the scripts.
func newRunner(t *testing.T) (partRunner, *strings.Builder) {
	root, out := t.TempDir(), &strings.Builder{}
	check.NoError(t, os.Symlink(checkout.Path(t, "scripts"), filepath.Join(root, "scripts")))
	return partRunner{root: root, out: out}, out
}

func describe(o outcome) string {
	result, note := o.verdict()
	return fmt.Sprintf("%s, %d run, %d skipped: %s", result, o.run, o.skipped, note)
}

func TestVerdictFollowsFromTheTests(t *testing.T) {
	t.Chdir(checkout.Path(t))
	for _, c := range []struct{ steps, want string }{
		{"Passes|DoesNotApply", "passed, 1 run, 1 skipped: "},
		{"Passes|NeedsRoot|NeedsProgram", "incomplete, 1 run, 2 skipped: etcd is not installed; only root may mount a volume"},
		{"DoesNotApply|SubtestsDoNotApply", "incomplete, 0 run, 3 skipped: no test of " + scriptedDir + " has run"},
		{"FailsOnce|NeedsRoot", "flaky, 2 run, 1 skipped: TestFailsOnce/a_(b)"},
		{"FailsBeforeItNeedsRoot|FailsAndThenSkips", "failed, 2 run, 0 skipped: TestFailsAndThenSkips; TestFailsBeforeItNeedsRoot"},
		{"FailsBesideAMissingProgram|FailsAfterAMissingProgram", "failed, 2 run, 2 skipped: TestFailsAfterAMissingProgram; TestFailsBesideAMissingProgram"},
		// The tests after a panic have not run, so a second run of one test would prove too little.
		{"PanicsOnce|Passes Exits", "failed, 1 run, 0 skipped: TestPanicsOnce; " + scriptedDir + " ended before its tests did"},
	} {
		runner, out := newRunner(t)
		o := runner.run(t.Context(), scripted(t, strings.Fields(c.steps)...), defaultSizes)
		if got := describe(o); got != c.want {
			t.Errorf("%s: got %q, want %q\n%s", c.steps, got, c.want, out)
		}
		if result, _ := o.verdict(); result == passed {
			check.Contains(t, string(check.ReadFile(t, runner.root+"/bin/soak/scripted.log")), "the longest pause was 1 s")
		}
	}
}

func TestCommandWithoutTestsDoesNotPass(t *testing.T) {
	for command, want := range map[string]string{
		"true":  "incomplete, 0 run, 0 skipped: no test has run",
		"false": "failed, 0 run, 0 skipped: the command has failed outside its tests",
	} {
		runner, _ := newRunner(t)
		p := part{name: "command", steps: fixed(step{command: []string{command}})}
		check.Equal(t, command, describe(runner.run(t.Context(), p, defaultSizes)), want)
	}
}

func TestPartWhoseProgramCannotBeInstalledIsIncomplete(t *testing.T) {
	runner, _ := newRunner(t)
	p := part{name: "programs", programs: []string{"unknown"}, steps: fixed(step{command: []string{"false"}})}
	check.Contains(t, describe(runner.run(t.Context(), p, defaultSizes)), "incomplete, 0 run, 0 skipped: scripts/programs cannot install unknown")
}
