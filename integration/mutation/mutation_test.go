package mutation

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
)

var withSim = flag.Bool("sim", false, "also run the checks that need integration/sim")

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
			for _, c := range m.checks {
				if testing.Short() || c.args[0] == "./integration/sim" && !*withSim {
					continue
				}
				cmd := exec.Command("go", append([]string{"test", overlay, "-vet=off", "-timeout=30m"}, c.args...)...)
				cmd.Dir = root()
				out, err := cmd.CombinedOutput()
				if err == nil || strings.Contains(string(out), "[build failed]") || !c.failure.Match(out) {
					t.Errorf("%s\ngo test %s did not fail with %q:\n%s", m.description, strings.Join(c.args, " "), c.failure, out)
				}
			}
		})
	}
}
