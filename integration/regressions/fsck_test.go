//go:build integration

package regressions

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// wantFsck runs klamm storage fsck and checks its exit code and a part of its output.
func wantFsck(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	cmd := check.Command(t, harness.Binary(t), append([]string{"fsck"}, args...)...)
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
		t.Fatalf("fsck %q: %v, want exit code %d and %q:\n%s", args, err, code, text, out)
	}
}

// nodeWithRecords returns a running klamm and its topic of ten segments.
func nodeWithRecords(t *testing.T) (*harness.Node, string) {
	if t.Parallel(); onKafka {
		t.Skip("fsck predicts klamm's start")
	}
	n := ownNode(t)
	return n, fillSegments(dial(t, n.Address), 10)
}

func TestLostTopicIDIsRestored(t *testing.T) {
	n, topic := nodeWithRecords(t)
	wantFsck(t, 1, "stop the node", "--repair", n.Data())
	n.End(syscall.SIGTERM)
	wantFsck(t, 0, "notes: 0", n.Data())
	path := n.Data(topic+"-0", "partition.metadata")
	check.NoError(t, os.Remove(path))
	wantFsck(t, 3, "At its next start, the node leaves this replica offline.", n.Data())
	other := createTopic(mustStart(t, n))
	mustProduce(dial(t, n.Address), other, "a")
	eventually(t, "the log names the steps", func() bool { return strings.Contains(n.Log(), "klamm storage fsck --repair") })
	n.End(syscall.SIGTERM)
	wantFsck(t, 0, "repaired: "+path, "--repair", n.Data())
	c := mustStart(t, n)
	awaitLed(c, topic)
	wantOffsets(c, topic, 0, 10)
}

func TestFsckChecksTheMetadataDirectory(t *testing.T) {
	n, topic := nodeWithRecords(t)
	n.Kill()
	wantFsck(t, 0, "not marked clean", n.Data())
	for _, name := range []string{"quorum-state", "raft.db"} {
		path := n.Data("__cluster_metadata-0", name)
		before := check.ReadFile(t, path)
		check.WriteFile(t, path, make([]byte, len(before)))
		wantFsck(t, 4, "damaged: "+path, n.Data())
		n.Refuses(path)
		check.WriteFile(t, path, before)
	}
	path := filesOf(t, n, "__cluster_metadata", ".log")[0]
	data := check.ReadFile(t, path)
	data[70] ^= 1
	check.WriteFile(t, path, data)
	wantFsck(t, 4, "truncates the log to offset 0 and saves the rest", n.Data())
	awaitLed(mustStart(t, n), topic)
	if kept := filesOf(t, n, "__cluster_metadata", ".corrupt"); len(kept) != 1 {
		t.Errorf("the start saved %q", kept)
	}
}

func TestFsckReportsAChangedLastBatch(t *testing.T) {
	if t.Parallel(); onKafka {
		t.Skip("fsck predicts klamm's start")
	}
	n := ownNode(t)
	c := dial(t, n.Address)
	topic := createTopic(c)
	mustProduce(c, topic, "the only batch")
	n.Kill()
	path := n.Segments(topic, 0)[0]
	n.FlipBit(path, 70)
	wantFsck(t, 4, "damaged: "+path, n.Data())
}
