//go:build integration

package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
)

// Need returns the path of a program, or fails the test with a hint on how to install it.
func Need(t *testing.T, name, install string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		check.FailUnavailable(t, "%s is not installed, and this test shows what it does with klamm: %s", name, install)
	}
	return path
}

// KafkaTools returns the launcher of Apache Kafka's tools.
func KafkaTools(t *testing.T) string {
	t.Helper()
	if path := os.Getenv("KLAMM_KAFKA_TOOLS"); path != "" {
		return path
	}
	Need(t, "java", "apt-get install default-jre-headless")
	return checkout.Path(t, "integration", "kafkatools", "kafka")
}

// Build builds klamm from this checkout with build tags.
func Build(t *testing.T, tags string) string {
	t.Helper()
	return BuildWith(t, "-tags="+tags)
}

// BuildWith builds klamm from this checkout with one extra flag of go build.
func BuildWith(t *testing.T, flag string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "klamm")
	cmd := exec.Command("go", "build", flag, "-o", path, "./cmd/klamm")
	cmd.Dir, cmd.Env = checkout.Path(t), append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build with %s: %v\n%s", flag, err, out)
	}
	return path
}

// FirstRelease is the oldest release. It lacks transactions, an authorizer and the newer group protocols.
const FirstRelease = "2a640a9"

// Released returns the binary of FirstRelease.
func Released(t *testing.T) string {
	t.Helper()
	NotInProduction(t, "nodes without TLS and an authorizer")
	return Release(t, FirstRelease)
}

// Releases returns the commits of all releases, oldest first. The gate limits them with KLAMM_RELEASES.
func Releases(t *testing.T) []string {
	t.Helper()
	out, err := exec.Command(checkout.Path(t, "scripts", "released")).Output()
	if err != nil {
		t.Fatalf("list the releases: %v", err)
	}
	return strings.Fields(string(out))
}

// Release returns the binary of a release, built from the git history. It skips the test if KLAMM_RELEASES omits the release.
func Release(t *testing.T, commit string) string {
	t.Helper()
	if os.Getenv("KLAMM_RELEASES") != "" && !slices.Contains(Releases(t), commit) {
		t.Skipf("KLAMM_RELEASES omits release %s: run make soak", commit)
	}
	cmd := exec.Command(checkout.Path(t, "scripts", "released"), commit)
	cmd.Stderr = os.Stderr
	dir, err := cmd.Output()
	if err != nil {
		t.Fatalf("build release %s: %v", commit, err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), "bin", "klamm")
}
