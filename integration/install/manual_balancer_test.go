//go:build integration

package install

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

const balancerPage = "operate/balancer.md"

// Node 1 is the only controller, and broker 4 dies as on the page.
const fourBrokers = `cluster=$(klamm storage random-uuid)
for id in 1 2 3 4; do
	roles=broker listeners=PLAINTEXT://localhost:$((9082 + 10 * id))
	[ $id != 1 ] || roles+=,controller listeners+=,CONTROLLER://localhost:9093
	printf '%s\n' node.id=$id process.roles=$roles listeners=$listeners "log.dirs=$WORK/data$id" \
		controller.listener.names=CONTROLLER controller.quorum.voters=1@localhost:9093 >"$WORK/$id.properties"
	klamm storage format -c "$WORK/$id.properties" -t "$cluster"
	klamm server "$WORK/$id.properties" >"$WORK/$id.log" 2>&1 &
done
broker4=$!`

func TestLetTheClusterRepairItselfPrintsWhatItShows(t *testing.T) {
	harness.Soak(t)
	harness.PrivateLoopback(t)
	t.Parallel()
	term := openTerminal(t, isolated...)
	term.run("ip link set lo up\n" + fourBrokers)
	term.await("klamm cluster health | tr -s ' '", "running brokers 1,2,3,4")
	// The page shows more repairs than start at once, which are 500, and a partition whose only replica is on broker 4.
	term.run(`klamm topic create orders -p 700 -r 3
klamm topic create audit -p 1 -r 1
klamm partition move audit/0 --to 4 --yes
klamm partition move orders/3 --to 1,2,4 --yes
head -c 20000000 /dev/urandom | base64 -w 1000 | sed = | paste -d : - - | klamm topic produce orders -K : --compression none`)

	steps := stepsOf(t, balancerPage, "")
	check.Contains(t, term.follow(steps[0]), "Mode: off", "(not set) -> full")
	// The delay of 30 minutes becomes a second, and the low rate keeps the moves from ending.
	term.run("klamm config set brokers klamm.balancer.replace.after.ms=1000 klamm.balancer.max.bytes.per.second=1024; kill -9 $broker4")
	command, shown := exampleOf(t, balancerPage)
	var printed string
	if !check.Poll(t, patience, 0, func() bool {
		printed = term.run("sleep 1; " + command)
		return resembles(linesWithoutUnits(printed), linesWithoutUnits(shown))
	}) {
		t.Fatalf("%s prints:\n%s\nThe page shows:\n%s", command, printed, shown)
	}
	term.await("klamm cluster health", "runbook.md#the-balancer-is-blocked")

	term.run("klamm config unset brokers klamm.balancer.max.bytes.per.second; klamm topic delete audit --yes")
	term.await("klamm cluster balancer status", "No replica needs to move.")
	term.run("klamm metadata history orders-3", "balancer: broker 4 down for")
	check.Contains(t, term.follow(steps[1]), "paused the balancer until", "resumed")
	for _, s := range steps[2:] {
		term.follow(s)
	}
	term.run("klamm broker decommission 4 --yes; klamm cluster health --wait 2m", "healthy true", "running brokers 1,2,3 active")
	check.Equal(t, "records", term.run("klamm topic consume orders --exit-at-end | wc -l"), "26667\n")
}

// exampleOf returns the command of a page's first text block, and the output that it shows.
func exampleOf(t *testing.T, page string) (command, output string) {
	t.Helper()
	block := regexp.MustCompile("(?s)```text\n\\$ (.*?)\n(.*?)```").FindSubmatch(check.ReadFile(t, filepath.Join(checkout, "docs", page)))
	if block == nil {
		t.Fatalf("%s shows no command with its output", page)
	}
	return string(block[1]), string(block[2])
}

// linesWithoutUnits drops the durations and sizes, whose units differ from those of a large cluster.
func linesWithoutUnits(text string) []string {
	return strings.Split(regexp.MustCompile(`\b((\d+[dhms])+|[\d.]+ [KMG]iB)\b`).ReplaceAllString(text, ""), "\n")
}
