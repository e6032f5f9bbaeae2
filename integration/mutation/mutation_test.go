package mutation

import (
	"flag"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/checkout"
)

var catch = flag.Bool("catch", false, "run the tests that must catch each mutation; otherwise only check that it applies")

// seedLine is what the simulation prints at the start of a random seed.
var seedLine = regexp.MustCompile(`(?m)^scripts/sim (-\S+ )*\d+  # writes `)

// command returns the go test that must fail. The simulation runs on its exact runtime, until its first failure.
func (c requiredFailure) command(t *testing.T, overlay string) *exec.Cmd {
	words := []string{"go", "test", overlay, "-vet=off", "-timeout=30m"}
	if c.args[0] == "./integration/sim" {
		words = []string{checkout.Path(t, "scripts", "sim"), "test", overlay, "-timeout=30m", "-failfast"}
		// An assertion of the product would often fire first, and hide whether the simulation's checks see the bug.
		if !strings.HasPrefix(c.failure.String(), "assertion failed") {
			words = append(words, "-tags=seeded,noassertions")
		}
	}
	cmd := exec.Command(words[0], slices.Concat(words[1:], c.args)...)
	cmd.Dir = checkout.Path(t)
	cmd.Env = append(os.Environ(), "TMPDIR="+t.TempDir()) // A failed run leaves its history there.
	return cmd
}

func TestMutationsAreCaught(t *testing.T) {
	files, err := os.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		m := Load(t, strings.TrimSuffix(file.Name(), ".txt"))
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			overlay := m.Overlay(t)
			if len(m.checks) == 0 {
				t.Fatal("the mutation names no test that catches it")
			}
			if !*catch {
				return
			}
			for _, c := range m.checks {
				out, err := c.command(t, overlay).CombinedOutput()
				if err == nil || strings.Contains(string(out), "[build failed]") || !c.failure.Match(out) {
					t.Errorf("%s\ngo test %s did not fail with %q:\n%s", m.description, strings.Join(c.args, " "), c.failure, out)
				} else if seeds := len(seedLine.FindAll(out, -1)); seeds > 0 {
					t.Logf("it takes %d seeds", seeds)
				}
			}
		})
	}
}
