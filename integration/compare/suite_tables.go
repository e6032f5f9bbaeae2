package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// comparison is one row of the tables: klamm against another server.
type comparison struct {
	measure
	load, other          string
	klamm, theirs, ratio float64
}

// compare returns the published measures of the cases that have run.
func (r *report) compare(cases []suiteCase) (rows []comparison) {
	for _, c := range cases {
		for _, m := range c.measures {
			for _, other := range []string{"kafka", "floor"} {
				ours, theirs := r.values(c.name, "klamm", m.metric), r.values(c.name, other, m.metric)
				if ratio, ok := medianRatio(ours, theirs); ok {
					rows = append(rows, comparison{m, c.name, other, medianOf(ours), medianOf(theirs), ratio})
				}
			}
		}
	}
	return rows
}

func medianOf(byRound map[int]float64) float64 { return median(slices.Collect(maps.Values(byRound))) }

// advantage is the factor by which klamm is better; below 1 it is worse.
func (c comparison) advantage() float64 {
	if c.higher {
		return c.ratio
	}
	return 1 / c.ratio
}

// target returns the row's target, and says if klamm misses it.
func (c comparison) target() string {
	target, value, of := c.toKafka, c.ratio, ""
	switch {
	case c.other == "floor":
		target = c.toFloor
	case c.own > 0:
		target, value, of = c.own, c.klamm, "klamm "
	}
	bound, met := "≤", value <= target
	if c.higher {
		bound, met = "≥", value >= target
	}
	switch {
	case target == 0:
		return ""
	case met:
		return fmt.Sprintf("%s%s %g", of, bound, target)
	}
	return fmt.Sprintf("%s%s %g, **missed**", of, bound, target)
}

func tables(rows []comparison) string {
	var b strings.Builder
	for _, table := range []struct{ other, title, column string }{{"kafka", "Against warm Kafka", "Kafka"}, {"floor", "Against the floor", "Floor"}} {
		fmt.Fprintf(&b, "### %s\n\n| Load | Measure | klamm | %s | Ratio | Target |\n|---|---|---|---|---|---|\n", table.title, table.column)
		previous := ""
		for _, c := range rows {
			if c.other != table.other {
				continue
			}
			load, ratio := c.load, figure(c.ratio)
			if load == previous {
				load = ""
			}
			if c.other == "kafka" && c.advantage() < 1 {
				ratio = "**" + ratio + "**"
			}
			fmt.Fprintf(&b, "| %s | %s | %s | %s | %s | %s |\n", load, c.label, figure(c.klamm), figure(c.theirs), ratio, c.target())
			previous = c.load
		}
		b.WriteString("\n")
	}
	return b.String()
}

// conditions describes the machine, and how much of it the hypervisor took.
func (s *suite) conditions() string {
	model := ""
	info, _ := os.ReadFile("/proc/cpuinfo") // the architecture stands in for the model
	for line := range strings.Lines(string(info)) {
		if name, value, _ := strings.Cut(line, ":"); strings.TrimSpace(name) == "model name" {
			model = strings.TrimSpace(value)
		}
	}
	var stolen []float64
	for _, run := range s.report.Runs {
		if steal, ok := run.Metrics["steal %"]; ok {
			stolen = append(stolen, steal)
		}
	}
	return fmt.Sprintf("The servers and the load generator shared %d cores (%s).\nThe hypervisor took %.0f%% of a core in the median run, and at most %.0f%%.",
		runtime.NumCPU(), cmp.Or(model, runtime.GOARCH), median(stolen), slices.Max(stolen))
}

// The generated part of the page lies between these lines.
const (
	beginMarker = "<!-- make compare: begin -->\n"
	endMarker   = "<!-- make compare: end -->\n"
)

// publish replaces the generated part of a page, and writes its chart.
func publish(page, conditions string, rows []comparison) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	before, rest, _ := strings.Cut(string(text), beginMarker)
	_, after, ok := strings.Cut(rest, endMarker)
	if !ok {
		return fmt.Errorf("%s lacks the lines %q and %q", page, beginMarker, endMarker)
	}
	image := strings.TrimSuffix(page, ".md") + ".svg"
	if err := os.WriteFile(image, chart(rows), 0o644); err != nil {
		return err
	}
	generated := fmt.Sprintf("\n%s\n\n![The factor by which klamm is better than Kafka, for each row of the next table](%s)\n\n%s", conditions, filepath.Base(image), tables(rows))
	return os.WriteFile(page, []byte(before+beginMarker+generated+endMarker+after), 0o644)
}
