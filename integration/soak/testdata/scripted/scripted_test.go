// Package scripted has a test for each way in which a test of make soak can end.
package scripted

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

// isFirstRun leaves a file in the directory STATE.
func isFirstRun() bool { return os.Mkdir(filepath.Join(os.Getenv("STATE"), "ran"), 0o755) == nil }

func TestPanicsOnce(t *testing.T) {
	if isFirstRun() {
		panic("at the first run")
	}
}

func TestPasses(t *testing.T) { t.Log("the longest pause was 1 s") }

func TestDoesNotApply(t *testing.T) { t.Skip("Kafka has no backup") }

func TestSubtestsDoNotApply(t *testing.T) {
	t.Run("a", TestDoesNotApply)
	t.Run("b", TestDoesNotApply)
}

func TestNeedsRoot(t *testing.T) {
	check.SkipUnavailable(t, "only root may mount a volume\nand a second line")
}

func TestNeedsProgram(t *testing.T) {
	t.Run("a", func(t *testing.T) { check.FailUnavailable(t, "etcd is not installed") })
}

func TestFailsOnce(t *testing.T) {
	t.Run("a", TestPasses)
	t.Run("a (b)", func(t *testing.T) {
		if isFirstRun() {
			t.Error("at the first run")
		}
	})
}

func TestFailsBeforeItNeedsRoot(t *testing.T) {
	t.Error("at every run")
	TestNeedsRoot(t)
}

func TestFailsAndThenSkips(t *testing.T) {
	if isFirstRun() {
		t.Fatal("at the first run")
	}
	t.Skip("at the second run")
}

func TestExits(*testing.T) { os.Exit(3) }

func TestFailsBesideAMissingProgram(t *testing.T) {
	t.Error("at every run")
	TestNeedsProgram(t)
}

func TestFailsAfterAMissingProgram(t *testing.T) {
	TestNeedsProgram(t)
	t.Error("at every run")
}
