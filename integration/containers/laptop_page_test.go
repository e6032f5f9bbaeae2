//go:build integration

package containers

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/enginetest"
)

const laptopPage = checkout + "/docs/develop/laptop-and-ci.md"

// laptop is a section of the page, and a directory on an engine's host in which its commands run.
type laptop struct {
	*enginetest.Engine
	t       *testing.T
	section string
	dir     string
	// bin begins the PATH. It has klamm, unless the section builds that.
	bin string
}

func newLaptop(t *testing.T, heading string) *laptop {
	harness.Soak(t)
	t.Parallel()
	return &laptop{Engine: enginetest.Start(t), t: t, section: check.Section(t, laptopPage, heading), dir: t.TempDir(), bin: t.TempDir()}
}

func (l *laptop) installKlamm() {
	check.NoError(l.t, os.Symlink(harness.Binary(l.t), filepath.Join(l.bin, "klamm")))
}

// defineDocker has Podman take Docker's commands, except for those of Docker's own Compose.
const defineDocker = `docker() { if [ "$1" = compose ]; then docker-compose "${@:2}"; else podman --url "$DOCKER_HOST" "$@"; fi; }
`

// words returns the command that runs a script with some more variables.
func (l *laptop) words(script string, variables ...string) []string {
	shell := []string{"env", "--chdir", l.dir, "PATH=" + l.bin + ":" + os.Getenv("PATH")}
	return l.Words(slices.Concat(shell, variables, []string{"bash", "-ec", defineDocker + script})...)
}

func (l *laptop) shell(script string, variables ...string) string {
	l.t.Helper()
	return check.Output(l.t, "", l.words(script, variables...)...)
}

func sourceTree(t *testing.T) string {
	path, err := filepath.Abs(checkout)
	check.NoError(t, err)
	return path
}

const getTopicsPage = "curl --fail --silent --location --noproxy localhost http://localhost:8080/topics"

func TestLaptopManualsNodeKeepsItsDataUntilItIsDeleted(t *testing.T) {
	l := newLaptop(t, "A development node")
	l.installKlamm()
	harness.Need(t, "curl", "apt-get install curl")
	commands, home := check.Blocks(l.section, "sh"), []string{"HOME=" + l.dir, "XDG_DATA_HOME="}
	// produceAndRead starts the node, adds a record, and returns all records.
	produceAndRead := func() string {
		var greeted atomic.Bool
		node := harness.StartProcess(t, "klamm", l.words("exec "+commands[0], home...), func(string) { greeted.Store(true) })
		defer node.Terminate(patience)
		check.Eventually(t, patience, "the node's greeting", greeted.Load)
		check.Contains(t, l.shell(getTopicsPage), "orders")
		return l.shell("echo hello | klamm topic produce orders --partition 2 >&2; klamm topic consume orders --from start --exit-at-end")
	}
	check.Equal(t, "records", produceAndRead(), "hello\n")
	check.Equal(t, "records after a restart", produceAndRead(), "hello\nhello\n")
	l.shell(commands[1], home...)
	check.Equal(t, "records after a fresh start", produceAndRead(), "hello\n")
}

func TestMakeRunStartsANodeWithItsConsole(t *testing.T) {
	l := newLaptop(t, "A development node")
	harness.Need(t, "curl", "apt-get install curl")
	// Other tests are running bin/klamm, so make writes another file.
	binary, err := filepath.Rel(sourceTree(t), filepath.Join(l.bin, "klamm"))
	check.NoError(t, err)
	var greeted atomic.Bool
	words := l.words(`make -C "$SOURCE" run BIN="$BINARY" & trap "kill $!; wait" EXIT; cat`, "SOURCE="+sourceTree(t), "BINARY="+binary, "XDG_DATA_HOME="+l.dir)
	run := harness.StartProcess(t, "make run", words, func(line string) {
		if strings.Contains(line, "serves on localhost:9092") {
			greeted.Store(true)
		}
	})
	defer run.End(patience)
	check.Eventually(t, 5*patience, "the build and the node's greeting", greeted.Load)
	check.Contains(t, l.shell("klamm topic create orders >&2; "+getTopicsPage), "orders")
}

