//go:build integration

package failover

import (
	"bufio"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestRecoverElectsLeadersForAllOfflinePartitions(t *testing.T) {
	t.Parallel()
	const width = 50 // more than a broker is asked about at a time
	c := startWithTopic(t, harness.Klamm, 2)
	c.expect(2, "partition recover --all", true, "no partition is offline")
	c.CreateOn("wide", slices.Repeat([][]int32{{1, 2}}, width)...)
	c.CreateOn("alone", []int32{1})
	c.Await("all replicas", func() bool { _, ok := c.run(2, "cluster", "health"); return ok })
	c.endInTurn((*harness.Node).Stop, 2)
	c.write(5)
	c.endInTurn((*harness.Node).Kill, 1)
	c.Node(2).Restart()

	c.expect(2, "partition recover --all --dry-run", false, "alone 0 - - no replica is available",
		"t 0 2 10 whole records that exist only on broker 1", "wide 49 2 0", "1 partition(s) have no available replica, such as alone-0")
	c.expect(2, "partition recover --all", false, "Elect the leaders of 51 partition(s)?", "nothing was changed")
	c.expect(2, "partition recover t/0 wide/0,1 --yes", true, "elected the leaders of 3 partition(s)")
	c.AwaitISR(topic, 2)

	out, errOut, ok := harness.Run(t, "partition", "recover", "--all", "--yes", "--json", "-b", c.Node(2).Address)
	var results []admin.RecoveryResult
	check.NoError(t, json.Unmarshal([]byte(out), &results))
	failed := slices.DeleteFunc(slices.Clone(results), func(r admin.RecoveryResult) bool { return r.Elected })
	if ok || len(results) != width-1 || len(failed) != 1 || failed[0].Topic != "alone" || !strings.Contains(failed[0].Error, "no replica") {
		t.Fatalf("success is %v, with %d results, of which these failed: %+v\n%s", ok, len(results), failed, errOut)
	}
	c.expect(2, "partition recover t wide", true, "no partition is offline")
	c.expect(2, "partition recover --all --yes", false, "alone 0 - - no replica is available")
}

func TestRecoverElectsNothingIfABetterReplicaReturnsDuringTheQuestion(t *testing.T) {
	t.Parallel()
	c := startWithTopic(t, harness.Klamm, 3)
	c.endInTurn((*harness.Node).Stop, 3)
	c.write(5)
	c.endInTurn((*harness.Node).Stop, 2)
	c.write(5)
	c.endInTurn((*harness.Node).Kill, 1)
	c.Node(3).Restart()

	one, all := c.ask(3, "partition recover t/0"), c.ask(3, "partition recover --all")
	c.Node(2).Restart()
	c.Await("the replica on broker 2", func() bool {
		out, _ := c.run(3, "partition", "recover", "t/0", "--leader", "2", "--dry-run")
		return strings.Contains(out, "(leader)")
	})
	contains(t, "the recovery of one partition", one(), "have changed while the question was open")
	contains(t, "the recovery of all partitions", all(), "have changed while the question was open")
	c.expect(3, "partition recover --all --dry-run", true, "t 0 2 15")
}

// ask runs a command up to its question. approve answers yes, and returns the rest of standard error.
func (c *cluster) ask(broker int32, command string) (approve func() string) {
	c.T.Helper()
	cmd := check.Command(c.T, harness.Binary(c.T), append(strings.Fields(command), "-b", c.Node(broker).Address)...)
	stdin, err := cmd.StdinPipe()
	check.NoError(c.T, err)
	stderr, err := cmd.StderrPipe()
	check.NoError(c.T, err)
	check.NoError(c.T, cmd.Start())
	printed := bufio.NewReader(stderr)
	for text := ""; !strings.HasSuffix(text, "[y/N]"); {
		if text, err = printed.ReadString(']'); err != nil {
			c.T.Fatalf("klamm %s ended without a question: %s", command, text)
		}
	}
	return func() string {
		_, err := io.WriteString(stdin, "y\n")
		check.NoError(c.T, err)
		rest, err := io.ReadAll(printed)
		check.NoError(c.T, err)
		if cmd.Wait() == nil {
			c.T.Errorf("klamm %s has succeeded", command)
		}
		return string(rest)
	}
}
