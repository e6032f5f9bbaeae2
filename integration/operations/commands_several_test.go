//go:build integration

package operations

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
)

// answerAfter runs a command up to its question, calls meanwhile, and answers yes.
func (s shell) answerAfter(line string, meanwhile func()) result {
	s.T.Helper()
	var stdout strings.Builder
	cmd := s.command(line)
	cmd.Stdin, cmd.Stdout = nil, &stdout
	stdin, inErr := cmd.StdinPipe()
	stderr, outErr := cmd.StderrPipe()
	check.NoError(s.T, errors.Join(inErr, outErr, cmd.Start()))
	printed, shown := bufio.NewReader(stderr), ""
	for !strings.HasSuffix(shown, "[y/N]") {
		part, err := printed.ReadString(']')
		if shown += part; err != nil {
			s.T.Fatalf("klamm %s did not ask:\n%s", line, shown)
		}
	}
	meanwhile()
	_, err := io.WriteString(stdin, "y\n")
	rest, _ := io.ReadAll(printed)
	check.NoError(s.T, err)
	_ = cmd.Wait() // the result has the exit code
	return result{cmd.ProcessState.ExitCode(), stdout.String(), shown + string(rest)}
}

func TestSeveralTopicsAreDescribedAndDeleted(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create test-1 test-2 a b keep __plugin -p 2")
	s.typing(numbers(1, 7)).expect(0, "topic produce test-1")
	s.expect(0, "group reset-offsets g --to start -t keep --yes") // creates an internal topic

	s.expect(0, "topic describe a test-?", "topic a\n", "topic test-1\n", "topic test-2\n")
	check.Equal(t, "the topics of *", len(decode[[]admin.Topic](s, "topic describe * a")), 5)
	check.Equal(t, "a pattern with one match", len(decode[[]admin.Topic](s, "topic describe topics/k*")), 1)
	check.Equal(t, "one name", decode[admin.Topic](s, "topic describe __plugin").Name, "__plugin")
	s.expect(1, "topic describe a/1 gone x*", "topic a\n", `topic "gone": UNKNOWN`, `pattern "x*"`, "no topic matches")
	s.expect(0, "topic list test", `no topic matches "test"`)

	s.expect(1, "topic delete __* --yes", "never matches internal topics")
	s.expect(1, "topic delete test-.* --yes", "not a regular expression")
	s.expect(0, "topic delete test-* a --dry-run --yes", "test-1 2 7 ", "test-2 2 0 ", "\na 2 0 ")
	s.typing("n\n").expect(1, "topic delete test-* x*", "Delete these 2 topics", `warning: pattern "x*"`, "nothing was changed")
	s.prints("topic delete a --yes --json", "{\n  \"deleted\": \"a\"\n}\n")
	s.await(1, "topic describe a")
	s.expect(0, "topic delete a --yes --if-exists", "warning")
	s.expect(1, "topic delete a b --yes", "deleted topic b\n", `topic "a": UNKNOWN`)
	s.prints("topic delete x* --yes --if-exists --json", "[]\n")

	r := s.answerAfter("topic delete test-*", func() {
		s.expect(0, "topic delete test-2 --yes")
		s.expect(0, "topic create test-2 test-3")
	})
	if r.code != 1 || r.stdout != "deleted topic test-1\n" || !r.has(`topic "test-2"`, "is left alone") {
		t.Errorf("topics were created during the question: %+v", r)
	}
	s.await(1, "topic describe test-1")
	deleted := decode[[]map[string]string](s, "topic delete * --yes")
	check.Equal(t, "the deleted topics", len(deleted), 3)
	s.await(0, "topic list --internal", "OFFLINE\n__consumer_offsets 2 1 0 0\n__plugin 2 1 0 0\n")
}

func TestDeletionWaitsForTheMutationQuota(t *testing.T) {
	s := startNode(t, "controller.quota.window.num=1")
	s.expect(0, "topic create q1 q2 q3 -p 4")
	s.expect(0, "quota set --default client-id controller_mutation_rate=5")
	s.await(0, "quota list", "controller_mutation_rate")
	s.expect(0, "topic delete q? --yes", "deleted topic q1", "deleted topic q2", "deleted topic q3")
}

func TestSeveralGroupsAreDescribedAndDeleted(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create t")
	for _, id := range []string{"app*", "app-1", "app-2", "other"} {
		s.expect(0, "group reset-offsets "+id+" --to start -t t --yes")
	}
	check.Equal(t, "the group whose ID has a wildcard", decode[admin.Group](s, "group describe app*").ID, "app*")
	check.Equal(t, "the groups of a pattern", len(decode[[]admin.Group](s, "group describe app-? app-1")), 2)
	check.Equal(t, "the groups with --glob", len(decode[[]admin.Group](s, "group delete app* --glob --dry-run")), 3)
	s.expect(1, "group describe other x*", "group other\n", "no group matches")

	s.prints("group delete app* --yes --json", "{\n  \"deleted\": \"app*\"\n}\n")
	s.expect(1, "group delete app* --yes", "GROUP_ID_NOT_FOUND", "needs --glob")
	member := grouptest.Join(s.World, grouptest.Types[0], "app-busy", "m", "t")
	s.expect(0, "group delete app* --dry-run", "app-1 classic Empty 0 1\n", "1 group(s) have members")
	s.typing("y\n").expect(1, "group delete app*", "Delete these 3 groups", "deleted group app-1\ndeleted group app-2\n", `group "app-busy": NON_EMPTY_GROUP`)
	member.Leave()
	s.expect(0, "group delete app-b* other gone --glob --if-exists --yes", "deleted group other\n", `warning: group "gone"`)
	s.expect(0, "group list o*", `no group matches "o*"`)
}
