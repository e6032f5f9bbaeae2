//go:build integration

package install

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// mirrorTerminal starts a development node for each name, from port 9092 on. Each has a profile, and a
// client file in the shell's directory, which is also the nodes' klamm.mirror.sources.dir.
func mirrorTerminal(t *testing.T, names ...string) *terminal {
	harness.PrivateLoopback(t)
	t.Parallel()
	term := openTerminal(t, isolated...)
	term.run("ip link set lo up")
	for i, name := range names {
		term.run(fmt.Sprintf(`echo bootstrap.servers=localhost:%[2]d >%[1]s.properties
klamm server --dev --data "$WORK/%[1]s" --listen localhost:%[2]d --override klamm.mirror.sources.dir="$PWD" \
	--override authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer --override super.users=User:ANONYMOUS \
	--override klamm.mirror.sync.interval.ms=200 --override group.initial.rebalance.delay.ms=0 >"$WORK/%[1]s.log" 2>&1 &
%[1]s=$!
klamm cluster health --wait 2m -b localhost:%[2]d
klamm profile set %[1]s bootstrap.servers=localhost:%[2]d`, name, 9092+10*i))
	}
	return term
}

func TestMoveFromAnotherClusterPrintsWhatItShows(t *testing.T) {
	harness.Soak(t)
	term := mirrorTerminal(t, "new", "old")
	term.run(`export KLAMM_CLUSTER_PROFILE=new
printf 'process.roles=broker\nnode.id=1\ncontroller.quorum.voters=2@localhost:9093\ncontroller.listener.names=CONTROLLER\n' >server.properties
printf 'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS\n' >>server.properties
klamm topic create orders -p 3 --profile old
klamm topic create prices -p 1 -c cleanup.policy=compact --profile old
seq 1000 | sed 's/.*/&:&/' | klamm topic produce orders -K : --profile old
printf 'eur:1.08\nusd:1\n' | klamm topic produce prices -K : --profile old
klamm topic consume orders --group billing -n 400 --profile old >first
klamm quota set --user alice producer_byte_rate=1000000 --profile old`)
	for _, s := range stepsOf(t, "operate/move-in.md", "") {
		if strings.HasPrefix(s.script, "klamm mirror resolve") {
			term.await("klamm mirror compare old --source-config old.properties", "0 of them are ahead")
			term.run("klamm topic consume orders --group billing -n 500 >trial")
		}
		if s.script != "" { // mirrorTerminal has written the files
			term.follow(s)
		}
	}
	term.run("klamm quota list", "alice")
	term.run("! { klamm acl list; klamm acl list --profile old; } | grep User:mirror")
	term.run("klamm topic consume orders --group billing -n 600 >second; sort -n first second | cmp - <(seq 1000)")
	term.run("echo 1001 | klamm topic produce orders")
	term.run("klamm mirror status", "There is no mirror.")
}

func TestKeepAStandbyPrintsWhatItShows(t *testing.T) {
	harness.Soak(t)
	term := mirrorTerminal(t, "primary", "standby")
	term.run(`klamm topic create orders -p 3 --profile primary
klamm topic create drill -p 1 --profile primary
seq 332 | klamm topic produce orders/0 --profile primary
klamm topic consume orders --group billing -n 300 --profile primary`)
	follow := func(heading string) {
		for _, s := range stepsOf(t, "operate/standby.md", heading) {
			if strings.HasPrefix(s.script, "klamm mirror promote") {
				term.await("klamm mirror status --profile primary", "Group offsets are")
			}
			term.follow(s)
		}
	}
	follow("Set it up")
	follow("Rehearse it")
	term.await(`klamm mirror status --profile standby | tr -s ' '`, "drill mirroring 0")
	term.run("kill -STOP $primary")
	follow("Fail over")
	term.run(`kill -CONT $primary
seq 333 452 | klamm topic produce orders/0 --profile primary
seq 1001 1010 | klamm topic produce orders/0 --profile standby`)
	follow("The way back")
	// Each record is now on the primary, or in the saved file.
	term.run(`{ klamm topic consume orders --from start --exit-at-end --profile primary; sed 's/.*"value":"\([0-9]*\)".*/\1/' missing.json; } |
	sort -n | cmp - <(seq 452; seq 1001 1010)`)
	check.Equal(t, "records that the way back has left", strings.TrimSpace(term.run("wc -l <late.json")), "0")
	term.run("klamm topic consume orders --group billing -n 42 --profile primary | cmp - <(seq 301 332; seq 1001 1010)")
}
