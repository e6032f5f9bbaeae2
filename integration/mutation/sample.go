package mutation

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

// A module is the source tree whose packages are mutated.
type module struct {
	dir  string
	path string // the prefix of its import paths
}

// goCommand returns a go command that runs in the module's root.
func (mod module) goCommand(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = mod.dir
	cmd.Env = append(os.Environ(), propertyTestEnv...)
	return cmd
}

// A listedPackage is a part of what go list prints about a package.
type listedPackage struct {
	ImportPath                         string
	GoFiles, TestGoFiles, XTestGoFiles []string
}

func (mod module) list(t *testing.T, patterns ...string) (packages []listedPackage) {
	t.Helper()
	cmd := mod.goCommand(t, slices.Concat([]string{"list", "-json"}, patterns)...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	check.NoError(t, err)
	for decoder := json.NewDecoder(strings.NewReader(string(out))); decoder.More(); {
		var p listedPackage
		check.NoError(t, decoder.Decode(&p))
		packages = append(packages, p)
	}
	return packages
}

// relative removes the module's path from an import path, or from a file name in a coverage profile.
func (mod module) relative(name string) string { return strings.TrimPrefix(name, mod.path+"/") }

// mutants returns every mutant of the packages. It leaves out their tests, and the files that
// build constraints exclude on this platform.
func (mod module) mutants(t *testing.T, patterns ...string) (all []mutant) {
	t.Helper()
	for _, p := range mod.list(t, patterns...) {
		for _, file := range p.GoFiles {
			name := path.Join(mod.relative(p.ImportPath), file)
			mutants, err := mutantsOf(name, string(check.ReadFile(t, filepath.Join(mod.dir, name))))
			check.NoError(t, err)
			all = append(all, mutants...)
		}
	}
	return all
}

// shuffled returns the mutants in the order in which a seed draws them. Each mutant is equally
// likely at each position, so a package's share of a sample follows its size.
func shuffled(mutants []mutant, seed uint64) []mutant {
	mutants = slices.Clone(mutants)
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(mutants), func(i, j int) { mutants[i], mutants[j] = mutants[j], mutants[i] })
	return mutants
}

// A result is the outcome of one mutant that compiles.
type result struct {
	mutant  mutant
	outcome outcome
}

// sample tries the mutants in order, until count of them have compiled.
func sample(mutants []mutant, count int, try func(mutant) outcome) (results []result) {
	for _, m := range mutants {
		if len(results) == count {
			break
		}
		if o := try(m); o != doesNotCompile {
			results = append(results, result{m, o})
		}
	}
	return results
}

// A score counts the mutants that were tried, and those that were caught.
type score struct{ caught, tried int }

func scoreOf(results []result) score {
	s := score{tried: len(results)}
	for _, r := range results {
		if r.outcome.isCaught() {
			s.caught++
		}
	}
	return s
}

func (s score) percent() int { return 100 * s.caught / max(s.tried, 1) }

func (s score) String() string { return fmt.Sprintf("%d of %d (%d%%)", s.caught, s.tried, s.percent()) }

// summary lists the survivors and the score of each package, and ends with the total.
func summary(results []result) string {
	byPackage := map[string][]result{}
	var packages []string
	for _, r := range results {
		dir := path.Dir(r.mutant.position.Filename)
		if byPackage[dir] == nil {
			packages = append(packages, dir)
		}
		byPackage[dir] = append(byPackage[dir], r)
	}
	slices.Sort(packages)

	var text strings.Builder
	for _, dir := range packages {
		fmt.Fprintf(&text, "%s: caught %s\n", dir, scoreOf(byPackage[dir]))
		for _, r := range byPackage[dir] {
			if !r.outcome.isCaught() {
				fmt.Fprintf(&text, "  %s %s: %s\n", r.mutant.id(), r.outcome, r.mutant.change())
			}
		}
	}
	fmt.Fprintf(&text, "total: caught %s\n", scoreOf(results))
	return text.String()
}
