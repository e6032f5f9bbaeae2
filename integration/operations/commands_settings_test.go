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
	"github.com/klamm/klamm/integration/internal/nodelog"
)

func TestConfigs(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t")
	s.expect(0, "config set brokers log.retention.ms=7200000")
	s.await(0, "config describe topics/t", "retention.ms all-brokers 7200000 (2h)\n")
	s.expect(0, "config set topic:t retention.ms=3600000 cleanup.policy=compact,delete")
	s.await(0, "config describe topics/t retention.ms cleanup.policy", "topic compact,delete\nretention.ms topic 3600000 (1h)\n")
	s.expect(0, "config set t retention.ms=7d --dry-run", "retention.ms 3600000 (1h) 604800000 (7d)\n")
	s.expect(0, "config unset t retention.ms --dry-run", "retention.ms 3600000 (1h) 7200000 (2h) from all-brokers\n")
	s.expect(1, "config set t retention.ms=soon --dry-run", "INVALID_CONFIG")
	s.expect(0, "config unset topics/t cleanup.policy")
	s.await(0, "config describe topics/t --all", "cleanup.policy default delete\n", "retention.ms topic 3600000 (1h)\n")
	s.expect(0, "config set brokers/1 log.cleaner.backoff.ms=5000")
	s.await(0, "config describe brokers/1", "log.cleaner.backoff.ms broker 5000 (5s)\n", "node.id server.properties 1\n")
	s.expect(0, "config describe brokers/1 node.id --json", `"value": "1"`, `"source": "STATIC_BROKER_CONFIG"`)
	s.expect(0, "config describe brokers/1 ssl.key.password", "(hidden)")
	s.expect(0, "config set groups/g consumer.session.timeout.ms=50000")
	s.await(0, "config describe groups/g", "consumer.session.timeout.ms group 50000 (50s)\n")

	s.expect(1, "config set topics/t retention.ms=soon", "topics/t: INVALID_CONFIG", "soon")
	s.expect(1, "config describe topics/t retention", `has no config "retention"`)
	s.expect(1, "config unset topics/t retention", `has no config "retention"`)
	s.expect(1, "config set brokers/1 log.retention.mss=1", `has no config "log.retention.mss"`)
	s.expect(1, "config describe brokers/7", "broker 7 is not running")
}

func TestChangesPrintTheOldAndTheNewValue(t *testing.T) {
	harness.NotInProduction(t, "cluster without quotas")
	s := startNode(t)
	s.expect(0, "topic create t -c segment.bytes=1GiB", "segment.bytes=1073741824 (1.0 GiB)\n")
	s.expect(0, "config set t retention.ms=7", "retention.ms 604800000 (7d) by default -> 7 (7ms)\n", "warning: retention.ms is 7 (7ms)")
	s.await(0, "topic describe t", "retention.ms=7 (7ms)\n")
	s.expect(0, "topic alter t -p 2 --unset retention.ms --yes", "partitions 1 -> 2\n", "retention.ms 7 (7ms) -> 604800000 (7d) by default\n")
	s.expect(0, "config unset t cleanup.policy", "delete by default, as before", "cleanup.policy was not set on topics/t")
	s.prints("config set t flush.ms=1h --json", "{\n  \"altered\": \"topics/t\"\n}\n")
	s.expect(0, "config set brokers log.retention.ms=30d", "log.retention.ms (not set) -> 2592000000 (30d)\n")
	if r := s.run("config set brokers/1 listener.name.other.ssl.keystore.password=sesame"); r.code != 0 || r.has("sesame") || !r.has("(not set) -> (hidden)") {
		t.Errorf("a password is set: %+v", r)
	}

	s.expect(0, "quota set users/alice producer_byte_rate=10", "(not set) -> 10 (10 B/s)\n", "warning: producer_byte_rate is 10 bytes per second")
	s.await(0, "quota list", "alice")
	s.expect(0, "quota set users/alice producer_byte_rate=1MiB", "10 (10 B/s) -> 1048576 (1.0 MiB/s)\n")
	s.expect(0, "quota unset user=<default> producer_byte_rate", "had no producer_byte_rate of its own")
}

