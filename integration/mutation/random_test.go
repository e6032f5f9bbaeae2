package mutation

import (
	"flag"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/checkout"
)

var (
	sampleSize = flag.Int("mutants", 0, "draw this many random mutants, and run their packages' tests")
	sampleSeed = flag.Uint64("seed", 1, "the seed that draws the mutants; it draws others after any change of the packages")
	packages   = flag.String("packages", "./broker/replica/...,./storage/...,./controller/decide/...,./broker/coordinator/...",
		"the packages to draw mutants from, separated by commas")
	minCaught = flag.Int("min-caught", 0, "fail if the tests catch less than this percentage of the sample")
	chosenIDs = flag.String("mutant", "", "run only these mutants, and fail if one survives: FILE:LINE:COLUMN:OPERATOR,...")
)

func TestRandomMutantsAreCaught(t *testing.T) {
	if *sampleSize == 0 && *chosenIDs == "" {
		t.Skip("needs -mutants or -mutant")
	}
	r := newRunner(module{dir: checkout.Path(t), path: "github.com/klamm/klamm"})
	var mutants []mutant
	count, required := *sampleSize, *minCaught
	if *chosenIDs != "" {
		mutants = chosenMutants(t, r.module)
		count, required = len(mutants), 100
	} else {
		mutants = shuffled(r.mutants(t, strings.Split(*packages, ",")...), *sampleSeed)
		t.Logf("seed %d draws from %d mutants", *sampleSeed, len(mutants))
	}

	results := sample(mutants, count, func(m mutant) (o outcome) {
		// The subtest removes the mutant's binary and temporary files before the next one is built.
		t.Run(m.id(), func(t *testing.T) {
			o = r.try(t, m)
			t.Log(o)
		})
		if o == "" {
			t.Fatalf("mutant %s could not be tried", m.id())
		}
		return o
	})
	t.Log("\n" + summary(results))
	if s := scoreOf(results); s.percent() < required {
		t.Errorf("the tests caught %s, expected at least %d%%", s, required)
	}
}

// chosenMutants returns the mutants that the flag -mutant names.
func chosenMutants(t *testing.T, mod module) (chosen []mutant) {
	for id := range strings.SplitSeq(*chosenIDs, ",") {
		mutants := mod.mutants(t, "./"+path.Dir(id))
		i := slices.IndexFunc(mutants, func(m mutant) bool { return m.id() == id })
		if i < 0 {
			t.Fatalf("there is no mutant %s: check out the commit at which it was drawn", id)
		}
		chosen = append(chosen, mutants[i])
	}
	return chosen
}
