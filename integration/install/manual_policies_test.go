//go:build integration

package install

import (
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// The page is followed on the tutorial's three nodes.
func TestSetRulesForTopicsPrintsWhatItShows(t *testing.T) {
	harness.Soak(t)
	harness.PrivateLoopback(t)
	t.Parallel()
	term := openTerminal(t, isolated...)
	term.run("ip link set lo up")
	for _, s := range stepsOf(t, "start/tutorial.md", "Start three nodes") {
		term.follow(s)
	}
	term.run("klamm topic create orders -p 1\nklamm topic create archive -p 1 -c retention.ms=-1")
	term.run("for i in 1 2 3; do until klamm topic describe archive -b localhost:${i}9092; do sleep 0.1; done; done")
	for _, s := range stepsOf(t, "operate/policies.md", "") {
		if !slices.ContainsFunc(s.output, func(line string) bool {
			return strings.HasPrefix(line, "klamm: ") && !strings.HasPrefix(line, "klamm: warning: ")
		}) {
			term.follow(s)
			continue
		}
		output, ok := term.try(s.script)
		if ok || !resembles(strings.Split(strings.TrimSuffix(output, "\n"), "\n"), s.output) {
			t.Fatalf("%s has succeeded, or printed:\n%s\nThe page shows:\n%s", s.script, output, strings.Join(s.output, "\n"))
		}
	}
	term.run("klamm topic create refunds\nklamm topic delete orders --yes")
}
