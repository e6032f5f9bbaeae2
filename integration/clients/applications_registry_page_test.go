//go:build integration

package clients

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

const (
	registryPage = "../../docs/develop/schema-registry.md"
	registryPin  = "testdata/applications/registry.txt" // later versions need Java 21
	// avroPins adds the extra "avro" of confluent-kafka to the libraries of harness.Python.
	avroPins = "testdata/applications/avro-requirements.txt"
)

// pageBlocks returns the page's code blocks in a language.
func pageBlocks(t *testing.T, language string) []string {
	t.Helper()
	blocks := check.Blocks(string(check.ReadFile(t, registryPage)), language)
	if len(blocks) == 0 {
		t.Fatalf("%s has no %s block", registryPage, language)
	}
	return blocks
}

// registrySettings returns the page's variables for the registry as options of the JVM.
func registrySettings(t *testing.T, servers, port string) (options []string) {
	t.Helper()
	values := strings.NewReplacer("localhost:9092", servers, "8081", port)
	for _, match := range regexp.MustCompile(`(?m)^export ((?:APICURIO|QUARKUS)_\w+)=(.*)$`).FindAllStringSubmatch(strings.Join(pageBlocks(t, "sh"), ""), -1) {
		options = append(options, "-D"+strings.ToLower(strings.ReplaceAll(match[1], "_", "."))+"="+values.Replace(match[2]))
	}
	return options
}

// installAsThePageDoes replaces the page's first block by the cached and pinned copies of what it
// downloads. It returns the variables that activate them.
func installAsThePageDoes(t *testing.T, block, dir string) (env []string) {
	t.Helper()
	pinned, python := harness.Python.Ready(t)
	version := regexp.MustCompile(`confluent-kafka(==\S+)`).FindSubmatch(check.ReadFile(t, filepath.Join(pinned, "requirements.txt")))[1]
	check.Contains(t, block, strings.Fields(string(check.ReadFile(t, registryPin)))[1], "confluent-kafka[avro]"+string(version))
	check.NoError(t, os.CopyFS(dir, os.DirFS(harness.Unpacked(t, registryPin))))
	libraries := t.TempDir()
	check.Output(t, "", append(python, "-m", "pip", "install", "--quiet", "--no-deps", "--no-compile", "--target", libraries, "-r", avroPins)...)
	bin := t.TempDir()
	check.NoError(t, os.Symlink(harness.Binary(t), filepath.Join(bin, "klamm")))
	return []string{"PYTHONPATH=" + libraries, "PATH=" + bin + ":" + filepath.Dir(python[0]) + ":" + os.Getenv("PATH")}
}

func TestSchemaRegistryManualRunsInOrder(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "development mode")
	harness.Need(t, "java", "apt-get install default-jdk-headless")
	harness.Need(t, "curl", "apt-get install curl")
	dir, blocks := t.TempDir(), pageBlocks(t, "sh")
	env := installAsThePageDoes(t, blocks[0], dir)

	broker := "localhost:" + harness.FreePort(t)
	ports := strings.NewReplacer("localhost:9092", broker, "--dev", "--dev --listen "+broker, "8080", harness.FreePort(t), "8081", harness.FreePort(t))
	check.WriteFile(t, filepath.Join(dir, "orders.py"), ports.Replace(pageBlocks(t, "python")[0]))
	script := ports.Replace(strings.Join(blocks[1:], ""))

	stdout, stderr, err := check.Script(t, dir, append(env, "KLAMM_BOOTSTRAP_SERVER="+broker), "set -x\n"+script)
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(dir, "registry.log")) // the test fails anyway
		t.Fatalf("%v\n%s\n%s\nregistry.log:\n%s", err, stdout, check.Clip(stderr), check.Clip(string(log)))
	}
	const printedByPython, printedByKlamm = `{'item': 'tea', 'quantity': 3}`, `{"item":"tea","quantity":3}`
	check.Contains(t, stdout, "\n"+printedByPython+"\n", "\n"+printedByKlamm+"\n")
}
