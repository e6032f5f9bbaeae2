//go:build integration

package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// The test is not parallel, because the README uses a fixed port.
func TestReadmeRunsInOrder(t *testing.T) {
	// The binary is already built.
	script := commandsOf(t, "README.md", "make build")
	runCommands(t, script, map[string]int{"hello": 1})
}

// commandsOf joins the sh blocks of a page, without the lines to skip.
func commandsOf(t *testing.T, page string, skip ...string) string {
	t.Helper()
	text := check.ReadFile(t, filepath.Join("..", "..", page))
	script := "\n" + strings.Join(check.Blocks(string(text), "sh"), "")
	for _, line := range skip {
		before, after, found := strings.Cut(script, "\n"+line+"\n")
		if !found {
			t.Fatalf("%s has no command %q", page, line)
		}
		script = before + "\n" + after
	}
	return script
}

// defineKafkaTools defines each of Kafka's tools as kafka-NAME and as kafka-NAME.sh.
const defineKafkaTools = `for tool in $("$TOOLS" tools); do
  for name in kafka-$tool kafka-$tool.sh; do eval "$name() { \"\$TOOLS\" $tool \"\$@\"; }"; done
done
`

// runCommands runs a script in a directory that holds only bin/klamm. Every command
// must succeed, and each line in reads must be printed that many times.
func runCommands(t *testing.T, script string, reads map[string]int) {
	t.Helper()
	harness.PrivateLoopback(t)
	harness.Need(t, "kcat", "apt-get install kcat")
	dir := t.TempDir()
	check.NoError(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	check.NoError(t, os.Symlink(harness.Binary(t), filepath.Join(dir, "bin", "klamm")))
	env := []string{"XDG_DATA_HOME=" + t.TempDir(), "TOOLS=" + harness.KafkaTools(t)}
	stdout, stderr, err := check.Script(t, dir, env, defineKafkaTools+"set -x\n"+script)
	if err != nil {
		t.Error(err)
	}
	for record, want := range reads {
		if got := strings.Count(stdout, "\n"+record+"\n"); got != want {
			t.Errorf("line %q was printed %d times, want %d", record, got, want)
		}
	}
	if t.Failed() {
		tail := func(s string) string { return s[max(0, len(s)-6000):] }
		t.Logf("stdout:\n%s\nstderr:\n%s", tail(stdout), tail(stderr))
	}
}
