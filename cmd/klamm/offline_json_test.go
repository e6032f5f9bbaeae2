package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin/offline"
)

func TestOfflineCommandsPrintJSON(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../integration/quorum/testdata/metadata/three")); err != nil {
		t.Fatal(err)
	}
	// The directory is node 2's, and the configuration node 1's.
	var info offline.Info
	code, out, _ := klamm("storage", "info", "--json", "-c", serverProperties(t, dir))
	if err := json.Unmarshal([]byte(out), &info); err != nil || code != 1 || info.Directories[0].Node != 2 || len(info.Features) == 0 || len(info.Problems) != 1 {
		t.Errorf("storage info: %d, %v: %s", code, err, out)
	}
	for _, yes := range []bool{false, true} {
		var plan offline.RecoveryPlan
		code, out, _ := klamm("metadata", "recover", "--json", fmt.Sprint("--yes=", yes), dir)
		if err := json.Unmarshal([]byte(out), &plan); err != nil || code != 0 || plan.Chosen.Node != 2 || len(plan.Missing) != 2 || plan.Applied != yes || len(plan.Backups) > 0 != yes {
			t.Errorf("metadata recover: %d, %v: %s", code, err, out)
		}
	}
}

func TestLogDumpJSONHasTheLinesOfTheText(t *testing.T) {
	args := []string{"log", "dump", "--records", "../../storage/testdata/kafka/clean/golden-0"}
	text := strings.ReplaceAll(expectOutput(t, args, 0), "\n\n", "\n")
	counts, total := make(map[string]int), 0
	for line := range strings.Lines(expectOutput(t, append(args, "--json"), 0)) {
		var object struct{ Type string }
		if err := json.Unmarshal([]byte(line), &object); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		counts[object.Type]++
		total++
	}
	if total != strings.Count(text, "\n") || counts["record"] == 0 || counts["record"] != strings.Count(text, "\n| offset: ") || counts["batch"] != strings.Count(text, "\nbaseOffset: ") {
		t.Errorf("the JSON has %v, and the text is\n%s", counts, text)
	}
}
