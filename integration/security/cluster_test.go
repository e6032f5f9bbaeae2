//go:build integration

package security

import (
	"crypto/x509"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// The SCRAM case also shows that controllers elect their first leader with the credentials
// of storage format --add-scram.
func TestSecuredClusterSurvivesFailover(t *testing.T) {
	t.Parallel()
	for protocol, mechanism := range map[string]string{"SASL_SSL": "SCRAM-SHA-512", "SASL_PLAINTEXT": "PLAIN", "SSL": ""} {
		t.Run(protocol, func(t *testing.T) {
			s := harness.NewSecurity(t, protocol, mechanism)
			w := harness.NewWorld(t, s.StartCluster(3, "min.insync.replicas=2"), s.Options("admin")...)
			w.Create("t", 3)
			w.AwaitISR("t", 1, 2, 3)
			l := startLoad(w, "t")

			active := w.Controller()
			w.Node(active).Kill()
			l.AwaitMore(20)
			t.Logf("longest gap after the active controller was killed: %v", l.TakeGap())
			w.Node(active).Restart()
			w.AwaitISR("t", 1, 2, 3)
			w.MustHave("t", l.Stop())

			for _, n := range w.Nodes {
				// The kill may cut a handshake short, but probes must not count as failures.
				if log := n.Log(); strings.Contains(log, "SASL authentication failed") || strings.Contains(log, "cannot authenticate") || strings.Contains(log, "S3cret") {
					t.Errorf("a node logged a failed login or a secret:\n%s", log)
				}
			}
		})
	}
}

// disconnects counts the connections that a client loses or cannot open.
type disconnects struct{ atomic.Int32 }

func (d *disconnects) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { d.Add(1) }

func (d *disconnects) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		d.Add(1)
	}
}

func TestCertificatesRotateUnderLoad(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SSL", "")
	w := harness.NewWorld(t, s.StartCluster(3, harness.WithMetrics), s.Options("admin")...)
	w.Create("t", 3)
	w.AwaitISR("t", 1, 2, 3)
	var lost disconnects
	l := startLoad(w, "t", kgo.WithHooks(&lost))
	everywhere := func(id *certstest.Identity) bool {
		for _, n := range w.Nodes {
			if !serves(s, n.Address, id) || !serves(s, n.Controller, id) {
				return false
			}
		}
		return true
	}

	// The new certificate has a new CA, so outgoing connections must reload their stores too.
	next := certstest.NewCA(t, "next")
	certstest.WriteFile(t, s.TrustStore, certstest.TrustStore(t, certstest.PEM, s.CA, next))
	renewed := next.Issue(t, harness.NodeUser, certstest.ValidFor(90*24*time.Hour))
	certstest.WriteFile(t, s.KeyStore, renewed.KeyStore(t, certstest.PEM))
	s.CA = next
	w.Await("the new certificate on all listeners", func() bool { return everywhere(renewed) })
	metrics, _ := w.Node(1).Metrics()
	if days := metrics[`klamm_tls_certificate_expiry_days{listener="CONTROLLER"}`]; days < 89 || days > 90 {
		t.Errorf("the certificate expires in %v days, want 90", days)
	}

	certstest.WriteFile(t, s.KeyStore, []byte("garbage"))
	for _, n := range w.Nodes {
		w.Logged(n, "cannot load new security settings")
	}
	// The nodes would refuse each other's next connections.
	forServers := next.Issue(t, harness.NodeUser, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })
	certstest.WriteFile(t, s.KeyStore, forServers.KeyStore(t, certstest.PEM))
	for _, n := range w.Nodes {
		w.Logged(n, "the peers would refuse the new certificate")
	}
	check.Contains(t, harness.MustRun(t, "cluster", "health", "-b", w.Node(1).Address, "--command-config", s.CommandConfig("admin", "")),
		"node 3 keeps the old TLS stores of listener CONTROLLER", "lacks clientAuth")
	if !everywhere(renewed) {
		t.Error("a bad key store has replaced the certificate")
	}
	l.AwaitMore(20)
	acked := l.Stop()
	if n := lost.Load(); n > 0 {
		t.Errorf("the producer lost %d connections", n)
	}

	// A node that trusts only the new CA rejoins the running ones.
	certstest.WriteFile(t, s.KeyStore, renewed.KeyStore(t, certstest.PEM))
	certstest.WriteFile(t, s.TrustStore, certstest.TrustStore(t, certstest.PEM, next))
	w.Node(1).Stop()
	w.Node(1).Restart()
	w = harness.NewWorld(t, w.Cluster, s.Options("admin")...)
	w.CreateOn("after", []int32{1, 2, 3})
	w.Produce("after", "replicated from node 1")
	w.AwaitISR("after", 1, 2, 3)
	w.MustHave("t", acked)
}

func TestNodesRenewTheirLogins(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-256")
	c := s.StartCluster(3, harness.WithMetrics, "connections.max.reauth.ms=3000", "broker.heartbeat.interval.ms=200")
	w := harness.NewWorld(t, c, s.Options("admin")...)
	w.Create("t", 3)
	w.AwaitISR("t", 1, 2, 3)
	w.Client.Close() // from here on, only the nodes log in
	total := func(name, listener string) (sum float64) {
		for _, n := range w.Nodes {
			metrics, _ := n.Metrics()
			sum += metrics["kafka_server_socket_server_metrics_"+name+`{listener="`+listener+`"}`]
		}
		return sum
	}
	w.Pause = 200 * time.Millisecond
	for listener, connections := range map[string]float64{"PLAINTEXT": 6, "CONTROLLER": 3} {
		w.Await("renewals on "+listener, func() bool { return total("successful_reauthentication_total", listener) >= connections })
		if failed := total("failed_reauthentication_total", listener); failed > 0 {
			t.Errorf("%v renewals failed on %s", failed, listener)
		}
	}
}

func TestKafkaBrokerJoinsSecuredCluster(t *testing.T) {
	harness.Soak(t)
	s := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-256")
	c := harness.ConfiguredCluster(t, harness.Klamm, 4, s.Settings(append(harness.Authorizer, "connections.max.reauth.ms=5000")...)...)
	text := check.ReadFile(t, c.Node(1).Config())
	_, voters, _ := strings.Cut(string(text), "controller.quorum.voters=")
	voters, _, _ = strings.Cut(voters, ",4@")
	kafka := c.Node(4)
	kafka.Configure("process.roles=broker", "listeners=PLAINTEXT://"+kafka.Address)
	kafka.Become(harness.Kafka)
	for _, n := range c.Nodes {
		n.Configure("controller.quorum.voters=" + voters)
		n.Format(s.FormatOptions()...)
	}
	c.Restart()

	w := harness.NewWorld(t, c, s.Options("admin")...)
	w.Await("Kafka to be unfenced", func() bool {
		return len(harness.Ask[*kmsg.MetadataResponse](w, kmsg.NewPtrMetadataRequest()).Brokers) == 4
	})
	w.CreateAt(4, "forwarded", 1)
	w.CreateOn("t", []int32{4, 1, 2}, []int32{1, 4, 2})
	w.AwaitISR("t", 1, 2, 4)
	l := startLoad(w, "t")
	for until := time.Now().Add(12 * time.Second); time.Now().Before(until); { // two renewals of every login
		l.AwaitMore(20)
	}
	w.AwaitISR("t", 1, 2, 4)
	w.MustHave("t", l.Stop())
	for _, n := range c.Nodes[:3] {
		if log := n.Log(); strings.Contains(log, "authentication failed") || strings.Contains(log, "cannot authenticate") {
			t.Errorf("a login failed:\n%s", log)
		}
	}
}
