//go:build integration

package install

import (
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// isolated are the words that give a shell a loopback interface of its own, for a page's fixed ports.
var isolated = []string{"unshare", "--net"}

// oneMachine returns a terminal with its own network, in which a script has run.
func oneMachine(t *testing.T, before string) *terminal {
	harness.PrivateLoopback(t)
	t.Parallel()
	term := openTerminal(t, isolated...)
	term.run("ip link set lo up\n" + before)
	return term
}

func followOnOneMachine(t *testing.T, page, before string) string {
	term := oneMachine(t, before)
	var output strings.Builder
	for _, s := range stepsOf(t, page, "") {
		output.WriteString(term.follow(s))
	}
	return output.String()
}

func TestTutorialPrintsWhatItShows(t *testing.T) {
	output := followOnOneMachine(t, "start/tutorial.md", "")
	// The comparison with the page ignores numbers.
	check.ContainsWords(t, output, "running brokers 1,2,3", "replication factor 3", "under-replicated partitions: 53", "1 new leader, 3 ISRs shrank", "broker 3: process gone")
	withRecords := regexp.MustCompile(`(?m)^(\d) .* - +0 +3 +\d+ B$`)
	page := string(check.ReadFile(t, checkout+"/docs/start/tutorial.md"))
	check.Equal(t, "the partition of the key", withRecords.FindStringSubmatch(page)[1], withRecords.FindStringSubmatch(output)[1])
}

func TestEverydayTasksPrintWhatTheyShow(t *testing.T) {
	harness.Need(t, "kcat", "apt-get install kcat")
	term := oneMachine(t, `klamm server --dev --override group.initial.rebalance.delay.ms=0 >"$WORK/log" 2>&1 &
klamm cluster health --wait 2m`)
	follow := func(heading string, want ...string) {
		t.Helper()
		var output string
		for _, s := range stepsOf(t, "operate/tasks.md", heading) {
			output += term.follow(s)
		}
		check.ContainsWords(t, output, want...)
	}
	follow("Create and change a topic", "604800000 (7d) by default -> 259200000 (3d)")
	follow("Write and find records", "0/0 eur 1.08", "0/2 eur 1.09")

	// Compaction can only replace a value with a tombstone in the same partition.
	term.run(`klamm topic create customers --partitions 6 --config cleanup.policy=compact
echo c7=personal | kcat -b localhost:9092 -P -t customers -K =
echo c7=personal | klamm topic produce customers -K =`)
	follow("Erase a key")
	term.run(`klamm topic consume customers -e --format '%p %V\n' | awk '{ last[$1] = $2 } END { for (p in last) print last[p] }' | xargs`, "0 0")
	term.run("klamm config set topics/customers max.compaction.lag.ms=1s")
	term.run("until "+strings.TrimSpace(stepsOf(t, "operate/tasks.md", "Check that a key is erased")[0].script)+"; do sleep 1; done", "erased")

	term.run(`klamm topic create orders orders.dlq
echo '{"key":"k","value":"failed","timestamp":"2020-01-01"}' | klamm topic produce orders.dlq --input json`)
	follow("Replay dead letters")
	term.run("klamm topic consume orders --from 1h --exit-at-end", "failed")

	term.run("klamm topic consume prices --group billing --num 3")
	follow("See how far a group has read", "lag 0")
	follow("Let a group read records again")
	follow("Delete a topic")
}
