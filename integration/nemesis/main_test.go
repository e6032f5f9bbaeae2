//go:build integration

package nemesis

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// stageEnv tells the test binary why it has been executed again.
const stageEnv = "KLAMM_NEMESIS_STAGE"

// TestMain installs the Python clients in a child process, before the tests enter a network
// namespace that reaches no package index.
func TestMain(m *testing.M) {
	switch os.Getenv(stageEnv) {
	case "install":
		os.Exit(m.Run())
	case "":
		install := exec.Command(os.Args[0], "-test.run=^TestLibrdkafkaIsInstalled$")
		install.Env = append(os.Environ(), stageEnv+"=install")
		out, err := install.CombinedOutput()
		if err == nil {
			err = os.Setenv(stageEnv, "installed")
		}
		if err != nil {
			fmt.Fprintf(os.Stderr, "install the Python clients: %v\n%s", err, out)
			os.Exit(1)
		}
	}
	harness.WithNetwork(m)
}

func TestLibrdkafkaIsInstalled(t *testing.T) {
	_, python := harness.Python.Ready(t)
	if out, err := exec.Command("env", append(python, "-c", "import confluent_kafka")...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
