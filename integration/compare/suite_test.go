package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestWarmUpEndsWhenTheCostIsFlat(t *testing.T) {
	var f flatness
	var got []bool
	for _, cost := range []float64{10, 5, 6, 4, 3.9, 4.2} {
		got = append(got, f.add(cost))
	}
	if want := []bool{false, false, false, false, false, true}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPublishedTablesShowLossesAndMissedTargets(t *testing.T) {
	r := newReport()
	for name, figures := range map[string][2]float64{"klamm": {90, 3}, "kafka": {100, 12}, "floor": {180, 2}} {
		r.add("A & B", name, 1, []metric{{"MiB/s", figures[0]}, {cpuPerGiB, figures[1]}})
	}
	rows := r.compare([]suiteCase{{name: "A & B", measures: []measure{throughput(0), cpu(0.5, 1.2)}}, {name: "not run", measures: []measure{endToEnd}}})
	page := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(page, []byte("before\n"+beginMarker+"stale\n"+endMarker+"after\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := publish(page, "conditions", rows); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(page)
	for want, present := range map[string]bool{
		"| A & B | MiB/s | 90 | 100 | **0.9** |  |\n|  | CPU-s/GiB | 3 | 12 | 0.25 | ≤ 0.5 |\n": true,
		"|  | CPU-s/GiB | 3 | 2 | 1.5 | ≤ 1.2, **missed** |\n":                                  true,
		"before\n" + beginMarker: true, endMarker + "after\n": true, "stale": false, "not run": false,
	} {
		if strings.Contains(string(text), want) != present {
			t.Errorf("want %q present: %v, in\n%s", want, present, text)
		}
	}
	image, _ := os.ReadFile(strings.TrimSuffix(page, ".md") + ".svg")
	if strings.Contains(string(image), "%!") {
		t.Errorf("a formatting error in\n%s", image)
	}
	var svg struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal(image, &svg); err != nil || !slices.Contains(svg.Texts, "A & B: CPU-s/GiB") || svg.Texts[len(svg.Texts)-1] != "4×" {
		t.Errorf("chart with the texts %q: %v", svg.Texts, err)
	}
}
