//go:build integration

package clustertest

import (
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
)

// RunManual runs the sh blocks of a page in docs as one script, on a free port, and returns its output.
func RunManual(t *testing.T, name string) string {
	t.Helper()
	script := `trap 'kill $!; wait' EXIT; klamm() { "$KLAMM" "$@"; }` + "\n"
	page := check.ReadFile(t, checkout.Path(t, "docs", name))
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(page, -1) {
		script += string(block[1])
	}
	address := "localhost:" + harness.FreePort(t)
	cmd := check.Command(t, "bash", "-euc", strings.ReplaceAll(script, "klamm server", `"$KLAMM" server --listen `+address))
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "KLAMM="+harness.Binary(t), "KLAMM_BOOTSTRAP_SERVER="+address)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return string(out)
}
