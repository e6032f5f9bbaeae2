//go:build integration

package operations

import (
	"errors"
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
)

func TestGroupCommitsWhatWasPrintedAndCanBeReset(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t -p 2")
	s.typing(numbers(0, 9)).expect(0, "topic produce t -p 0")
	s.prints("topic consume t -g billing -f 2 -n 3", numbers(2, 4))
	s.prints("topic consume t -g billing -f 0 -n 2", numbers(5, 6))
	s.expect(0, "group describe billing", "state Empty", "lag 3\n", "t 0 7 10 3 -\n")
	s.expect(0, "group list", "billing classic Empty 1\n")

	s.expect(0, "group reset-offsets billing --to start --dry-run", "t 0 7 0\n")
	s.expect(1, "group reset-offsets billing --to start", "t 0 7 0\n", "nothing was changed")
	s.expect(0, "group reset-offsets billing --shift-by -2 -t t/0 --yes", "t 0 7 5\n", "committed 1 offset(s)")
	s.expect(0, "group reset-offsets billing --shift-by 9223372036854775807 -t t:0 --dry-run", "t 0 5 10 clamped")
	s.expect(1, "group reset-offsets billing --to end -t t/2", "has no partition 2")
	s.prints("topic consume t -g billing -n 1", "5\n")
	s.expect(1, "group reset-offsets new --shift-by 1 -t t", "has no offset in t-0 to shift")
	s.expect(0, "group reset-offsets new --to -1 -t t --yes", "t 0 - 9 -\nt 1 - 0 clamped")
	s.prints("topic consume t -g new -n 1", "9\n")

	s.expect(1, "group delete billing", "nothing was changed")
	s.expect(0, "group delete billing --yes", "deleted group billing")
	for _, line := range []string{"group describe billing", "group delete billing --yes", "group reset-offsets billing --to end"} {
		s.expect(1, line, "klamm group list shows the groups")
	}
}

func TestInterruptedConsumerCommitsAndLeaves(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t")
	s.typing(numbers(0, 4)).expect(0, "topic produce t")
	consumer := s.command("topic consume t -g g")
	out, err := consumer.StdoutPipe()
	check.NoError(t, errors.Join(err, consumer.Start()))
	if _, err := io.ReadFull(out, make([]byte, len(numbers(0, 4)))); err != nil {
		t.Fatal(err)
	}
	s.expect(1, "group reset-offsets g --to start -t t --yes", "stop the group's members first")
	s.expect(1, "group delete g --yes", "stop the group's members first")
	check.NoError(t, errors.Join(consumer.Process.Signal(os.Interrupt), consumer.Wait()))
	s.expect(0, "group describe g", "state Empty", "t 0 5 5 0 -\n")
}

func TestGroupsOfEveryTypeAreDescribed(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t")
	s.typing(numbers(0, 9)).expect(0, "topic produce t")
	for _, groupType := range grouptest.Types {
		name := string(groupType)
		member := grouptest.Join(s.World, groupType, name, "m\x1b[2J\n", "t")
		s.Await("an assignment", func() bool {
			member.Heartbeat()
			return member.Assigned.Count() > 0
		})
		member.Heartbeat()
		s.await(0, "group describe "+name, "type "+name, "state Stable", ` m\u001b[2J\u000a`+"\n")
		if g := decode[admin.Group](s, "group describe "+name); len(g.Members) != 1 || !slices.Equal(g.Members[0].Assignment["t"], []int32{0}) {
			t.Errorf("the %s group is %+v", name, g)
		}
		member.Leave()
		s.expect(0, "group reset-offsets "+name+" --to 4 -t t --yes")
		s.await(0, "group describe "+name, "t 0 4 10 6 -\n")
		s.expect(0, "group delete "+name+" --yes")
	}
}

func TestConsumerJoinsAGroupWithOnlyTheRangeAssignor(t *testing.T) {
	s := startNode(t)
	s.Patience = time.Minute
	s.expect(0, "topic create t -p 2")
	s.typing("a\n").expect(0, "topic produce t -p 0")
	s.typing("a\n").expect(0, "topic produce t -p 1")
	s.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.Balancers(kgo.RangeBalancer()), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(100*time.Millisecond))
	s.await(0, "group describe g", "state Stable")
	s.prints("topic consume t -g g -n 1", "a\n")
}

func TestGroupWithoutACoordinatorIsNotCalledMissing(t *testing.T) {
	t.Parallel()
	security := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	settings := security.Settings(append([]string{"offsets.topic.replication.factor=1"}, harness.Authorizer...)...)
	s := newShell(harness.NewWorld(t, harness.StartLed(t, 2, settings...), security.Options("admin")...))
	s.Patience = time.Minute
	admin, alice := s.as(security.CommandConfig("admin", harness.Password("admin"))), s.as(security.CommandConfig("alice", harness.Password("alice")))
	s.CreateOn("__consumer_offsets", []int32{2})
	s.CreateOn("t", []int32{1})
	admin.expect(0, "acl add User:alice describe group:g")
	admin.await(0, "group reset-offsets g --to start -t t --yes")
	s.Node(2).Stop()
	admin.await(1, "group list", "the groups in partitions [0] of __consumer_offsets are unavailable")
	admin.expect(1, "group describe g", "are unavailable")
	alice.expect(1, "group describe g", "its coordinator is not available")
}
