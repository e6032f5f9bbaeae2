//go:build integration

package mirror

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
)

func TestNothingExpiresWhileTheSourceIsDown(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Settings: []string{"log.retention.check.interval.ms=3600000", "log.initial.task.delay.ms=3600000"}})
	m := mirrortest.Start(s, 1, "log.retention.check.interval.ms=50", "log.initial.task.delay.ms=0")
	source, target := mirrorThree(m, "orders", "retention.ms=1")
	source.Nodes[0].Kill()
	m.AwaitOutput(health, "old", source.Nodes[0].Address)
	m.AwaitOutput(status, "?")

	clustertest.CreateOnAll(target, "witness", 1, "retention.ms=1")
	for end := range int64(2) {
		mirrortest.Write(target, "witness", 0, "expires")
		target.Await("a pass of retention", func() bool { return mirrortest.LogStart(target, "witness", 0) > end })
	}
	mustHave(target, "orders", three)

	source.Nodes[0].Restart()
	mirrortest.Write(source, "orders", 0, "d")
	m.MustBeEqual("orders")
	m.Promote()
	target.Await("retention after the promotion", func() bool { return mirrortest.LogStart(target, "orders", 0) == 4 })
}

func TestSourceDeniesAccess(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	nodelog.Expect(t, "TOPIC_AUTHORIZATION_FAILED")
	nodelog.Expect(t, "SASL_AUTHENTICATION_FAILED")
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Secured: true})
	m := mirrortest.Start(s, 1)
	source, target := mirrorThree(m, "orders")

	// Without Describe, the source's list of topics looks as if the topic were deleted.
	for _, operation := range []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationAll} {
		deny := requests.Allow(kmsg.ACLResourceTypeTopic, "orders", "User:"+mirrortest.User, operation)
		deny.PermissionType = kmsg.ACLPermissionTypeDeny
		before := mirrortest.Values(source, "orders")
		clustertest.Allow(source, deny)
		m.AwaitOutput(health, "TOPIC_AUTHORIZATION_FAILED")
		check.Equal(t, "the topic counts as deleted", m.Topic("orders").SourceDeleted, false)
		mirrortest.Write(source, "orders", 0, "denied")
		mustHave(target, "orders", before)
		harness.Ask[*kmsg.DeleteACLsResponse](source, &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
			ResourceType: deny.ResourceType, ResourcePatternType: deny.ResourcePatternType, Operation: operation, PermissionType: deny.PermissionType,
		}}})
		m.MustBeEqual("orders")
	}

	wrong := *s
	wrong.Properties = []string{strings.ReplaceAll(strings.Join(s.Properties, "\n"), harness.Password(mirrortest.User), "wrong-S3cret")}
	m.PointAt(&wrong)
	target.Nodes[0].Stop() // the file applies to new connections
	target.Nodes[0].Restart()
	m.AwaitOutput(health, "SASL_AUTHENTICATION_FAILED")
	m.PointAt(s)
	mirrortest.Write(source, "orders", 0, "admitted")
	m.MustBeEqual("orders")
	check.Equal(t, "the log has a password", strings.Contains(target.Nodes[0].Log(), "S3cret"), false)
}

func TestAccessIsCopiedOnlyOnRequest(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Secured: true})
	m := mirrortest.New(s)
	m.Target = mirrortest.NewWorld(t, harness.StartProduction(t, 1, m.Settings(1)...))
	clustertest.Allow(s.World, requests.Allow(kmsg.ACLResourceTypeTopic, "orders", "User:carol", kmsg.ACLOperationRead))
	mirrorThree(m, "orders")
	m.Run(1, "mirror copy-access old $S --yes", "CLUSTER_AUTHORIZATION_FAILED")
	check.Equal(t, "the target has the ACL", strings.Contains(m.Run(0, "acl list"), "carol"), false)

	clustertest.Allow(s.World,
		requests.Allow(kmsg.ACLResourceTypeCluster, "kafka-cluster", "User:"+mirrortest.User, kmsg.ACLOperationDescribe),
		requests.Allow(kmsg.ACLResourceTypeCluster, "kafka-cluster", "User:"+mirrortest.User, kmsg.ACLOperationDescribeConfigs))
	m.Run(1, "mirror copy-access old $S --yes", "lock out")
	m.Run(0, "mirror copy-access old $S --yes --config "+m.Target.Nodes[0].Config())
	m.AwaitOutput("acl list", "carol")
}

