package main

import (
	"bufio"
	"encoding/xml"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAPageThatCannotTakeTheResultsIsRefused(t *testing.T) {
	for page, want := range map[string]string{"missing.md": "no such file", "README.md": "the page lacks the lines"} {
		if err := (pageList{page}).check(new(suite).groups()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", page, err, want)
		}
	}
}

func TestSelectionMarksPartialGroups(t *testing.T) {
	got := selectCases(new(suite).groups(), regexp.MustCompile("^java$|gzip"))
	if len(got) != 2 || got[0].partial || len(got[0].cases) != 3 || !got[1].partial || len(got[1].cases) != 1 {
		t.Errorf("got %+v, want all of java and one case of single", got)
	}
}

func TestRestartsRunWhileTheOtherServersAreStopped(t *testing.T) {
	stopped := exec.Command("true")
	if err := stopped.Run(); err != nil {
		t.Fatal(err)
	}
	s := &suite{report: newReport()}
	s.servers.running = targetList{{name: "kafka", pids: procs{stopped.Process.Pid}}, {name: "klamm"}}
	c, runs := selectCases(s.groups(), regexp.MustCompile("^restart$"))[0].cases[0], 0
	c.run = func(*target, time.Duration) ([]metric, error) { runs++; return nil, nil }
	if err := s.runCase(c, 1); err != nil || runs != 2 {
		t.Errorf("%d of 2 runs: %v", runs, err)
	}
}

func TestARunFailsUnlessEveryRecordArrives(t *testing.T) {
	for response, complete := range map[string]bool{"5 7 \n": true, "5 -1 7 \n": false, "\n": false, "5 7": false, "5 x\n": false} {
		d := driver{commands: io.Discard, responses: bufio.NewReader(strings.NewReader(response))}
		if _, err := d.delays(); (err == nil) != complete {
			t.Errorf("%q: error %v", response, err)
		}
	}
}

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

func TestPublishReplacesOnlyItsOwnTable(t *testing.T) {
	r := newReport()
	for name, rates := range map[string][]float64{"klamm": {90, 10, 95}, "kafka": {20, 100, 300}, "floor": {180}, "5fcbb13": {77}} {
		for round, rate := range rates {
			r.add("A & B", name, round, []metric{{"MiB/s", rate}, {cpuPerGiB, 900 / rate}})
		}
	}
	cases := []suiteCase{{name: "A & B", floor: true, measures: []measure{byteCost, throughput}}, {name: "not run", measures: []measure{endToEnd}}}
	const (
		before = "before\n<!-- make compare: begin a -->\n"
		after  = "<!-- make compare: end a -->\n<!-- make compare: begin a-b -->\n| C | ms | 1 | 4 | 4× |\n<!-- make compare: end a-b -->\n| D | ms | 1 | 5 | 5× |\n"
		want   = `
| Load | Measure | klamm | Kafka | klamm's advantage | Floor |
|---|---|---|---|---|---|
| A & B | CPU-s/GiB | 10 (9.5–90) | 9.0 (3.0–45) | **0.90×** | 5.0 |
|  | MiB/s | 90 (10–95) | 100 (20–300) | **0.90×** | 180 |

conditions

`
	)
	page := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(page, []byte(before+"stale\n"+after), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := (pageList{page}).publish("a", r.table(cases, "kafka", "Kafka")+"\nconditions"); err != nil {
		t.Fatal(err)
	}
	if _, err := (pageList{page}).publish("unknown", "text"); err == nil {
		t.Error("published a group that has no block")
	}
	if text, _ := os.ReadFile(page); string(text) != before+want+after {
		t.Errorf("got\n%s\nwant the block\n%s", text, want)
	}
	image, _ := os.ReadFile(strings.TrimSuffix(page, ".md") + ".svg")
	if strings.Contains(string(image), "%!") {
		t.Errorf("a formatting error in\n%s", image)
	}
	var svg struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal(image, &svg); err != nil || !slices.Contains(svg.Texts, "A & B: MiB/s") || svg.Texts[len(svg.Texts)-1] != "4.0×" {
		t.Errorf("chart with the texts %q: %v", svg.Texts, err)
	}
}

func TestFiguresHaveTwoSignificantDigits(t *testing.T) {
	for value, want := range map[float64]string{111321: "110,000", 217: "220", 9.96: "10", 7.73: "7.7", 1: "1.0", 0.996: "1.0", 0.0304: "0.030", 0: "0"} {
		if got := twoDigits(value); got != want {
			t.Errorf("%v prints as %s, want %s", value, got, want)
		}
	}
}

func TestAServerThatDoesNotKeepUpGetsNoRatio(t *testing.T) {
	r := newReport()
	cases := []suiteCase{
		{name: "slow", offered: 100, measures: []measure{recordCost, endToEnd}},
		{name: "fast", offered: 1000, measures: []measure{recordCost, endToEnd}},
	}
	for _, c := range cases {
		r.add(c.name, "klamm", 1, []metric{{recordRate.metric, float64(c.offered)}, {cpuPerRecord, 10}, {endToEnd.metric, 5}})
		for round, rate := range []int{c.offered, 100, c.offered} {
			r.add(c.name, "kafka", round, []metric{{recordRate.metric, float64(rate)}, {cpuPerRecord, 20}, {endToEnd.metric, 50}})
		}
	}
	const want = `| slow | CPU per record, µs | 10 | 20 | 2.0× |
|  | end-to-end p99, ms | 5.0 | 50 | 10× |
| fast | CPU per record, µs | 10 | 20 | – |
|  | end-to-end p99, ms | 5.0 | does not keep up | – |
`
	if got := r.table(cases, "kafka", "Kafka"); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant the rows\n%s", got, want)
	}
	var svg struct {
		Points []struct {
			Fill string `xml:"fill,attr"`
		} `xml:"circle"`
	}
	if err := xml.Unmarshal(r.curve(cases), &svg); err != nil || len(svg.Points) != 4 || svg.Points[2].Fill != kafkaColor || svg.Points[3].Fill != "white" {
		t.Errorf("curve with the points %v: %v", svg.Points, err)
	}
}

func TestARateThatWasNotMeasuredIsNotKeptUp(t *testing.T) {
	r := newReport()
	r.add("load", "klamm", 1, []metric{{recordRate.metric, 100}})
	if r.keepsUp(suiteCase{name: "load", offered: 100, rateMetric: throughput.metric}, "klamm") {
		t.Error("klamm keeps up by a metric that the run lacks")
	}
	if !r.keepsUp(suiteCase{name: "load", rateMetric: throughput.metric}, "klamm") {
		t.Error("klamm does not keep up in a case without a fixed rate")
	}
}

func TestTheSlowestConsumerDecidesTheDeliveryTime(t *testing.T) {
	const s = time.Second
	if got := deliveryTime(3*s, s, []time.Duration{4 * s, 9 * s}); got != 8*s {
		t.Errorf("with a consumer that falls behind: %v, want 8s", got)
	}
	if got := deliveryTime(3*s, s, []time.Duration{3 * s}); got != 3*s {
		t.Errorf("with a consumer that keeps up: %v, want 3s", got)
	}
}

func TestLatenciesAreComparedOnlyAtFixedRates(t *testing.T) {
	for _, g := range new(suite).groups() {
		for _, c := range g.cases {
			hasLatency := slices.ContainsFunc(c.measures, func(m measure) bool { return m.latency })
			if hasLatency && c.offered == 0 {
				t.Errorf("%s compares a latency at saturation", c.name)
			}
		}
	}
}

func TestChartHasFactorsAboveAThousand(t *testing.T) {
	got := bars("<!-- make compare: begin aged -->\n| Killed | MiB | 6.0 | 7,800 | 1,300× |\n")
	if want := (bar{"Killed: MiB", 1300}); len(got) != 1 || got[0] != want {
		t.Errorf("the bars are %v, want %v", got, want)
	}
}
