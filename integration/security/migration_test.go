//go:build integration

package security

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// These are the steps of docs/operate/security.md for the controller listener, with separate
// brokers, which must be sent to the listener whose protocol they speak.
func TestRollingRestartsSecureControllerListener(t *testing.T) {
	t.Parallel()
	t.Run("static", func(t *testing.T) {
		kinds := []harness.Kind{harness.Klamm, harness.Klamm, harness.Klamm}
		secureControllers(t, harness.StartSplit(t, kinds, kinds[:2]), func(addresses []string) string {
			return fmt.Sprintf("controller.quorum.voters=101@%s,102@%s,103@%s", addresses[0], addresses[1], addresses[2])
		})
	})
	t.Run("dynamic", func(t *testing.T) {
		secureControllers(t, harness.StartDynamic(t, 3, 0, 2), func(addresses []string) string {
			return "controller.quorum.bootstrap.servers=" + strings.Join(addresses, ",")
		})
	})
}

func secureControllers(t *testing.T, c *harness.Cluster, quorum func(addresses []string) string) {
	s, w := harness.NewSecurity(t, "SSL", ""), harness.NewWorld(t, c)
	var secured []string
	for range c.Controllers {
		secured = append(secured, "localhost:"+harness.FreePort(t))
	}
	topics := 0
	// restart also shows that every broker still forwards requests and follows the metadata.
	restart := func(n *harness.Node, settings ...string) {
		t.Helper()
		n.Stop()
		n.Configure(settings...)
		n.Restart()
		topics++
		topic := fmt.Sprint("t", topics)
		w.CreateOn(topic, []int32{1, 2})
		w.AwaitISR(topic, 1, 2)
	}
	common := append(slices.DeleteFunc(s.Settings(), func(line string) bool { return !strings.HasPrefix(line, "ssl.") }),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURED:SSL")

	for i, n := range c.Controllers {
		restart(n, append(common, "controller.listener.names=CONTROLLER,SECURED", "listeners=CONTROLLER://"+n.Controller+",SECURED://"+secured[i])...)
	}
	w.Await("the new listener in the voters' records", func() bool {
		req := harness.QuorumRequest(protocol.MetadataTopic, 0)
		nodes := harness.Ask[*kmsg.DescribeQuorumResponse](w, req).Nodes
		return strings.HasPrefix(quorum(secured), "controller.quorum.voters") ||
			len(nodes) == 3 && !slices.ContainsFunc(nodes, func(n kmsg.DescribeQuorumResponseNode) bool { return len(n.Listeners) < 2 })
	})
	// One broker switches before the controllers, and one after them.
	switched := append(common, "controller.listener.names=SECURED,CONTROLLER", quorum(secured))
	for _, n := range slices.Concat(c.Nodes[:1], c.Controllers, c.Nodes[1:]) {
		restart(n, switched...)
	}
	for i, n := range c.Controllers {
		plain := n.Controller
		n.Controller = secured[i]
		restart(n, "controller.listener.names=SECURED", "listeners=SECURED://"+secured[i])
		if _, err := client.Dial(w.Within(), plain, client.Config{}); err == nil {
			t.Errorf("%s is still open", plain)
		}
	}
	for _, n := range c.All() {
		if log := n.Log(); strings.Contains(log, "does not use TLS") || strings.Contains(log, "after an invalid request") {
			t.Errorf("a node was dialed with the wrong protocol:\n%s", log)
		}
	}
}