func TestTopicThatCannotLoseAReplicaGetsAWarning(t *testing.T) {
	s := startRacks(t, "aaa")
	s.expect(0, "topic create odd -r 2 -c min.insync.replicas=3", "warning: min.insync.replicas is 3", "fail while any replica is down")
	s.expect(0, "topic create pair -r 2")
	s.expect(0, "topic create t -r 3")
	s.expect(0, "config set t min.insync.replicas=5 --dry-run", "warning: min.insync.replicas is 5")
	s.expect(0, "topic alter t -c min.insync.replicas=3", "warning: the replication factor is 3")
	s.expect(0, "config set brokers min.insync.replicas=3 --dry-run", "3 broker(s) are running")
	s.expect(0, "config set brokers min.insync.replicas=2", `1 topic(s), such as "pair"`)
	s.awaitEverywhere(0, "config describe pair", "min.insync.replicas all-brokers 2")
	s.expect(0, "topic create heir -r 2", "warning: the replication factor is 2")
	for _, line := range []string{"topic create fine -r 3 -c retention.ms=1d", "config set t min.insync.replicas=2"} {
		if r := s.run(line); r.code != 0 || r.stderr != "" {
			t.Errorf("%s: %+v", line, r)
		}
	}
}

func TestRefusalsNameTheRealFault(t *testing.T) {
	s := startNode(t)
	if r := s.run("topic create a.b a_b"); r.code != 1 || !r.has("collides with", "a dot and an underscore") || r.has("249") {
		t.Errorf("a collision: %+v", r)
	}
	s.expect(1, "config set a.b retention.hours=5", "did you mean retention.ms=5h?")
	s.expect(1, "topic create t -c retention.days=7", "did you mean retention.ms=7d?")
	s.expect(1, "config describe a.b retention", "did you mean retention.ms?")
	s.expect(1, "config set brokers log.retention.hours=72", "use log.retention.ms=3d")
	s.expect(2, "quota set users/alice producer_rate=1MiB", `"producer_rate" is not a limit; did you mean producer_byte_rate?`)
	s.expect(1, "quota set users/alice consumer_rate=1000", "did you mean consumer_byte_rate?")
	s.expect(1, "quota set ip=192.0.2.1 producer_byte_rate=1MiB", "has only the limit connection_creation_rate")
}

func TestOverriddenStaticKeyIsReported(t *testing.T) {
	nodelog.Expect(t, "has no effect, because the dynamic config")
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
	s.await(0, "quota list", `ip="192.0.2.1" connection_creation_rate 3`, `user="CN=a,O=b" producer_byte_rate 10485760 (10.0 MiB/s)`,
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
	s.expect(0, "feature upgrade metadata.version=4.3 --dry-run", "29 (4.2-IV1) 30 (4.3-IV0)")
	s.expect(1, "feature upgrade metadata.version=4.3", "nothing was changed")
	s.expect(0, "feature list", "metadata.version 29 (4.2-IV1)")
	s.expect(0, "feature upgrade metadata.version=4.3 --yes --bootstrap-controller "+n.Controller)
	s.expect(0, "feature downgrade group.version=0 --yes", "group.version 1 -> 0\n")
	s.await(0, "feature list", "group.version 0 0 1\n", "metadata.version 30 (4.3-IV0)")
	s.expect(1, "feature upgrade metadata.version=4.0 --yes", "INVALID_UPDATE_VERSION", "downgrade")
	s.expect(1, "feature upgrade group.verison=1 --yes", "did you mean group.version?")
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
	s.typing("open sesame\r\n").expect(0, "user set carol", "password (not set) -> new")
	s.await(0, "user list", "carol SCRAM-SHA-512 4096\n")
	s.typing("open sesame\n").expect(0, "user set carol", "password old, with 4096 iterations -> new")
	s.typing("other\n").expect(0, "user set carol --mechanism SCRAM-SHA-256", "also has a SCRAM-SHA-512 password, which stays valid")
	s.await(0, "user list", "carol SCRAM-SHA-256 4096\n")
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
	s.expect(0, "acl add User:* describe topic:public")
	s.expect(0, "acl add User:erin create-tokens user:User:dave")
	s.await(0, "acl list user:User:dave", "NAME\nALLOW User:erin ")
	for _, principal := range []string{"User:dave", "users/dave", "user:dave"} {
		s.expect(0, "acl list "+principal, "NAME\nALLOW User:dave * READ GROUP LITERAL bill*\n", "1 rule(s) for User:* apply to User:dave too")
	}
	s.expect(0, "acl list User:* topic:public", "ALLOW User:* ")
	s.expect(0, "acl list --principal user:dave", `write "User:dave"`)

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
