//go:build integration

package tiering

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

// TestManualOfTieredStorage runs the sh blocks of the page as one script, on a free port.
func TestManualOfTieredStorage(t *testing.T) {
	t.Parallel()
	script := `trap 'kill $!; wait' EXIT; klamm() { "$KLAMM" "$@"; }` + "\n"
	page := check.ReadFile(t, checkout.Path(t, "docs", "tiered-storage.md"))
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
	check.Contains(t, string(out), " 0-999 ", "\n1000\n", " ok\n")
}
