package lint

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const (
	performancePage = "docs/internals/performance.md"
	figuresBegin    = "<!-- Copied from " + performancePage + " by: go test ./internal/lint -run TestReadme -rewrite -->\n"
	figuresEnd      = "<!-- End of the copy -->\n"
)

// minRounds keeps a single unusual round from deciding a headline figure.
const minRounds = 5

// headlineFigures are the README's rows. The load and the measure name a row of performancePage.
var headlineFigures = []struct{ label, load, measure, unit string }{
	{"Highest rate", "Java, saturation", "records/s", "records/s"},
	{"End-to-end p50 at 200 records/s", "Java, 200 records/s", "end-to-end p50, ms", "ms"},
	{"End-to-end p99 at 200 records/s", "Java, 200 records/s", "end-to-end p99, ms", "ms"},
}

// medians returns the figures of klamm and Kafka in a row of the page's tables, without their ranges.
func medians(t *testing.T, page, load, measure string) (klamm, kafka string) {
	t.Helper()
	var currentLoad string
	for line := range strings.Lines(page) {
		_, page, _ = strings.Cut(page, "\n")
		cells := strings.Split(strings.TrimPrefix(line, "| "), " | ")
		if len(cells) < 5 {
			continue
		}
		if cells[0] != "" {
			currentLoad = cells[0]
		}
		if currentLoad != load || cells[1] != measure {
			continue
		}
		klamm, _, _ = strings.Cut(cells[2], " (")
		kafka, _, _ = strings.Cut(cells[3], " (")
		if strings.Trim(klamm+kafka, "0123456789,.") != "" {
			t.Fatalf("this row has no figures to compare: %s", line)
		}
		// The number of rounds follows the table.
		_, conditions, _ := strings.Cut(page, "\n\n")
		var rounds int
		if _, err := fmt.Sscanf(conditions, "Medians and ranges of %d rounds", &rounds); err != nil || rounds < minRounds {
			t.Errorf("a figure of the README needs %d rounds: %s", minRounds, line)
		}
		return klamm, kafka
	}
	t.Fatalf("%s has no row for %q and %q", performancePage, load, measure)
	return "", ""
}

func TestReadmeHasTheMeasuredFigures(t *testing.T) {
	enterModuleRoot(t)
	page, readme := readText(t, performancePage), readText(t, "README.md")
	table := "\n| Java clients at their defaults, and three nodes | klamm | Kafka 4.4 |\n|---|---|---|\n"
	for _, f := range headlineFigures {
		klamm, kafka := medians(t, page, f.load, f.measure)
		table += fmt.Sprintf("| %s | %s %s | %s %[3]s |\n", f.label, klamm, f.unit, kafka)
	}
	before, rest, _ := strings.Cut(readme, figuresBegin)
	_, after, found := strings.Cut(rest, figuresEnd)
	if !found {
		t.Fatal("README.md lacks the comments around its figures")
	}
	want := before + figuresBegin + table + "\n" + figuresEnd + after
	if *rewrite {
		if err := os.WriteFile("README.md", []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if readme != want {
		t.Error("README.md has other figures; run go test ./internal/lint -run TestReadme -rewrite")
	}
}
