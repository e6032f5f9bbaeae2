package mutation

import (
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

func TestSeedDecidesTheOrderAndFavoursNoMutant(t *testing.T) {
	mutants := mutantsOfBody(t, strings.Repeat("g()\n", 10))
	if !slices.Equal(shuffled(mutants, 1), shuffled(mutants, 1)) || slices.Equal(shuffled(mutants, 1), shuffled(mutants, 2)) {
		t.Error("the order does not depend on the seed alone")
	}
	drawnFirst := map[string]int{}
	for seed := range uint64(10_000) {
		drawnFirst[shuffled(mutants, seed)[0].id()]++
	}
	for _, m := range mutants {
		if n := drawnFirst[m.id()]; n < 900 || n > 1100 {
			t.Errorf("%s is drawn first by %d seeds, expected about 1000", m.id(), n)
		}
	}
}

func TestSampleReplacesMutantsThatDoNotCompileAndListsSurvivors(t *testing.T) {
	mutants := mutantsOfBody(t, "a()\nb()\nc()\nd()\ne()\nf()")
	mutants[4].position.Filename = "other/f.go"
	outcomes := map[string]outcome{
		"a()": failedTests, "b()": doesNotCompile, "c()": survived, "d()": timedOut, "e()": notExecuted,
	}
	results := sample(mutants, 4, func(m mutant) outcome { return outcomes[m.old] })
	check.Equal(t, "summary", summary(results), `other: caught 0 of 1 (0%)
  other/f.go:8:1:delete is never executed: [-e()-]
p: caught 2 of 3 (66%)
  p/f.go:6:1:delete survives: [-c()-]
total: caught 2 of 4 (50%)
`)
}
