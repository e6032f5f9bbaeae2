//go:build integration

package quorum

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// differences are the parts in which klamm differs from Kafka, with the reasons.
// testdata/decisions/differences.txt has klamm's version of them.
var differences = map[string]string{
	"a reassignment without the replicas that an earlier one has brought": "Kafka waits for a replica to come which is to go as soon as it has; klamm lets it go at once",
	"credentials described by a controller":                               "Kafka's controller advertises this and fails whatever is asked; klamm's does not serve it",
	"access":                                                              "Kafka fails with an unknown error, and creates nothing, where an operation is none; klamm says what is wrong",
	"requests to a controller that does not lead":                         "Kafka's answers some of them by what it knows itself, a deletion that of an unknown topic; klamm's refers to the leader",
	"configs asked of the controller":                                     "Kafka's stores a read-only broker config, which never takes effect; klamm's refuses it",
	"what a controller serves":                                            "klamm's voters speak Raft among themselves (docs/internals/architecture.md), and its controllers describe neither credentials nor tokens",

	"it is put back, and the broker started again": wholeLastLeader,
	"it comes back": wholeLastLeader,
	"the last known leader comes back from an unclean stop": wholeLastLeader,
	"the replica in sync goes while the other is out":       onlyReplica + ". " + wholeFollower,
	"the one that was in sync comes back":                   onlyReplica + ". " + wholeFollower,
	"unregister brokers":                                    onlyReplica + ". " + wholeFollower,
	"it registers again":                                    onlyReplica,
	"directories of replicas":                               onlyReplica,
}

const (
	wholeLastLeader = "Kafka marks every election of the last known leader as unclean; klamm does not if the leader shows that its log is whole"
	wholeFollower   = "Kafka keeps e offline until its eligible replica is back; klamm elects the killed replica, which shows that it has every committed record"
	onlyReplica     = "a change of min.insync.replicas has cleared the ELR of only3, and Kafka leaves it offline; klamm elects its only replica"
)

// compare compares a transcript with Kafka's, or records it.
func compare(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", "decisions", name+".txt")
	if *recording {
		if os.Getenv("KLAMM_NODE") != string(harness.Kafka) {
			t.Fatal("-record records Kafka's responses: set KLAMM_NODE=kafka")
		}
		check.WriteFile(t, path, got)
		return
	}
	want, ours, have := parts(t, path), parts(t, filepath.Join("testdata", "decisions", "differences.txt")), split(got)
	for _, part := range have {
		title, text, _ := strings.Cut(part, "\n")
		kafkas, ok := want[title]
		if !ok {
			t.Errorf("Kafka was not asked this:\n%s", part)
			continue
		}
		delete(want, title)
		reason, differs := differences[title]
		switch {
		case differs && text == kafkas:
			t.Errorf("%s: no difference any more (%s)", title, reason)
		case differs && text != ours[title]:
			t.Errorf("%s: not as testdata/decisions/differences.txt has it: -%s", title, difference("\n"+ours[title], "\n"+text))
		case !differs && text != kafkas:
			t.Errorf("%s: - has Kafka only, + klamm only%s", title, difference("\n"+kafkas, "\n"+text))
		}
	}
	for title := range want {
		t.Errorf("klamm was not asked this: %s", title)
	}
	if t.Failed() {
		kept := filepath.Join(os.TempDir(), "klamm-decisions-"+name+".txt")
		if err := os.WriteFile(kept, []byte(got), 0o644); err == nil {
			t.Logf("all of it: %s", kept)
		}
	}
}

func parts(t *testing.T, path string) map[string]string {
	t.Helper()
	text := check.ReadFile(t, path)
	m := map[string]string{}
	for _, part := range split(string(text)) {
		title, rest, _ := strings.Cut(part, "\n")
		m[title] = rest
	}
	return m
}

// split returns the parts of a text, each of which starts with "== ".
func split(text string) []string {
	var out []string
	for _, part := range strings.Split("\n"+text, "\n== ")[1:] {
		out = append(out, strings.TrimRight(part, "\n"))
	}
	return out
}
