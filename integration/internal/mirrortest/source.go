//go:build integration

package mirrortest

import (
	"cmp"
	"errors"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/delaylink"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/integration/internal/requests"
)

// Kafka21 is the oldest source that a mirror supports.
const Kafka21 harness.Kind = "kafka-2.1"

// SourceID is the cluster ID of a source without ZooKeeper. Targets have harness.ClusterID.
const SourceID = "dGhlLW1pcnJvcnMtc291cg"

// User is the mirror's user on a secured source.
const User = "alice"

// SourceConfig describes a source. The zero value is one klamm node.
type SourceConfig struct {
	// Kind is the implementation. Kafka 3.9 and 2.1 run with ZooKeeper.
	Kind harness.Kind
	// Brokers is the number of klamm or Kafka 4.4 nodes.
	Brokers int
	// ClusterID replaces SourceID.
	ClusterID string
	// Secured gives the mirror a listener with TLS and SCRAM, and only the rights that the manual lists.
	Secured bool
	// Proxied puts a Proxy before the mirror's listener.
	Proxied bool
	// RoundTrip is the distance of all brokers from the mirror and the commands. Without root, the test is skipped.
	RoundTrip time.Duration
	Settings  []string
	// Prepare can configure single nodes before they are formatted.
	Prepare func(*harness.Cluster)
}

// Source is a cluster to be mirrored. The test's own clients use plaintext, and have all rights.
type Source struct {
	*harness.World
	// Properties are the lines of the mirror's file.
	Properties []string
	// Proxy is nil unless the source is proxied.
	Proxy *Proxy

	zooKeeper string    // its address, or ""
	opts      []kgo.Opt // of the test's clients
}

// small are settings with which a cluster needs little time to start.
func small(brokers int) []string {
	replicas := map[bool]string{false: "1", true: "3"}[brokers >= 3]
	return grouptest.Settings("offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2", "share.coordinator.state.topic.num.partitions=1",
		"default.replication.factor="+replicas, "offsets.topic.replication.factor="+replicas, "transaction.state.log.replication.factor="+replicas,
		"share.coordinator.state.topic.replication.factor="+replicas, "transaction.state.log.min.isr=1", "share.coordinator.state.topic.min.isr=1")
}

// NewWorld returns a cluster with a client that notices new leaders soon.
func NewWorld(t *testing.T, c *harness.Cluster, opts ...kgo.Opt) *harness.World {
	t.Helper()
	w := harness.NewWorld(t, c, append(opts, kgo.MetadataMinAge(50*time.Millisecond))...)
	w.Patience, w.Pause = 90*time.Second, 20*time.Millisecond
	return w
}

// StartSource starts a source, which ends with the test.
func StartSource(t *testing.T, c SourceConfig) *Source {
	t.Helper()
	harness.NotInProduction(t, "second cluster")
	kind, brokers := cmp.Or(c.Kind, harness.Klamm), max(c.Brokers, 1)
	cluster := harness.ConfiguredCluster(t, kind, brokers, small(brokers)...)
	s := &Source{Properties: []string{"bootstrap.servers=" + strings.Join(cluster.Bootstrap(), ",")}}
	if kind == harness.Kafka39 || kind == Kafka21 {
		s.useZooKeeper(t, cluster.Nodes[0])
	}
	var users []string
	if c.Secured || c.Proxied {
		users = s.addListener(t, cluster.Nodes[0], c.Secured)
	}
	if c.RoundTrip > 0 {
		s.addDistantListeners(t, cluster, c.RoundTrip)
	}
	if c.Prepare != nil {
		c.Prepare(cluster)
	}
	for _, n := range cluster.Nodes {
		n.Configure(c.Settings...)
		format := slices.Concat([]string{"format", "-t", cmp.Or(c.ClusterID, SourceID), "-c", n.Config()}, users)
		switch kind {
		case harness.Klamm:
			harness.MustRun(t, append([]string{"storage"}, format...)...)
		case harness.Kafka:
			clustertest.Tool(t, "storage", format...)
		}
	}
	cluster.Restart()
	s.World = NewWorld(t, cluster, s.opts...)
	s.Await("the source's brokers", func() bool {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(s.Within(), s.Client)
		return err == nil && len(resp.Brokers) == brokers && resp.ControllerID > 0
	})
	if c.Secured {
		clustertest.Allow(s.World,
			requests.Allow(kmsg.ACLResourceTypeTopic, "*", "User:"+User, kmsg.ACLOperationRead),
			requests.Allow(kmsg.ACLResourceTypeTopic, "*", "User:"+User, kmsg.ACLOperationDescribe),
			requests.Allow(kmsg.ACLResourceTypeTopic, "*", "User:"+User, kmsg.ACLOperationDescribeConfigs),
			requests.Allow(kmsg.ACLResourceTypeGroup, "*", "User:"+User, kmsg.ACLOperationDescribe))
	}
	return s
}

// For returns the source with a client that belongs to a subtest.
func (s *Source) For(t *testing.T) *Source {
	t.Helper()
	own := *s
	own.World = NewWorld(t, s.Cluster, s.opts...)
	return &own
}

