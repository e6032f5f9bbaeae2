//go:build integration

package containers

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
)

func TestQuorumManualRunsInOrder(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	harness.PrivateLoopback(t)
	harness.Need(t, "kcat", "apt-get install kcat")
	page, err := os.ReadFile("../../docs/quorum.md")
	if err != nil {
		t.Fatal(err)
	}
	script := `for tool in reassign-partitions cluster leader-election; do eval "kafka-$tool() { \"\$TOOLS\" $tool \"\$@\"; }"; done` + "\n"
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(page, -1) {
		script += string(block[1])
	}
	bin := t.TempDir()
	if err := os.Symlink(harness.Binary(t), filepath.Join(bin, "klamm")); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-exc", script)
	cmd.Dir, cmd.WaitDelay = t.TempDir(), time.Second
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "TOOLS="+harness.KafkaTools(t))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the nodes that the script left running
	}
	if reads := strings.Count(string(out), "\nhello\n"); err != nil || reads != 2 {
		t.Fatalf("error %v; the record was read %d times, want 2:\n%s", err, reads, out[max(0, len(out)-6000):])
	}
}
