//go:build integration

package failover

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

const topic = "t"

// cluster has one controller, and one partition that broker 1 leads and all brokers have.
type cluster struct {
	*harness.World
	brokers []int32
	values  []string // acknowledged
}

func startWithTopic(t *testing.T, controller harness.Kind, brokers int, settings ...string) *cluster {
	t.Helper()
	return withTopic(t, harness.StartSplit(t, []harness.Kind{controller}, slices.Repeat([]harness.Kind{harness.Klamm}, brokers), settings...))
}

func withTopic(t *testing.T, nodes *harness.Cluster) *cluster {
	t.Helper()
	c := &cluster{World: harness.NewWorld(t, nodes, kgo.MetadataMinAge(50*time.Millisecond))}
	c.Patience, c.Pause = time.Minute, 50*time.Millisecond
	for i := range int32(len(nodes.Nodes)) {
		c.brokers = append(c.brokers, i+1)
	}
	c.CreateOn(topic, c.brokers)
	c.AwaitISR(topic, c.brokers...)
	c.write(10)
	return c
}

func (c *cluster) write(count int) {
	c.T.Helper()
	for range count {
		value := fmt.Sprintf("value-%03d", len(c.values))
		c.Produce(topic, value)
		c.values = append(c.values, value)
	}
}

// endInTurn ends brokers, and waits each time until the controller has fenced it.
func (c *cluster) endInTurn(end func(*harness.Node), ids ...int32) {
	c.T.Helper()
	for _, id := range ids {
		end(c.Node(id))
		c.Await(fmt.Sprint("broker ", id, " to be fenced"), func() bool {
			out, _, _ := harness.Run(c.T, "metadata", "show", "--bootstrap-controller", c.Controllers[0].Controller, "--json", fmt.Sprint("brokers/", id))
			return strings.Contains(strings.Join(strings.Fields(out), ""), `"fenced":true`)
		})
	}
}

// run runs a command against a broker, and returns both of its outputs.
func (c *cluster) run(broker int32, args ...string) (string, bool) {
	out, errOut, ok := harness.Run(c.T, append(args, "-b", c.Node(broker).Address)...)
	return out + errOut, ok
}

// expect checks a command's success and parts of its output.
func (c *cluster) expect(broker int32, command string, succeeds bool, parts ...string) {
	c.T.Helper()
	out, ok := c.run(broker, strings.Fields(command)...)
	if ok != succeeds {
		c.T.Fatalf("klamm %s: success is %v, want %v:\n%s", command, ok, succeeds, out)
	}
	contains(c.T, "klamm "+command, out, parts...)
}

// contains ignores how columns are aligned.
func contains(t *testing.T, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), part) {
			t.Fatalf("%s lacks %q:\n%s", what, part, text)
		}
	}
}

func (c *cluster) losses(broker int32) []admin.Loss {
	c.T.Helper()
	out, errOut, _ := harness.Run(c.T, "partition", "losses", "--json", "-b", c.Node(broker).Address)
	var losses admin.Losses
	if err := json.Unmarshal([]byte(out), &losses); err != nil {
		c.T.Fatalf("klamm partition losses: %v\n%s%s", err, out, errOut)
	}
	return losses.Losses
}

// awaitLoss waits for a loss on a broker that has this many offsets, which is 0 if they are unknown.
func (c *cluster) awaitLoss(broker int32, offsets int64) (found admin.Loss) {
	c.T.Helper()
	c.Await(fmt.Sprint("a loss on broker ", broker), func() bool {
		for _, found = range c.losses(broker) {
			if found.Broker == broker && found.To-found.From == offsets && found.Path != "" {
				return true
			}
		}
		return false
	})
	return found
}

func (c *cluster) explain() string {
	return harness.MustRun(c.T, "metadata", "explain", "--bootstrap-controller", c.Controllers[0].Controller, topic+"/0")
}

func removePartition(t *testing.T, n *harness.Node) {
	check.NoError(t, os.RemoveAll(n.Data(topic+"-0")))
}