func TestLaptopManualsComposeFileServesTheHostAndAContainer(t *testing.T) {
	l := newLaptop(t, "Compose")
	l.installKlamm()
	harness.Need(t, "docker-compose", "scripts/programs docker-compose")
	l.Podman("load", "--input", harness.Artifact(distVariable, ".oci.tar"))
	// The application prints the topic's records. Its image is the one that has a shell.
	l.Podman("load", "--input", enginetest.TestcontainersImage(distVariable))
	l.Podman("create", "--name", "app", testcontainersImage, "sh", "-c", `klamm topic consume orders --from start -b "$BOOTSTRAP_SERVERS"`)
	l.Podman("commit", "app", "docker.io/library/my-app")
	check.WriteFile(t, filepath.Join(l.dir, "compose.yaml"), check.Blocks(l.section, "yaml")[0])
	commands := check.Blocks(l.section, "sh")
	up := func(want string) {
		t.Helper()
		l.WithHealthChecks(func() { l.shell(commands[0]) })
		check.Equal(t, "records on the host", l.shell("klamm topic consume orders --from start --exit-at-end"), want)
		check.Eventually(t, patience, "the application to print the records", func() bool {
			return strings.Contains(l.shell("docker compose logs --no-log-prefix app"), want)
		})
	}

	up("hello\n")
	l.shell("docker compose down --timeout 1")
	up("hello\nhello\n")
	l.shell(commands[1])
	up("hello\n")
}

func TestLaptopManualsJobRunsTheTestsAndStopsTheNode(t *testing.T) {
	l := newLaptop(t, "A CI job")
	_, script, found := strings.Cut(check.Blocks(l.section, "yaml")[0], "- run: |\n")
	if !found {
		t.Fatal("the job has no script")
	}
	check.NoError(t, os.Symlink(sourceTree(t), filepath.Join(l.dir, ".klamm")))
	// These are the effects of the action that installs Go, and a place for mktemp that the test removes.
	variables := []string{"GOBIN=" + l.bin, "TMPDIR=" + t.TempDir()}

	check.WriteFile(t, filepath.Join(l.dir, "Makefile"), "test:\n\texit 1\n")
	_, err := check.TryOutput(t, "", l.words(script, variables...)...)
	check.Contains(t, fmt.Sprint(err), "exit status 2", "test] Error 1")
	_, err = check.TryOutput(t, "", l.words("klamm topic list --timeout 1s")...)
	check.Contains(t, fmt.Sprint(err), "connection refused")

	check.WriteFile(t, filepath.Join(l.dir, "Makefile"), "test:\n\techo hello | klamm topic produce orders --partition 2\n\tklamm topic consume orders --from start --exit-at-end\n")
	check.Contains(t, l.shell(script, variables...), "\nhello\n")
}

func TestLaptopManualsTestcontainersAreThoseThatRun(t *testing.T) {
	l := newLaptop(t, "Testcontainers")
	commands := strings.ReplaceAll(check.Blocks(l.section, "sh")[0], "amd64", runtime.GOARCH)
	l.shell(`make() { command make -C "$SOURCE" DIST="$PWD/dist" "$@"; }`+"\n"+commands, "SOURCE="+sourceTree(t))
	l.Podman("image", "exists", testcontainersImage)
	check.Contains(t, l.section, "`"+testcontainersImage+"`")

	// TestModulesStartKlamm runs these programs.
	modules := map[string]struct{ program, pins, format string }{
		"Java":    {"java/Start.java", "java/pom.xml", "testcontainers-kafka</artifactId><version>%s<"},
		"Go":      {"go/main.go", "go/go.mod", "modules/kafka v%s\n"},
		"Python":  {"python/start.py", "python/requirements.txt", "testcontainers==%s\n"},
		"Node.js": {"node/start.js", "node/package.json", `"@testcontainers/kafka":"%s"`},
	}
	rows := check.Rows(l.section)
	check.Equal(t, "languages in the table", len(rows), len(modules))
	for _, row := range rows {
		module := modules[row[0]]
		check.Contains(t, string(check.ReadFile(t, "testdata/"+module.pins)), fmt.Sprintf(module.format, row[1]))
		check.Contains(t, string(check.ReadFile(t, "testdata/"+module.program)), strings.Trim(row[2], "`"))
	}
}
