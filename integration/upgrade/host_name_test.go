//go:build integration

package upgrade

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// onPod starts a new node without an advertised host, on a machine whose names are those of a StatefulSet's pod.
func onPod(t *testing.T, kind harness.Kind, binary string) *harness.Node {
	n := harness.Configured(t, kind)
	omitHost(t, n)
	n.Format()
	startOnPod(t, n, binary)
	return n
}

func omitHost(t *testing.T, n *harness.Node) {
	harness.NotInProduction(t, "one plaintext listener")
	if _, err := check.TryOutput(t, "", "unshare", "--mount", "--uts", "true"); err != nil {
		check.SkipUnavailable(t, "namespaces need root: %v", err)
	}
	_, port, err := net.SplitHostPort(n.Address)
	check.NoError(t, err)
	n.Configure("advertised.listeners=PLAINTEXT://:" + port)
}

// podCommand returns the words that run a command on such a machine.
func podCommand(t *testing.T) []string {
	hosts := filepath.Join(t.TempDir(), "hosts")
	check.WriteFile(t, hosts, "127.0.0.1 localhost\n127.0.0.2 node1.example.test node1\n")
	return []string{"unshare", "--mount", "--uts", "sh", "-ec", `mount --bind "$0" /etc/hosts; echo node1 >/proc/sys/kernel/hostname; exec "$@"`, hosts}
}

func startOnPod(t *testing.T, n *harness.Node, binary string) {
	if binary != "" {
		n.Use(binary)
	}
	n.Wrap(podCommand(t)...)
	n.Restart()
}

func advertisedHost(t *testing.T, n *harness.Node) (host string) {
	w := n.World()
	w.Await("the broker in its metadata", func() bool {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(w.Within(), w.Client.SeedBrokers()[0])
		if err == nil && len(resp.Brokers) > 0 {
			host = resp.Brokers[0].Host
		}
		return host != ""
	})
	return host
}

func TestNewNodeAdvertisesItsCanonicalName(t *testing.T) {
	t.Parallel()
	check.Equal(t, "the host", advertisedHost(t, onPod(t, harness.Klamm, "")), "node1.example.test")
	t.Run("as Kafka does", func(t *testing.T) {
		harness.Soak(t)
		check.Equal(t, "the host", advertisedHost(t, onPod(t, harness.Kafka, "")), "node1.example.test")
	})
}

func TestUpgradedNodeKeepsItsShortName(t *testing.T) {
	t.Parallel()
	n := onPod(t, harness.Klamm, harness.Release(t, "6dcfe76d"))
	for range 2 {
		check.Equal(t, "the host", advertisedHost(t, n), "node1")
		n.Stop()
		startOnPod(t, n, harness.Binary(t))
	}
	check.Equal(t, "the host", advertisedHost(t, n), "node1")
}

func TestNodeThatWasOnlyFormattedKeepsItsShortName(t *testing.T) {
	t.Parallel()
	for formatter, want := range map[string]string{harness.Release(t, "6dcfe76d"): "node1", harness.Binary(t): "node1.example.test"} {
		n := harness.Configured(t, harness.Klamm)
		omitHost(t, n)
		_, port, err := net.SplitHostPort(n.Controller)
		check.NoError(t, err)
		n.Configure("listeners=PLAINTEXT://"+n.Address+",CONTROLLER://:"+port,
			"controller.quorum.voters=", "controller.quorum.bootstrap.servers="+n.Controller)
		format := append(podCommand(t), formatter, "storage", "format", "-t", harness.ClusterID, "-c", n.Config(), "--standalone")
		check.NoError(t, check.Command(t, format[0], format[1:]...).Run())
		startOnPod(t, n, "")
		check.Equal(t, "the host", advertisedHost(t, n), want)
	}
}

func TestBrokerOnANewDiskKeepsItsShortName(t *testing.T) {
	harness.Soak(t)
	n := harness.StartSplit(t, []harness.Kind{harness.Klamm}, []harness.Kind{harness.Klamm}).Nodes[0]
	n.Stop()
	omitHost(t, n)
	startOnPod(t, n, harness.Release(t, "6dcfe76d"))
	n.Stop()
	n.Wipe()
	startOnPod(t, n, harness.Binary(t))
	check.Equal(t, "the host", advertisedHost(t, n), "node1")
}
