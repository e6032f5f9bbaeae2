//go:build integration

package install

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

// step is one thing that a page tells its reader to do.
type step struct {
	// properties is a block of settings. The other fields are then empty.
	properties string
	// script is an sh block, or one command of a console block.
	script string
	// output has the lines that a console block shows below the command.
	output  []string
	checked bool // the output must match, even if it is empty
}

// stepsOf returns the steps under a heading of a page in docs, up to the next heading of the same
// level. An empty heading stands for the whole page.
func stepsOf(t *testing.T, page, heading string) (steps []step) {
	t.Helper()
	text := string(check.ReadFile(t, filepath.Join(checkout, "docs", page)))
	if heading != "" {
		_, text, _ = strings.Cut(text, "\n## "+heading+"\n")
		text, _, _ = strings.Cut(text, "\n## ")
	}
	for _, block := range regexp.MustCompile("(?s)```(sh|console|properties)\n(.*?)```").FindAllStringSubmatch(text, -1) {
		switch language, code := block[1], strings.TrimSpace(block[2]); language {
		case "properties":
			steps = append(steps, step{properties: code + "\n"})
		case "sh":
			steps = append(steps, step{script: code})
		case "console":
			for _, entry := range strings.Split("\n"+code, "\n$ ")[1:] {
				lines := strings.Split(entry, "\n")
				steps = append(steps, step{script: lines[0], output: lines[1:], checked: true})
			}
		}
	}
	if len(steps) == 0 {
		t.Fatalf("%s has no steps under %q", page, heading)
	}
	return steps
}

// These differ between two runs: IDs, times, sizes and numbers, and hence the widths of columns.
var varying = regexp.MustCompile(`[\w-]{22}|\d{4}-\d\d-\d\dT[\d:.]+Z|\d+(\.\d+)?( [KM]?i?B\b|m?s\b)?`)

func outline(line string) string {
	return strings.Join(strings.Fields(varying.ReplaceAllString(line, "#")), " ")
}

// resembles reports whether a command has printed what a page shows, apart from what varies. A line
// "..." stands for any number of lines.
func resembles(printed, shown []string) bool {
	switch {
	case len(shown) == 0:
		return len(printed) == 0
	case shown[0] == "...":
		return resembles(printed, shown[1:]) || len(printed) > 0 && resembles(printed[1:], shown)
	}
	return len(printed) > 0 && outline(printed[0]) == outline(shown[0]) && resembles(printed[1:], shown[1:])
}

func TestOutputMustResembleThePage(t *testing.T) {
	shown := []string{"cluster  S2ktDiygTgSkFVDxgGw5ug", "...", "healthy true since 2026-01-31T12:00:00Z, 96 B"}
	for printed, want := range map[string]bool{
		"cluster q1Sh9yTnRaO3vXk0bWm2Zw\nhealthy true since 2027-02-01T01:02:03.4Z, 1.5 KiB":     true,
		"cluster q1Sh9yTnRaO3vXk0bWm2Zw\na\nb\nhealthy true since 2027-02-01T01:02:03Z, 0 B":     true,
		"cluster q1Sh9yTnRaO3vXk0bWm2Zw\nhealthy false since 2027-02-01T01:02:03Z, 0 B":          false,
		"cluster q1Sh9yTnRaO3vXk0bWm2Zw\nhealthy true since 2027-02-01T01:02:03Z, 0 B\nwarning:": false,
		"cluster q1Sh9yTnRaO3vXk0bWm2Zw": false,
	} {
		check.Equal(t, printed, resembles(strings.Split(printed, "\n"), shown), want)
	}
}
