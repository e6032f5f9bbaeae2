//go:build integration

package failover

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

func TestRestartOfAVoterIsLoggedOnceWithoutAWarning(t *testing.T) {
	t.Parallel()
	k := harness.Klamm
	w := newWorld(t, harness.StartSplit(t, []harness.Kind{k, k, k}, []harness.Kind{k}))
	i := int(w.Controller() - 101)
	leader, voter := w.Controllers[i], w.Controllers[(i+1)%3]
	harness.AwaitReplayed(t, w.Controllers)
	leaderFrom, voterFrom := len(leader.Log()), len(voter.Log())
	voter.Stop()
	if warnings := raftWarnings(voter.Log()[voterFrom:]); len(warnings) > 0 {
		t.Errorf("a clean shutdown logged:\n%s", strings.Join(warnings, ""))
	}
	w.CreateOn("t", []int32{1})
	voter.Restart()
	w.Await("the voter to be back", func() bool { return strings.Contains(leader.Log()[leaderFrom:], "a Raft peer is back") })
	if warnings := raftWarnings(leader.Log()[leaderFrom:]); len(warnings) > 0 {
		t.Errorf("the leader has warned of a restart:\n%s", strings.Join(warnings, ""))
	}
	if log := leader.Log()[leaderFrom:]; strings.Count(log, "lost contact with a Raft peer") != 1 {
		t.Errorf("want one line about the lost voter, got:\n%s", log)
	}
}

func raftWarnings(log string) (lines []string) {
	for line := range strings.Lines(log) {
		if strings.Contains(line, `"component":"raftlog"`) && (strings.Contains(line, `"level":"warn"`) || strings.Contains(line, `"level":"error"`)) {
			lines = append(lines, line)
		}
	}
	return lines
}
