//go:build integration

package install

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestFilesOfKafkaAreInspectedAsPrinted(t *testing.T) {
	const page = "operate/inspect.md"
	files, err := filepath.Abs(checkout + "/integration/quorum/testdata/metadata/three/__cluster_metadata-0")
	check.NoError(t, err)
	output := followOnOneMachine(t, page, fmt.Sprintf("cp %q/* .", files))
	// The comparison with the page ignores numbers, which in these files are fixed.
	steps := stepsOf(t, page, "Find a leader in a snapshot")
	check.Contains(t, output, strings.Join(slices.Concat(steps[0].output[1:], steps[1].output), "\n")+"\n", "topic orders created", "topic deleted")
}

func TestQuestionsInTheTableGetTheirAnswers(t *testing.T) {
	harness.PrivateLoopback(t)
	t.Parallel()
	term := openTerminal(t, isolated...)
	term.run(`ip link set lo up
		klamm server --dev --override group.initial.rebalance.delay.ms=0 >"$WORK/log" 2>&1 &
		klamm cluster health --wait 2m
		klamm topic create orders --partitions 4 -c retention.ms=3d
		echo first | klamm topic produce orders
		earlier=$(date +%s%3N)
		klamm topic consume orders --group billing --num 1
		klamm config set topics/orders retention.ms=1d`)
	// This cluster has no yesterday.
	times := strings.NewReplacer("yesterday", "$earlier", "10m", "$earlier")
	answers := []string{"topic orders created", "partition orders-3", "orders-0 is online", "retention.ms: 259200000", "-> 86400000", "joined"}
	table := check.Section(t, checkout+"/docs/operate/monitoring.md", "Find out why")
	commands := regexp.MustCompile("\\| `(klamm .*)` \\|").FindAllStringSubmatch(table, -1)
	check.Equal(t, "the rows", len(commands), len(answers))
	for i, command := range commands {
		term.await(times.Replace(command[1]), answers[i])
	}
}
