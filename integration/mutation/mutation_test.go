package mutation

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/checkout"
)

var catch = flag.Bool("catch", false, "run the tests that must catch each mutation; otherwise only check that it applies")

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
				cmd := exec.Command("go", append([]string{"test", overlay, "-vet=off", "-timeout=30m"}, c.args...)...)
				cmd.Dir = checkout.Path(t)
				out, err := cmd.CombinedOutput()
				if err == nil || strings.Contains(string(out), "[build failed]") || !c.failure.Match(out) {
					t.Errorf("%s\ngo test %s did not fail with %q:\n%s", m.description, strings.Join(c.args, " "), c.failure, out)
				}
			}
		})
	}
}
