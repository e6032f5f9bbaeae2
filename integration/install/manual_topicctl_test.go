//go:build integration

package install

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/topicctltest"
)

// topicctlSite is a secured site with the user and the files of topics-in-git.md.
type topicctlSite struct {
	*site
	topicctltest.Repository
	apply, dryRun, checkDrift string // the page's scripts
}

func newTopicctlSite(t *testing.T) *topicctlSite {
	const page = "operate/topics-in-git.md"
	topicctltest.Program(t)
	s := newSite(t)
	s.deploy()
	s.start()
	for _, heading := range []string{"Create a CA", "Give the nodes certificates", "Create the administrator", "Turn security on"} {
		s.followSection("operate/security.md", heading, firstMachines...)
	}
	s.followSection(page, "Give topicctl a user")
	s.run("export AWS_EC2_METADATA_DISABLED=true TOPICCTL_SASL_PASSWORD=" + answer)
	steps := stepsOf(t, page, "Apply them")
	return &topicctlSite{
		site:       s,
		Repository: topicctltest.NewRepository(t, s.dir),
		apply:      steps[0].script,
		dryRun:     strings.ReplaceAll(steps[0].script+"\n", "\n", " --dry-run\n"),
		checkDrift: steps[1].script,
	}
}

func (s *topicctlSite) mustFail(script string, parts ...string) {
	s.t.Helper()
	output, ok := s.try(script)
	if ok {
		s.t.Fatalf("this should have failed:\n%s\n%s", script, output)
	}
	check.ContainsWords(s.t, output, parts...)
}

// mustRefuse applies a change to the topic that must fail, and reverts it.
func (s *topicctlSite) mustRefuse(from, to, reason string) {
	s.t.Helper()
	defer s.Edit("topics.yaml", from, to)()
	s.mustFail(s.apply, reason)
}

// mustChangeNothing runs a script, and checks that the metadata log has no new change by topicctl.
func (s *topicctlSite) mustChangeNothing(script string, parts ...string) {
	s.t.Helper()
	const changes = "{ klamm metadata history shop.orders; klamm metadata history User:alice; } 2>&1 | grep 'by User:topicctl' || true"
	before := s.run(changes)
	s.run(script, parts...)
	check.Equal(s.t, "the changes by topicctl", s.run(changes), before)
}

func TestTopicctlAppliesTheManualsFiles(t *testing.T) {
	const asAlice = " -b node1:9092 --tls-ca ca.pem --username alice"
	s := newTopicctlSite(t)
	s.run("klamm user set alice")
	s.mustChangeNothing(s.dryRun, "Would create ACLs", "Would create topic")
	s.mustFail(s.checkDrift, "Check failed")
	s.run(s.apply)
	s.run(s.checkDrift)
	s.run("klamm metadata history shop.orders", "by User:topicctl", "259200000", "2097152")
	s.run("echo first | klamm topic produce shop.orders" + asAlice)
	s.run("klamm topic consume shop.orders --group billing --num 1"+asAlice, "first")
	s.mustChangeNothing(s.apply, "No ACLs to create")

	s.Edit("topics.yaml", "4320", "1440")
	s.Edit("topics.yaml", "partitions: 6", "partitions: 9")
	s.mustChangeNothing(s.dryRun, "86400000", "3 additional partitions")
	s.run(s.apply)
	s.run(s.checkDrift)

	// The check finds a change that has bypassed Git, and the next run reverts it.
	s.run("klamm topic alter shop.orders -c retention.ms=7200000 -c 'leader.replication.throttled.replicas=*'")
	s.mustFail(s.checkDrift, "retention.ms", "topic has existing throttles")
	s.run(s.apply)
	s.run(s.checkDrift)
	s.run("klamm config set brokers log.retention.bytes=1000000000")
	s.mustFail(s.checkDrift, "retention.bytes")
	s.run("klamm config unset brokers log.retention.bytes")

	// The cluster stores a default of min.insync.replicas by itself, so every topic must list that key.
	revert := s.Edit("topics.yaml", "2097152\n", `2097152
---
meta: {name: shop.prices, cluster: klamm, environment: prod, region: eu}
spec: {partitions: 1, replicationFactor: 3, placement: {strategy: any}, settings: {cleanup.policy: compact}}
`)
	s.run(s.apply)
	s.mustFail(s.checkDrift, "shop.prices", "[min.insync.replicas]")
	revert()

	s.mustRefuse("shop.orders", "ledger", "Topic Authorization Failed")
	s.mustRefuse("replicationFactor: 3", "replicationFactor: 2", "cannot be resolved by topicctl")
	s.mustRefuse("max.message.bytes", "message.timestamp.after.max.ms", "not recognized")

	s.run("klamm config set brokers klamm.policy.protected.topics=shop.orders klamm.policy.max.partitions=9")
	s.mustRefuse("partitions: 9", "partitions: 12", "klamm.policy.max.partitions")
	revert = s.Edit("topics.yaml", "1440", "60")
	s.run(s.dryRun)
	s.mustFail(s.apply, "klamm.policy.protected.topics")
	revert()
	s.run("klamm config unset brokers klamm.policy.protected.topics")

	// A config, an ACL and a topic leave Git, and stay in the cluster.
	s.Edit("topics.yaml", "max.message.bytes: 2097152", "")
	s.Edit("acls.yaml", "[read, write]", "[read]")
	s.mustChangeNothing(s.apply)
	s.mustFail(s.checkDrift, "max.message.bytes")
	s.Edit("topics.yaml", "shop.orders", "shop.refunds")
	s.mustChangeNothing(s.apply)
	s.run("echo second | klamm topic produce shop.orders" + asAlice)
}

func TestTopicctlKeepsTheBalancersPlacement(t *testing.T) {
	s := newTopicctlSite(t)
	s.run(s.apply)
	s.run("ssh node3 systemctl stop klamm")
	s.mustFail(s.apply, "observed max ISR (2)")
	s.mustFail(s.checkDrift, "Check failed")
	s.run("ssh node3 systemctl start klamm; klamm cluster health --wait 2m")
	s.run(s.apply) // elects the preferred leaders

	s.run("klamm config set brokers/3 'cordoned.log.dirs=*'")
	s.await("klamm broker list", "cordoned")
	s.mustRefuse("partitions: 6", "partitions: 9", "cordoned")

	// The new topic has no replicas on broker 3 until the balancer moves some there.
	s.run("klamm topic delete shop.orders --yes")
	s.Edit("topics.yaml", "replicationFactor: 3", "replicationFactor: 2")
	s.Edit("topics.yaml", "partitions: 6", "partitions: 24")
	s.run(s.apply)
	s.run("klamm config unset brokers/3 cordoned.log.dirs; klamm config set brokers klamm.balancer.mode=full klamm.balancer.interval.ms=200")
	s.await("klamm metadata history shop.orders", "balancer:")
	s.await("klamm cluster balancer status", "No replica needs to move.")
	s.run(s.apply, "already satisfies strategy")
	s.run(s.checkDrift)
}