// addListener gives a single node a listener for the mirror alone. It returns the options of storage
// format that create the users.
func (s *Source) addListener(t *testing.T, n *harness.Node, secured bool) (users []string) {
	t.Helper()
	bound := "localhost:" + harness.FreePort(t)
	advertised, protocol, login := bound, "PLAINTEXT", ""
	if secured {
		security := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-512")
		protocol, users = security.Protocol, security.FormatOptions()
		login = string(check.ReadFile(t, security.CommandConfig(User, harness.Password(User))))
		n.Configure(harness.Authorizer[0], "super.users=User:ANONYMOUS", "sasl.enabled.mechanisms="+security.Mechanism,
			"listener.name.mirror.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
			"ssl.keystore.type=PEM", "ssl.keystore.location="+security.KeyStore)
	} else {
		s.Proxy = startProxy(t, bound)
		advertised = s.Proxy.address
	}
	s.configureListener(n, bound, advertised, protocol)
	s.Properties = []string{"bootstrap.servers=" + advertised, login}
	return users
}

// addDistantListeners gives each node a listener for the mirror alone, behind a delayed alias of localhost.
func (s *Source) addDistantListeners(t *testing.T, cluster *harness.Cluster, roundTrip time.Duration) {
	t.Helper()
	// A reserved port makes the alias unique among the tests on this machine.
	unique := netip.MustParseAddrPort("127.0.0.1:" + harness.FreePort(t)).Port()
	alias := netip.AddrFrom4([4]byte{127, 75, byte(unique >> 8), byte(unique)})
	var relay delaylink.Relay
	t.Cleanup(func() { check.NoError(t, relay.Close()) })
	err := relay.AddLoopback(alias)
	if errors.Is(err, delaylink.ErrUnavailable) {
		check.SkipUnavailable(t, "%v", err)
	}
	check.NoError(t, err)
	check.NoError(t, relay.SetRoundTrip(delaylink.Localhost, alias, roundTrip))
	var servers []string
	for _, n := range cluster.Nodes {
		port := harness.FreePort(t)
		advertised := alias.String() + ":" + port
		s.configureListener(n, "127.0.0.1:"+port, advertised, "PLAINTEXT")
		servers = append(servers, advertised)
	}
	s.Properties = []string{"bootstrap.servers=" + strings.Join(servers, ",")}
}

func (s *Source) configureListener(n *harness.Node, bound, advertised, protocol string) {
	listeners := "listeners=PLAINTEXT://" + n.Address + ",MIRROR://" + bound
	if s.zooKeeper == "" {
		listeners += ",CONTROLLER://" + n.Controller
	}
	n.Configure(listeners, "advertised.listeners=PLAINTEXT://"+n.Address+",MIRROR://"+advertised, "inter.broker.listener.name=PLAINTEXT",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,MIRROR:"+protocol)
}

// useZooKeeper starts ZooKeeper, and replaces a single node's configuration.
func (s *Source) useZooKeeper(t *testing.T, n *harness.Node) {
	t.Helper()
	// Later versions name topics by IDs, which these clusters may lack.
	s.opts = []kgo.Opt{kgo.MaxVersions(kversion.V2_8_0())}
	dir, port := t.TempDir(), harness.FreePort(t)
	s.zooKeeper = "127.0.0.1:" + port
	config := filepath.Join(dir, "zoo.cfg")
	check.WriteFile(t, config, strings.Join([]string{
		"dataDir=" + dir, "clientPortAddress=127.0.0.1", "clientPort=" + port, "tickTime=500", "admin.enableServer=false", "4lw.commands.whitelist=dump",
	}, "\n"))
	words := []string{harness.KafkaTools(t), "java-3.9", "org.apache.zookeeper.server.ZooKeeperServerMain", config}
	harness.StartProcess(t, "ZooKeeper", words, func(string) {})
	check.Eventually(t, 3*time.Minute, "ZooKeeper listens", func() bool { return rawconn.Accepts(s.zooKeeper) })
	check.WriteFile(t, n.Config(), strings.Join(append(small(1),
		"broker.id=1", "listeners=PLAINTEXT://"+n.Address, "log.dirs="+n.Data(),
		"zookeeper.connect="+s.zooKeeper, "zookeeper.session.timeout.ms=6000", "zookeeper.connection.timeout.ms=60000"), "\n"))
}

// Revive starts a node that was killed. A broker with ZooKeeper would exit if its last session still existed.
func (s *Source) Revive(n *harness.Node) {
	s.T.Helper()
	s.Await("ZooKeeper to end the broker's session", func() bool {
		if s.zooKeeper == "" {
			return true
		}
		conn, err := net.Dial("tcp", s.zooKeeper)
		check.NoError(s.T, err)
		defer conn.Close()
		_, err = io.WriteString(conn, "dump")
		check.NoError(s.T, err)
		sessions, err := io.ReadAll(conn)
		return err == nil && !strings.Contains(string(sessions), "/brokers/ids/")
	})
	n.Restart()
}
