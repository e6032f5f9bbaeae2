//go:build integration

package operations

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
)

// shell runs commands against one cluster, which it names with the variable.
type shell struct {
	*harness.World
	env   []string
	input string
}

func newShell(w *harness.World) shell {
	return shell{World: w, env: []string{"KLAMM_BOOTSTRAP_SERVER=" + strings.Join(w.Bootstrap(), ",")}}
}

// typing returns a shell whose commands read the text from standard input.
func (s shell) typing(text string) shell {
	s.input = text
	return s
}

// as returns a shell that logs in with a file of client properties.
func (s shell) as(commandConfig string) shell {
	s.env = append(slices.Clone(s.env), "KLAMM_COMMAND_CONFIG="+commandConfig)
	return s
}

// command splits the line at spaces.
func (s shell) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(s.Within(), harness.Binary(s.T), strings.Split(line, " ")...)
	cmd.Env, cmd.Stdin = append(os.Environ(), s.env...), strings.NewReader(s.input)
	return cmd
}

type result struct {
	code           int
	stdout, stderr string
}

var spaces = regexp.MustCompile(` +`)

// has reports whether the output contains all parts. Columns are one space apart.
func (r result) has(parts ...string) bool {
	text := spaces.ReplaceAllString(r.stdout+r.stderr, " ")
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

func (s shell) run(line string) result {
	s.T.Helper()
	var stdout, stderr strings.Builder
	cmd := s.command(line)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		s.T.Fatal(err)
	}
	return result{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

// expect runs a command that must exit with the code and print all parts. It returns
// standard output.
func (s shell) expect(code int, line string, parts ...string) string {
	s.T.Helper()
	r := s.run(line)
	if r.code != code || !r.has(parts...) {
		s.T.Fatalf("klamm %s: exit code %d, want %d and %q:\n%s%s", line, r.code, code, parts, r.stdout, r.stderr)
	}
	return r.stdout
}

// await repeats a command until it is as expected. Brokers learn of a change after the controller.
func (s shell) await(code int, line string, parts ...string) string {
	s.T.Helper()
	var r result
	if !check.Poll(s.T, s.Patience, 10*s.Pause, func() bool { r = s.run(line); return r.code == code && r.has(parts...) }) {
		return s.expect(code, line, parts...)
	}
	return r.stdout
}

// awaitEverywhere waits until each broker has applied a change.
func (s shell) awaitEverywhere(code int, line string, parts ...string) {
	s.T.Helper()
	for _, address := range s.Bootstrap() {
		s.await(code, line+" -b "+address, parts...)
	}
}

// prints runs a command that must succeed with exactly this output.
func (s shell) prints(line, want string) {
	s.T.Helper()
	if got := s.expect(0, line); got != want {
		s.T.Errorf("klamm %s printed %q, want %q", line, got, want)
	}
}

func decode[T any](s shell, line string) (value T) {
	s.T.Helper()
	if err := json.Unmarshal([]byte(s.expect(0, line+" --json")), &value); err != nil {
		s.T.Fatalf("klamm %s --json: %v", line, err)
	}
	return value
}

// startNode starts a single node that serves groups and transactions.
func startNode(t *testing.T, settings ...string) shell {
	t.Parallel()
	return newShell(harness.Start(t, grouptest.Settings(append([]string{
		"offsets.topic.replication.factor=1", "offsets.topic.num.partitions=2",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1", "transaction.state.log.num.partitions=2",
		"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1", "share.coordinator.state.topic.num.partitions=2",
	}, settings...)...)...).World())
}

// numbers returns the lines from first to last.
func numbers(first, last int) string {
	var text strings.Builder
	for i := first; i <= last; i++ {
		fmt.Fprintln(&text, i)
	}
	return text.String()
}
