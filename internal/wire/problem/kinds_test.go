package problem

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestRunbookIndexHasEveryKindWithItsHelp(t *testing.T) {
	const runbook = "docs/operate/runbook.md"
	index, _, _ := strings.Cut(readText(t, "../../../"+runbook), "\n## ")
	reference := readText(t, "../../../docs/reference/health.md")
	kinds := regexp.MustCompile(`Kind = "(\w+)"`).FindAllStringSubmatch(readText(t, "kinds.go"), -1)
	if len(kinds) != len(descriptions) {
		t.Fatalf("there are %d kinds, but %d descriptions", len(kinds), len(descriptions))
	}
	for _, match := range kinds {
		kind := Kind(match[1])
		if !strings.Contains(reference, "\n| `"+string(kind)+"`") {
			t.Errorf("docs/reference/health.md has no row for %s", kind)
		}
		row := regexp.MustCompile("`" + string(kind) + "`" + `.*\]\(([\w.]*)(#[\w-]+)\)`).FindStringSubmatch(index)
		if row == nil {
			t.Errorf("the index of %s lacks %s", runbook, kind)
			continue
		}
		page := runbook
		if row[1] != "" {
			page = path.Join(path.Dir(runbook), row[1])
		}
		if kind.Help() != page+row[2] {
			t.Errorf("the help for %s is %s, but the index links to %s", kind, kind.Help(), page+row[2])
		}
	}
}
