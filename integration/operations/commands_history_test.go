//go:build integration

package operations

import (
	"bufio"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// follower reads the output of metadata history --follow.
type follower struct {
	t     *testing.T
	lines *bufio.Scanner
	seen  []string
}

func (f *follower) await(part string) {
	f.t.Helper()
	for f.lines.Scan() {
		if f.seen = append(f.seen, f.lines.Text()); strings.Contains(f.lines.Text(), part) {
			return
		}
	}
	f.t.Fatalf("the timeline ended without %q:\n%s", part, strings.Join(f.seen, "\n"))
}

func TestHistorySaysWhyALeaderChangedAndFollowsTheCluster(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3)
	s := newShell(harness.NewWorld(t, c))
	cmd := s.command("metadata history --follow --from now")
	out, err := cmd.StdoutPipe()
	check.NoError(t, err)
	check.NoError(t, cmd.Start())
	timeline := &follower{t: t, lines: bufio.NewScanner(out)}
	timeline.await("the cluster, up to offset")

	s.expect(0, "topic create orders -p 30 -r 3")
	timeline.await("topic orders created: 30 partitions  # CreateTopics by User:")
	s.await(0, "cluster health")
	s.expect(0, "partition move orders/3 --to 1,2,3 --yes")
	s.expect(0, "partition elect --all --yes")

	// The command has read from this broker so far.
	c.Node(1).Stop()
	timeline.await("# broker 1: controlled shutdown")
	c.Node(1).Restart()
	s.await(0, "cluster health")
	timeline.await("broker 1 unfenced")
	check.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	check.NoError(t, cmd.Wait())
	check.Equal(t, "creations in the timeline", strings.Count(strings.Join(timeline.seen, "\n"), "topic orders created"), 1)

	for line, answer := range map[string]string{
		"metadata history orders-3 --from yesterday": "partition orders-3: leader 1 -> 2, isr ",
		"metadata history orders":                    "30 ISRs shrank) # broker 1: controlled shutdown",
		"metadata history":                           "broker 1 began to shut down",
		"metadata explain orders":                    "orders has 30 partitions: 30 online",
		"metadata explain brokers/1":                 "broker 1 is running",
		"metadata diff @1 orders":                    "topic orders created: 30 partitions",
	} {
		if text := s.await(0, line, answer); strings.Count(text, "\n") > 20 {
			t.Errorf("klamm %s needs more than 20 lines:\n%s", line, text)
		}
	}
	check.Equal(t, "the note about the source", s.run("metadata show orders").stderr, "")
}
