package main

import (
	"bytes"
	"cmp"
	"flag"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "redraw the chart from the published pages")

var publishedPages = pageList{"../../docs/internals/performance.md", "results.md"}

func publishedText(t *testing.T) string {
	t.Helper()
	text, err := publishedPages.text()
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestThePagesHaveABlockForEachGroup(t *testing.T) {
	if err := publishedPages.check(new(suite).groups()); err != nil {
		t.Error(err)
	}
}

// Each measure of the suite loses in two ways: by its figure, and while klamm does not keep up.
func TestNoMeasureCanLoseUnmarked(t *testing.T) {
	for _, g := range new(suite).groups() {
		for _, c := range g.cases {
			for _, m := range c.measures {
				for _, figures := range []struct{ worse, better, delivered float64 }{{8, 2, 1}, {8, 0, 1}, {8, 2, 0.5}} {
					ours, theirs := figures.worse, figures.better
					if m.higher {
						ours, theirs = theirs, ours
					}
					r, rate := newReport(), cmp.Or(c.rateMetric, recordRate.metric)
					if m.metric != rate {
						r.add(c.name, "klamm", 0, []metric{{rate, figures.delivered * float64(c.offered)}})
						r.add(c.name, "kafka", 0, []metric{{rate, float64(c.offered)}})
					}
					r.add(c.name, "klamm", 0, []metric{{m.metric, ours}})
					r.add(c.name, "kafka", 0, []metric{{m.metric, theirs}})
					c.measures = []measure{m}
					table := r.table([]suiteCase{c}, "kafka", "Kafka")
					if charted := bars(table); !strings.Contains(table, "×**") || len(charted) != 1 {
						t.Errorf("the chart has %v for this loss:\n%s", charted, table)
					}
				}
			}
		}
	}
}

// This also covers the tables that make compare does not write.
func TestEveryPublishedLossIsMarkedAndCharted(t *testing.T) {
	isHigherBetter := map[string]bool{}
	for _, g := range new(suite).groups() {
		for _, c := range g.cases {
			for _, m := range c.measures {
				isHigherBetter[m.label] = m.higher
			}
		}
	}
	text, load, compares := publishedText(t), "", false
	charted := bars(text)
	for line := range strings.Lines(text) {
		cells := strings.Split(strings.Trim(line, "|\n"), " | ")
		compares = strings.HasPrefix(line, "|") && (compares || strings.Contains(line, "| klamm | Kafka |"))
		if !compares || len(cells) < 4 {
			continue
		}
		load = cmp.Or(strings.TrimSpace(cells[0]), load)
		ours, theirs := printedMedian(cells[2]), printedMedian(cells[3])
		if ours < 0 || theirs < 0 || ours == theirs {
			continue
		}
		higher, isKnown := isHigherBetter[cells[1]]
		if !isKnown {
			higher = strings.HasSuffix(cells[1], "/s")
		}
		isCharted := slices.ContainsFunc(charted, func(b bar) bool { return b.label == load+": "+cells[1] && b.advantage < 1 })
		if (ours > theirs) != higher && (!isCharted || !strings.Contains(line, "×**")) {
			t.Errorf("Kafka is better in this row of %q, which needs its factor in bold: %s", load, line)
		}
	}
}

// printedMedian returns −1 for a cell without a figure.
func printedMedian(cell string) float64 {
	digits, _, _ := strings.Cut(strings.TrimSpace(cell), " ")
	value, err := strconv.ParseFloat(strings.ReplaceAll(digits, ",", ""), 64)
	if err != nil {
		return -1
	}
	return value
}

func TestChartIsThatOfThePublishedPages(t *testing.T) {
	want, file := chart(publishedText(t)), publishedPages.chartFile()
	if *rewrite {
		if err := os.WriteFile(file, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s is outdated; run go test ./integration/compare -run TestChartIs -rewrite: %v", file, err)
	}
}
