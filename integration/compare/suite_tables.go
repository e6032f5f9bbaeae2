package main

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

const advantageColumn = "klamm's advantage"

// twoDigits prints two significant digits, because the rounds seldom agree in more.
func twoDigits(v float64) string {
	v = rounded(v)
	if v >= 10 {
		return thousands(int(v))
	}
	if v <= 0 {
		return "0"
	}
	return strconv.FormatFloat(v, 'f', 1-int(math.Floor(math.Log10(v))), 64)
}

// rounded keeps the digits that twoDigits prints.
func rounded(v float64) float64 {
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 2, 64), 64)
	return v
}

func thousands(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", thousands(n/1000), n%1000)
}

// median returns that of the rounds.
func (r *report) median(cs, target, metric string) (float64, bool) {
	values := slices.Collect(maps.Values(r.values(cs, target, metric)))
	if len(values) == 0 {
		return 0, false
	}
	return median(values), true
}

// keepsUp reports whether a target has delivered 95 % of a case's fixed rate in every round, if it has
// one. The time until the consumer has the last record counts too. A rate that was not measured
// is no evidence.
func (r *report) keepsUp(c suiteCase, target string) bool {
	if c.offered == 0 {
		return true
	}
	delivered := slices.Collect(maps.Values(r.values(c.name, target, cmp.Or(c.rateMetric, recordRate.metric))))
	return len(delivered) > 0 && slices.Min(delivered) >= 0.95*float64(c.offered)
}

// cell prints the median and the range of the rounds. The latency of a target that does not keep
// up is only the length of its queue, and is left out.
func (r *report) cell(c suiteCase, target string, m measure) string {
	if m.latency && !r.keepsUp(c, target) {
		return "does not keep up"
	}
	values := slices.Collect(maps.Values(r.values(c.name, target, m.metric)))
	text, least, most := twoDigits(median(values)), twoDigits(slices.Min(values)), twoDigits(slices.Max(values))
	if least == most {
		return text
	}
	return fmt.Sprintf("%s (%s–%s)", text, least, most)
}

// advantage prints the factor by which klamm is better than another target. A measure in which klamm is worse always
// has its factor, in bold, so that neither the table nor the chart can hide it.
func (r *report) advantage(c suiteCase, m measure, other string, ours, theirs float64) string {
	factor := theirs / ours
	if m.higher {
		factor = ours / theirs
	}
	weKeepUp, theyKeepUp := r.keepsUp(c, "klamm"), r.keepsUp(c, other)
	switch {
	case m.latency && !theyKeepUp:
		return "–"
	case m.latency && !weKeepUp:
		return "**0×**"
	case rounded(factor) < 1:
		return "**" + twoDigits(factor) + "×**"
	case m.withoutRatio || !weKeepUp || !theyKeepUp || ours == 0 || theirs == 0:
		return "–"
	}
	return twoDigits(factor) + "×"
}

func tableRow(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// table compares klamm with another target in Markdown. It is empty if no case ran on both.
func (r *report) table(cases []suiteCase, other, title string) string {
	head := []string{"Load", "Measure", "klamm", title, advantageColumn}
	if slices.ContainsFunc(cases, func(c suiteCase) bool { return c.floor }) {
		head = append(head, "Floor")
	}
	var rows strings.Builder
	for _, c := range cases {
		load := c.name
		for _, m := range c.measures {
			ours, haveOurs := r.median(c.name, "klamm", m.metric)
			theirs, haveTheirs := r.median(c.name, other, m.metric)
			if !haveOurs || !haveTheirs {
				continue
			}
			cells := []string{load, m.label, r.cell(c, "klamm", m), r.cell(c, other, m), r.advantage(c, m, other, ours, theirs)}
			if _, ok := r.median(c.name, "floor", m.metric); ok {
				cells = append(cells, r.cell(c, "floor", m))
			}
			rows.WriteString(tableRow(cells))
			load = ""
		}
	}
	if rows.Len() == 0 {
		return ""
	}
	return tableRow(head) + strings.Repeat("|---", len(head)) + "|\n" + rows.String()
}

// conditions states the number of rounds and the machine.
func conditions(rounds int) string {
	model := ""
	info, _ := os.ReadFile("/proc/cpuinfo") // the architecture stands in for the model
	for line := range strings.Lines(string(info)) {
		if name, value, _ := strings.Cut(line, ":"); strings.TrimSpace(name) == "model name" {
			model = strings.TrimSpace(value)
		}
	}
	count := fmt.Sprintf("Medians and ranges of %d rounds", rounds)
	if rounds == 1 {
		count = "One round"
	}
	return fmt.Sprintf("%s on %d cores (%s).", count, runtime.NumCPU(), cmp.Or(model, runtime.GOARCH))
}

// splitPage returns what precedes and follows a group's block, including the markers.
func splitPage(text, group string) (before, after string, err error) {
	begin, end := "<!-- make compare: begin "+group+" -->\n", "<!-- make compare: end "+group+" -->\n"
	before, rest, _ := strings.Cut(text, begin)
	_, after, ok := strings.Cut(rest, end)
	if !ok {
		return "", "", fmt.Errorf("the page lacks the lines %q and %q", begin, end)
	}
	return before + begin, end + after, nil
}

// pageList names the Markdown files that have the tables. The chart of all tables is beside the first file.
type pageList []string

// find returns the page that has a group's block, with the text before and after the block.
func (pages pageList) find(group string) (page, before, after string, err error) {
	for _, page := range pages {
		text, readErr := os.ReadFile(page)
		if readErr != nil {
			return "", "", "", readErr
		}
		if before, after, err = splitPage(string(text), group); err == nil {
			return page, before, after, nil
		}
	}
	return "", "", "", fmt.Errorf("%s: %w", strings.Join(pages, ", "), err)
}

// check returns an error unless the pages have a block for each group that runs in full.
func (pages pageList) check(groups []caseGroup) error {
	for _, g := range groups {
		if _, _, _, err := pages.find(g.name); err != nil && !g.partial {
			return err
		}
	}
	return nil
}

// text joins the pages.
func (pages pageList) text() (string, error) {
	var all strings.Builder
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			return "", err
		}
		all.Write(text)
	}
	return all.String(), nil
}

func (pages pageList) chartFile() string { return strings.TrimSuffix(pages[0], ".md") + ".svg" }

// publish replaces one group's block, redraws the chart, and returns the page that it has changed.
func (pages pageList) publish(group, block string) (page string, _ error) {
	page, before, after, err := pages.find(group)
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(page, []byte(before+"\n"+block+"\n\n"+after), 0o644); err != nil {
		return "", err
	}
	text, err := pages.text()
	if err != nil {
		return "", err
	}
	return page, os.WriteFile(pages.chartFile(), chart(text), 0o644)
}
