package manual

import (
	"strings"
	"testing"
)

const deadNode = "docs/operate/runbook.md#a-dead-node"

func TestSectionIsFoundByItsPathOrByLess(t *testing.T) {
	for _, target := range []string{deadNode, deadNode + ").", "runbook#a-dead-node", "a-dead-node", "A dead node"} {
		text, err := Text(target)
		if err != nil || !strings.HasPrefix(text, "# A dead node\n") || strings.Contains(text, "\n## ") || !strings.Contains(text, "(docs/operate/balancer.md)") {
			t.Errorf("%q: %v\n%s", target, err, text)
		}
	}
}

func TestUnknownOrAmbiguousTargetSaysWhatExists(t *testing.T) {
	for target, want := range map[string]string{
		"runbok":            "no page or section",
		"../go.mod":         "no page or section",
		"*":                 "no page or section",
		"runbook#dead-node": "a-dead-node",
		"backup":            "operate/backup.md, reference/backup.md",
	} {
		if _, err := Text(target); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", target, err, want)
		}
	}
}

func TestMessagesNameTheCommandOnlyForPathsOfTheManual(t *testing.T) {
	for message, want := range map[string]string{
		"see " + deadNode + " (" + deadNode + ")": "see " + command + deadNode + " (" + command + deadNode + ")",
		command + deadNode:                        command + deadNode,
		"open /home/" + deadNode:                  "open /home/" + deadNode,
		"open docs/" + "own-notes.md":             "open docs/" + "own-notes.md",
	} {
		if got := WithCommand(message); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
