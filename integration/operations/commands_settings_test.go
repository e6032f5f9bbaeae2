//go:build integration

package operations

import (
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestConfigs(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t")
	s.expect(0, "config set brokers log.retention.ms=7200000")
	s.await(0, "config describe topics/t", "retention.ms DYNAMIC_DEFAULT_BROKER_CONFIG 7200000\n")
	s.expect(0, "config set topic:t retention.ms=3600000 cleanup.policy=compact,delete")
	s.await(0, "config describe topics/t retention.ms cleanup.policy", "DYNAMIC_TOPIC_CONFIG compact,delete\nretention.ms DYNAMIC_TOPIC_CONFIG 3600000\n")
	s.expect(0, "config set t retention.ms=7d --dry-run", "retention.ms 3600000 604800000\n")
	s.expect(0, "config unset t retention.ms --dry-run", "retention.ms 3600000 (default)\n")
	s.expect(1, "config set t retention.ms=soon --dry-run", "INVALID_CONFIG")
	s.expect(0, "config unset topics/t cleanup.policy")
	s.await(0, "config describe topics/t --all", "cleanup.policy DEFAULT_CONFIG delete\n", "retention.ms DYNAMIC_TOPIC_CONFIG 3600000\n")
	s.expect(0, "config set brokers/1 log.cleaner.backoff.ms=5000")
	s.await(0, "config describe brokers/1", "log.cleaner.backoff.ms DYNAMIC_BROKER_CONFIG 5000\n", "node.id STATIC_BROKER_CONFIG 1\n")
	s.expect(0, "config describe brokers/1 ssl.key.password", "(hidden)")
	s.expect(0, "config set groups/g consumer.session.timeout.ms=50000")
	s.await(0, "config describe groups/g", "consumer.session.timeout.ms DYNAMIC_GROUP_CONFIG 50000\n")

	s.expect(1, "config set topics/t retention.ms=soon", "topics/t: INVALID_CONFIG", "soon")
	s.expect(1, "config describe topics/t retention", `has no config "retention"`)
	s.expect(1, "config unset topics/t retention", `has no config "retention"`)
	s.expect(1, "config set brokers/1 log.retention.mss=1", `has no config "log.retention.mss"`)
	s.expect(1, "config describe brokers/7", "broker 7 is not running")
}

func TestOverriddenStaticKeyIsReported(t *testing.T) {
	if onKafka() {
		t.Skip("Kafka has no such warning")
	}
	const advice = "klamm config set brokers min.insync.replicas=2"
	s := startNode(t)
	n := s.Nodes[0]
	n.Stop()
	n.Configure("min.insync.replicas=2")
	s.expect(0, "config check "+n.Config(), "warning: min.insync.replicas has no effect", advice)
	s.expect(2, "config check --strict --json "+n.Config(), `"valid": false`, advice)
	n.Restart()
	s.Await("the warning in the log", func() bool { return strings.Contains(n.Log(), advice) })
}

func TestQuotas(t *testing.T) {
	harness.NotInProduction(t, "cluster without quotas")
	s := startNode(t)
	s.expect(0, "quota set --user CN=a,O=b producer_byte_rate=10MiB request_percentage=12.5")
	s.expect(0, "quota set --user alice --default client-id consumer_byte_rate=5000")
	s.expect(0, "quota set --ip 192.0.2.1 connection_creation_rate=3")
	s.await(0, "quota list", `ip="192.0.2.1" connection_creation_rate 3`, `user="CN=a,O=b" producer_byte_rate 10485760`,
		"request_percentage 12.5", `user="alice" client-id=<default> consumer_byte_rate 5000`)
	s.expect(0, "quota unset --user CN=a,O=b producer_byte_rate request_percentage")
	s.Await("the quota to go", func() bool { return len(decode[[]admin.Quota](s, "quota list")) == 2 })
	s.expect(0, "quota unset users/alice client-id=<default> consumer_byte_rate", `user="alice" client-id=<default>`)
	s.expect(1, "quota set --user alice speed=1", "INVALID_REQUEST", "speed")
}

func TestFeatures(t *testing.T) {
	t.Parallel()
	n := harness.Configured(t, "")
	n.Format("--release-version", "4.2")
	n.Restart()
	s := newShell(n.World())
	s.expect(0, "feature upgrade metadata.version=4.3 --dry-run", "(4.3-IV0)")
	s.expect(1, "feature upgrade metadata.version=4.3", "nothing was changed")
	s.expect(0, "feature list", "metadata.version 29 (4.2-IV1)")
	s.expect(0, "feature upgrade metadata.version=4.3 --yes --bootstrap-controller "+n.Controller)
	s.expect(0, "feature downgrade group.version=0 --yes")
	s.await(0, "feature list", "group.version 0 0 1\n", "metadata.version 30 (4.3-IV0)")
	s.expect(1, "feature upgrade metadata.version=4.0 --yes", "INVALID_UPDATE_VERSION", "downgrade")
	s.expect(1, "feature upgrade speed.version=1 --yes", "speed.version")
}

func TestUsersAndACLs(t *testing.T) {
	t.Parallel()
	security := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-512")
	n := security.Start(append([]string{"offsets.topic.replication.factor=1"}, harness.Authorizer...)...)
	anonymous := newShell(n.World(security.Options("admin")...))
	s, carol := anonymous.as(security.CommandConfig("admin", harness.Password("admin"))), anonymous.as(security.CommandConfig("carol", "open sesame"))
	anonymous.expect(1, "topic list", "check security.protocol in --command-config")
	carol.expect(1, "topic list", "SASL_AUTHENTICATION_FAILED", "check the credentials")
	s.expect(1, "topic list -b "+n.Controller, "is a controller listener")

	s.expect(1, "user set carol", "the password is empty")
	s.typing("open sesame\r\n").expect(0, "user set carol")
	s.await(0, "user list", "carol SCRAM-SHA-512 4096\n")
	s.expect(0, "topic create shop.orders")
	carol.await(1, "topic describe shop.orders", "TOPIC_AUTHORIZATION_FAILED", "klamm acl explain")
	for _, line := range []string{"user list", "acl list", "quota list", "cluster rebalance --yes", "config describe brokers/1"} {
		carol.expect(1, line, "CLUSTER_AUTHORIZATION_FAILED")
	}
	carol.expect(0, "cluster health", "not checked: quorum")

	s.expect(0, "acl add User:carol read,write topic:shop. --prefixed")
	s.await(0, "acl list topic:shop.orders --principal User:carol", "ALLOW User:carol * READ TOPIC PREFIXED shop.\nALLOW User:carol * WRITE TOPIC PREFIXED shop.\n")
	carol.typing("x\n").expect(0, "topic produce shop.orders")
	carol.prints("topic consume shop.orders -e", "x\n")
	carol.expect(1, "topic consume shop.orders -g g", "GROUP_AUTHORIZATION_FAILED")
	carol.expect(1, "topic describe shop.orders", "0 1 0 1 1 - 0 1\n", "the result is incomplete", "configs:")

	s.expect(1, "acl delete User:carol write topic:shop. --yes", "there is no such rule")
	s.expect(1, "acl delete User:carol write topic:shop. --prefixed", "nothing was changed")
	s.expect(0, "acl delete User:carol write topic:shop. --prefixed --yes", "deleted 1 rule(s)")
	carol.typing("y\n").await(1, "topic produce shop.orders", "TOPIC_AUTHORIZATION_FAILED")

	// A plan that saw only some topics would leave replicas behind.
	s.expect(0, "topic create hidden")
	s.expect(0, "acl add User:carol all cluster")
	carol.await(1, "cluster rebalance --dry-run", "a plan needs Describe on all topics")

	s.expect(0, "acl add User:dave read group:bill*", "warning", "not a wildcard")
	s.expect(0, "acl delete users/carol --all --dry-run", "ALL CLUSTER", "READ TOPIC")
	s.expect(0, "acl delete users/carol --all --yes", "deleted 2 rule(s)")
	s.await(1, "acl delete User:carol --all --dry-run", "no rule names")
	s.await(0, "acl list --principal users/dave", "bill*")

	s.typing("other\n").expect(0, "user set User:carol", "omit the prefix")
	s.await(0, "user delete User:carol --dry-run", "User:carol SCRAM")
	s.expect(0, "user delete users/carol --yes", "credentials of carol")
	carol.await(1, "topic list", "SASL_AUTHENTICATION_FAILED")
	s.expect(1, "user delete carol --yes", "klamm user list")
}

func TestWrongAddressesNameTheCauseAndTheNextStep(t *testing.T) {
	closed := "127.0.0.1:" + harness.FreePort(t)
	s := startNode(t, "advertised.listeners=PLAINTEXT://"+closed)
	s.expect(1, "topic list -b "+closed, "connection refused", "check the address")
	s.expect(1, "topic list -b "+closed+" --timeout 300ms", "no response within 300ms")
	s.expect(1, "quorum status -b "+closed+" --timeout 4s", "still trying", "no response within 4s")
	s.expect(3, "can-stop 1 -b "+closed+" --timeout 1ms --wait 1s", "no response within 1ms")
	s.expect(1, "group list", closed, "advertised.listeners")
}

func TestFrozenBootstrapAddressIsTriedOnce(t *testing.T) {
	harness.Soak(t)
	s := startNode(t)
	frozen, err := net.Listen("tcp", "localhost:0")
	check.NoError(t, err)
	var accepted []net.Conn
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for conn, err := frozen.Accept(); err == nil; conn, err = frozen.Accept() {
			accepted = append(accepted, conn)
		}
	})
	s.expect(0, "cluster health -b "+frozen.Addr().String()+","+s.Nodes[0].Address, "healthy")
	frozen.Close()
	accepting.Wait()
	for _, conn := range accepted {
		conn.Close()
	}
	if len(accepted) != 1 {
		t.Errorf("the frozen address got %d connections", len(accepted))
	}
}
