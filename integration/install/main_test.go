//go:build integration

package install

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

const (
	checkout = "../.."
	// distVariable names the output of make dist. If it is not set, TestMain builds it.
	distVariable = "KLAMM_DIST"
	patience     = 2 * time.Minute
)

func TestMain(m *testing.M) {
	// Nothing can be downloaded inside the network namespace: neither Kafka's tools, nor nfpm for make dist.
	tools := cmp.Or(os.Getenv("KLAMM_KAFKA_TOOLS"), "../kafkatools/kafka")
	if out, err := exec.Command(tools, "install").CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "install Kafka's tools: %v\n%s", err, out)
	}
	if harness.Soaking() {
		err := errors.Join(harness.MakeDist(distVariable, checkout), firstDeb.makeDist(), secondDeb.makeDist())
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	harness.WithNetwork(m)
}

func artifact(suffix string) string { return harness.Artifact(distVariable, suffix) }

// writeFile also creates the directories.
func writeFile(t *testing.T, path, text string) {
	t.Helper()
	check.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check.WriteFile(t, path, text)
}

// cli runs an installed klamm. It holds the words that precede the arguments.
type cli struct {
	t     *testing.T
	words []string
}

func (c cli) command(args ...string) []string { return slices.Concat(c.words, args) }

func (c cli) run(args ...string) string {
	c.t.Helper()
	return check.Output(c.t, "", c.command(args...)...)
}

// start runs a node in the background.
func (c cli) start(name string, args ...string) *harness.Process {
	c.t.Helper()
	return harness.StartProcess(c.t, name, c.command(args...), func(string) {})
}

// awaitReady waits for the node at an address, or for the one that the environment names.
func (c cli) awaitReady(address ...string) {
	c.t.Helper()
	c.run(append([]string{"probe", "--wait", patience.String()}, address...)...)
}

// expectRecords checks the values in a topic, in any order.
func (c cli) expectRecords(bootstrap, topic string, want []string) {
	c.t.Helper()
	got := strings.Fields(c.run("topic", "consume", topic, "--from", "start", "--exit-at-end", "-b", bootstrap))
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		c.t.Fatalf("%s has %d records, want %d: %.200s", topic, len(got), len(want), fmt.Sprint(got))
	}
}

// keyed is the line for klamm topic produce -K = of a record whose value is also its key,
// which spreads records over all partitions.
func keyed(value string) string { return value + "=" + value + "\n" }

func (c cli) produce(bootstrap, topic string, values ...string) {
	c.t.Helper()
	var lines strings.Builder
	for _, value := range values {
		lines.WriteString(keyed(value))
	}
	check.Output(c.t, lines.String(), c.command("topic", "produce", topic, "-K", "=", "-b", bootstrap)...)
}
