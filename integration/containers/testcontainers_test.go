//go:build integration

package containers

import (
	"encoding/json"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/enginetest"
	"github.com/klamm/klamm/integration/internal/libraries"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

const testcontainersImage = "localhost/klamm-testcontainers:8.0.0"

var starts = flag.Int("starts", 2, "how often each program starts klamm through Testcontainers")

// start is what a program prints for each container that it has started with the Kafka module.
type start struct {
	// EmptyMs is the module's time for a container that only prints a line, and RecordMs that
	// from start() until klamm has acknowledged a record.
	EmptyMs, RecordMs int
	// Consumed is the value that a group has read.
	Consumed string
}

func testcontainersEngine(t *testing.T) *enginetest.Engine {
	e := enginetest.Start(t)
	e.Podman("load", "--input", enginetest.TestcontainersImage(distVariable))
	return e
}

// runModule runs a program, which can pull no image: neither Ryuk nor that of the startup checks.
func runModule(t *testing.T, e *enginetest.Engine, words ...string) (all []start) {
	t.Helper()
	settings := []string{"TESTCONTAINERS_RYUK_DISABLED=true", "TESTCONTAINERS_CHECKS_DISABLE=true", "HOME=" + t.TempDir()}
	// Otherwise the libraries look for a gateway if the test itself runs in a container.
	settings = append(settings, "TESTCONTAINERS_HOST_OVERRIDE=localhost", "TESTCONTAINERS_CONNECTION_MODE=docker_host")
	for line := range strings.Lines(e.Run(slices.Concat(settings, words)...)) {
		var s start
		check.NoError(t, json.Unmarshal([]byte(line), &s))
		check.Equal(t, "the consumed value", s.Consumed, "hello")
		all = append(all, s)
	}
	return all
}

// The test is not parallel, so that it also serves as the benchmark.
func TestModulesStartKlamm(t *testing.T) {
	harness.Soak(t)
	for name, prepare := range map[string]func(t *testing.T) []string{
		"go": func(t *testing.T) []string {
			program := filepath.Join(t.TempDir(), "program")
			check.Output(t, "", "go", "build", "-C", "testdata/go", "-o", program, ".")
			return []string{program}
		},
		"java": func(t *testing.T) []string {
			return []string{"java", "-cp", libraries.ClassPath(t, "testdata/java/pom.xml", "Start.java"), "Start"}
		},
		"node": func(t *testing.T) []string {
			return append(libraries.Node(t, "testdata/node"), "testdata/node/start.js")
		},
		"python": func(t *testing.T) []string {
			return append(libraries.Python(t, "testdata/python"), "testdata/python/start.py")
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := testcontainersEngine(t)
			all := runModule(t, e, append(prepare(t), testcontainersImage, fmt.Sprint(*starts))...)
			check.Equal(t, "starts", len(all), *starts)
			for _, s := range all {
				t.Logf("%d ms beyond an empty container: %d ms until the first acknowledgement, and %d ms for the empty one", s.RecordMs-s.EmptyMs, s.RecordMs, s.EmptyMs)
			}
		})
	}
}

func TestNodesModuleGetsItsSASLListener(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	e := testcontainersEngine(t)
	ca := certstest.NewCA(t, "ca")
	store := certstest.Settings(t, certstest.PKCS12, ca.Issue(t, "kafka", certstest.Hosts("localhost")))["ssl.keystore.location"]
	trusted := certstest.Settings(t, certstest.PEM, nil, ca)["ssl.truststore.location"]
	words := append(libraries.Node(t, "testdata/node"), "testdata/node/start.js", testcontainersImage, "1", store, certstest.Password, trusted)
	check.Equal(t, "starts", len(runModule(t, e, words...)), 1)
}

// No .NET runs here, so this is a script like that module's.
func TestLauncherTakesATrailingCommaAndStopsCleanly(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	h := &host{Engine: testcontainersEngine(t), t: t, bootstrap: "localhost:9092"}
	h.Podman("run", "--detach", "--name", "klamm", "--publish", "127.0.0.1:9092:9092", testcontainersImage,
		"/bin/sh", "-c", "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092,; /etc/kafka/docker/run")
	h.awaitReady("klamm")
	h.use("first")
	h.Podman("stop", "--time", "120", "klamm")
	check.Contains(t, h.Log("klamm"), `"stopped"`)
}
