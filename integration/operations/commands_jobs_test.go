//go:build integration

package operations

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/grouptest"
)

func TestDeleteRecordsDeletesNoMoreThanAsked(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t t-0 -p 2", "created topic t:", "created topic t-0:")
	s.expect(0, "topic create topics/t c --if-not-exists -c cleanup.policy=compact", "topic t exists already: partitions 2", "created topic c:")
	s.typing(numbers(0, 9)).expect(0, "topic produce t -p 0")
	s.await(1, "topic delete-records t --before 4 --yes", "offset 4 is beyond the end of t-1")
	s.expect(1, "topic delete-records t-0 --before end --yes", "is both a topic and a partition")
	s.expect(1, "partition acknowledge t-0 --yes", "is both a topic and a partition")
	s.expect(1, "topic delete-records topics/t-1 --before end --yes", `"t-1"`)
	s.expect(0, "topic delete-records partitions/t-0 --before end --dry-run", "t 0 0 10 10 0\n")
	s.expect(1, "topic delete-records t --before 2999-01-01 --yes", "is in the future")
	s.await(1, "topic delete-records c --before end --dry-run", "cleanup.policy=compact")
	s.expect(1, "topic delete-records t/0 --before 4", "t 0 0 4 4 6\n", "nothing was changed")
	s.expect(0, "topic delete-records t --before 1d --yes", "deleted 0 record(s)")
	s.expect(0, "topic delete-records t --before end --dry-run", "t 0 0 10 10 0\n")
	s.expect(0, "topic delete-records topics/t --before -3 --yes", "deleted 7 record(s)")
	s.prints("topic consume t -e", numbers(7, 9))

	s.expect(0, "topic describe t/0", "on disk", "HIGH WATERMARK SIZE\n0 ")
	if topics := decode[[]admin.TopicSize](s, "topic list t* --sizes"); len(topics) != 2 || topics[0].Bytes <= 0 {
		t.Errorf("the topics are %+v", topics)
	}
	s.expect(0, "replicas verify t/0 c", "t-0: ", "c-0: ")
}

func TestHiddenTopicIsNotTakenForAPartition(t *testing.T) {
	s := startNode(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
	s.expect(0, "topic create t t-0 -p 1")
	s.expect(0, "acl add User:bob all topic:t-0")
	s.await(1, "topic delete-records t-0 --before end --dry-run", "for the partition, write t/0")
	s.await(0, "topic delete-records t/0 --before end --dry-run")
}

func TestOffsetsOfOneTopicAreDeleted(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t u -p 2")
	s.typing(numbers(0, 9)).expect(0, "topic produce t -p 0")
	s.typing(numbers(0, 9)).expect(0, "topic produce t -p 1")
	s.await(0, "group reset-offsets g --to 4 -t t-0 -t u/0 --yes", `group "g" does not exist`, "u 0 - 0 clamped")
	s.await(0, "group describe groups/g", "lag at least 6; 1 partition(s) have no offset")
	s.expect(0, "group reset-offsets g --to end --dry-run", "1 partition(s) of these topics have no offset")
	s.expect(0, "group reset-offsets g --to 2999-01-01 --dry-run", "t 0 4 10 clamped")
	s.expect(0, "group reset-offsets g --to now --dry-run", "t 0 4 10\n")
	s.expect(1, "group delete-offsets g -t t/1 --yes", "has no offset in t-1")
	s.expect(1, "group delete-offsets g -t t", "t 0 4 6\n", "nothing was changed")
	s.expect(0, "group delete-offsets g -t t --yes", "deleted 1 offset(s)")
	s.await(0, "group list g* --lag", "g classic Empty 1 0 0\n")

	member := grouptest.Join(s.World, "share", "shared", "m", "t")
	s.Await("an assignment", func() bool {
		member.Heartbeat()
		return member.Assigned.Count() > 0
	})
	s.expect(1, "group delete-offsets shared -t t --yes", "stop the group's members first")
	member.Leave()
	s.expect(0, "group reset-offsets shared --to 4 -t t --yes")
	s.expect(1, "group delete-offsets shared -t t/0 --yes", "only for a whole topic")
	s.await(0, "group delete-offsets shared -t t --yes", "deleted 2 offset(s)")
	if groups := decode[[]admin.Group](s, "group describe g shared"); len(groups[0].Partitions) != 1 || len(groups[1].Partitions) != 0 {
		t.Errorf("the groups are %+v", groups)
	}
}

func TestReplicaMovesToAnotherDisk(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 1, "log.dirs=$NODE/data/a,$NODE/data/b")
	s := newShell(harness.NewWorld(t, c))
	s.expect(0, "topic create t")
	s.typing(numbers(0, 9)).expect(0, "topic produce t")
	s.expect(1, "disk move t/0 --broker 1 --to /elsewhere --yes", "has no log directory")
	s.expect(1, "disk move t/1 --broker 1 --yes --to "+c.Node(1).Data("a"), `no online replica of "t-1"`)
	for _, dir := range []string{c.Node(1).Data("a"), c.Node(1).Data("b")} {
		s.expect(0, "disk move t-0 --broker brokers/1 --yes --to "+dir)
		s.expect(0, "disk list 1 --replicas --dir "+dir, dir+" t 0 ", " current\n")
	}
	s.expect(0, "disk list", c.Node(1).Data("a")+" online 0 0 B")
	s.prints("topic consume t -e", numbers(0, 9))
}

func TestTokenLifecycle(t *testing.T) {
	t.Parallel()
	security := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	n := security.Start(append([]string{"delegation.token.secret.key=secret"}, harness.Authorizer...)...)
	s := newShell(n.World(security.Options("admin")...))
	root, alice := s.as(security.CommandConfig("admin", harness.Password("admin"))), s.as(security.CommandConfig("alice", harness.Password("alice")))
	token := decode[admin.Token](root, "token create --renewer User:alice --max-lifetime 2d")
	if listed := alice.await(0, "token list --json", token.ID); token.HMAC == "" || strings.Contains(listed, token.HMAC) {
		t.Errorf("the HMAC is %q, and the list is %s", token.HMAC, listed)
	}
	root.expect(0, "token list admin --show-hmac", token.HMAC)
	alice.expect(1, "token create --owner admin", "needs CreateTokens")
	alice.expect(0, "token renew "+token.ID+" --for 1h", "renewed token")
	alice.expect(1, "token expire "+token.ID, "nothing was changed")
	alice.expect(0, "token expire "+token.ID+" --yes", "expired token")
	root.await(1, "token renew "+token.ID, "DELEGATION_TOKEN_NOT_FOUND")

	// Sizes need Describe on the cluster, which alice lacks.
	root.expect(0, "topic create t")
	root.expect(0, "acl add User:alice all topic:t")
	alice.await(0, "topic describe t", "HIGH WATERMARK\n")
	alice.expect(0, "broker list", "STATE LEADERS PREFERRED\n")
	alice.expect(1, "disk list", "CLUSTER_AUTHORIZATION_FAILED")
}
