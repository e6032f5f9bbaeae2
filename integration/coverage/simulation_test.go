package coverage

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/cover"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
)

var (
	measures    = flag.Bool("measure", false, "run the simulation with coverage")
	profileFile = flag.String("profile", "", "with -measure, keep the coverage profile in this `file`; without it, read that file")
	missedIn    = flag.String("missed", "", "list the error branches that did not run in these `components`, separated by commas")
	seeds       = flag.Int("seeds", 100, "the simulation's -seeds")
	firstSeed   = flag.Uint64("first", 1, "the simulation's -first")
)

// TestSimulationCoverage prints the report.
func TestSimulationCoverage(t *testing.T) {
	if !*measures && *profileFile == "" {
		t.Skip("this test needs -measure or -profile")
	}
	listed := strings.FieldsFunc(*missedIn, func(r rune) bool { return r == ',' })
	for _, name := range listed {
		if !slices.ContainsFunc(components, func(c component) bool { return c.name == name }) {
			t.Fatalf("-missed names %q, which is not one of the components %v", name, components)
		}
	}
	profile := filepath.Join(t.TempDir(), "profile.txt")
	if *profileFile != "" {
		profile = *profileFile
	}
	if *measures {
		runSimulation(t, profile)
	}
	profiles, err := cover.ParseProfiles(profile)
	check.NoError(t, err)
	var rows []row
	for _, c := range components {
		r, err := c.measure(profiles, os.DirFS(checkout.Path(t)))
		check.NoError(t, err)
		rows = append(rows, r)
		if slices.Contains(listed, c.name) {
			t.Logf("the error branches of %s that did not run:\n%s", c.name, r.formatMissed())
		}
	}
	t.Logf("the simulation has executed:\n%s", formatTable(rows))
}

// runSimulation runs all tests of the simulation, so that a new kind of seed counts without a change here. It uses
// one process, because a profile lacks what other processes execute. For that reason it also skips TestReplay.
func runSimulation(t *testing.T, profile string) {
	profile, err := filepath.Abs(profile)
	check.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), checkout.Path(t, "scripts", "sim"), "test", "-count=1", "-timeout=0", "-skip=^TestReplay$",
		"-coverpkg="+coveredPackages(components), "-coverprofile="+profile, "./integration/sim",
		"-args", fmt.Sprint("-seeds=", *seeds), fmt.Sprint("-first=", *firstSeed))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("the simulation has failed: %v\n%s", err, out) // Unless it has panicked, there is a profile.
	}
}