// The source's file says that resources without ACLs are closed. Here they are open, so the first ACL would end that.
func TestAccessIsNotCopiedOnTheWordOfTheSourcesFile(t *testing.T) {
	t.Parallel()
	const authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Settings: []string{authorizer, "super.users=User:ANONYMOUS"}})
	m := mirrortest.Start(s, 1, authorizer, "allow.everyone.if.no.acl.found=true")
	clustertest.Allow(s.World, requests.Allow(kmsg.ACLResourceTypeCluster, "kafka-cluster", "User:carol", kmsg.ACLOperationAll))
	m.Create("orders", ".*")
	m.Run(1, "mirror copy-access old $S --yes --config "+s.Nodes[0].Config(), "lock out", "allow.everyone.if.no.acl.found")
	check.Equal(t, "the target has the ACL", strings.Contains(m.Run(0, "acl list"), "carol"), false)
}

// The other cluster has the same records and one more, and neither shows topic IDs. Only its cluster ID differs.
func TestAnotherClusterIsNotCopied(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	const otherID = "YW5vdGhlci1jbHVzdGVyLg"
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Proxied: true})
	other := mirrortest.StartSource(t, mirrortest.SourceConfig{Proxied: true, ClusterID: otherID})
	m := mirrortest.Start(s, 1)
	source, target := mirrorThree(m, "orders")
	clustertest.CreateOnAll(other.World, "orders", 1)
	records := append(mirrortest.Read(source, "orders", mirrortest.ReadCommitted), &kgo.Record{Topic: "orders", Value: []byte("foreign")})
	check.NoError(t, other.Client.ProduceSync(other.Within(), records...).FirstErr())

	m.PointAt(other)
	source.Nodes[0].Stop() // the file applies to new connections
	m.AwaitOutput(health, otherID)
	m.Run(1, promote, otherID)
	mustHave(target, "orders", three)

	source.Nodes[0].Restart()
	m.PointAt(s)
	mirrortest.Write(source, "orders", 0, "d")
	m.MustBeEqual("orders")
}

func TestSourceLosesItsDisks(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	m, _, _ := start(t)
	source, target := mirrorThree(m, "orders")
	source.Nodes[0].Kill()
	source.Nodes[0].Wipe()
	source.Nodes[0].Restart()
	source = mirrortest.NewWorld(t, source.Cluster)
	clustertest.CreateOnAll(source, "orders", 1)
	mirrortest.Write(source, "orders", 0, "v", "w", "x", "y", "z")
	mustStop(m, "orders", three)
	m.Run(0, failover)
	mirrortest.Write(target, "orders", 0, "d")
	mustHave(target, "orders", three+" 3:d")
}

func TestUncleanElectionOnTheSource(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	for name, rewritten := range map[string][]string{"shorter": nil, "as long": {"x", "y"}, "longer": {"x", "y", "z"}} {
		t.Run(name, func(t *testing.T) {
			s := mirrortest.StartSource(t, mirrortest.SourceConfig{Brokers: 5, Settings: []string{"unclean.leader.election.enable=true"}})
			m, source := mirrortest.Start(s, 1), s.World
			source.CreateOn("orders", []int32{4, 5})
			mirrortest.Write(source, "orders", 0, "a", "b", "c")
			m.Create(".*", ".*")
			source.Node(5).Stop()
			source.AwaitISR("orders", 4)
			mirrortest.Write(source, "orders", 0, "d", "e")
			m.AwaitCopy("orders")
			if rewritten != nil {
				m.Pause("orders")
			}
			source.Node(4).Stop()
			source.Node(5).Restart()
			source.AwaitISR("orders", 5)
			mirrortest.Write(source, "orders", 0, rewritten...)
			m.Resume()
			m.AwaitNote("orders", mirrorstate.Stopped)
			mustStop(m, "orders", three+" 3:d 4:e")
		})
	}
}

func TestLeaderThatHasLostRecordsCopiesThemAgain(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	m, _, _ := start(t)
	source, target := mirrorThree(m, "orders")
	n := target.Nodes[0]
	size := len(target.Logs(0, "orders")["orders-0"])
	n.Kill()
	check.NoError(t, os.Truncate(n.Segments("orders", 0)[0], int64(size/2)))
	mirrortest.Write(source, "orders", 0, "d")
	n.Restart()
	m.MustBeEqual("orders")
}

func TestStatusNamesAFrozenBrokerOfTheTarget(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	m := mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{}), 3, "broker.session.timeout.ms=600000")
	_, target := mirrorThree(m, "orders")
	frozen := target.Others(target.Controller())[0]
	target.Node(frozen).Signal(syscall.SIGSTOP)
	defer target.Node(frozen).Kill()
	m.Run(1, status, fmt.Sprintf("broker %d has sent no report", frozen))
}
