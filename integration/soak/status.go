package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
)

// oldestShown is the number of old parts that the summary names.
const oldestShown = 3

func (r row) describe() string {
	text := fmt.Sprintf("%s in %d min, with %d tests run and %d skipped", r.result, r.minutes, r.run, r.skipped)
	if r.note != "" {
		text += ": " + r.note
	}
	return text
}

func printStatus(out io.Writer, ordered []standing) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "PART\tRESULT\tCOMMIT\tAGE\tMINUTES\tRUN\tSKIPPED\tNOTE")
	minutes, withResult := 0, 0
	for _, s := range ordered {
		r := s.last
		if r.result == noResult {
			fmt.Fprintf(table, "%s\t%s\t-\t-\t-\t-\t-\t\n", r.part, r.result)
			continue
		}
		age := strconv.Itoa(s.age)
		if s.age == unknownAge {
			age = "unknown"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s\n", r.part, r.result, r.commit, age, r.minutes, r.run, r.skipped, r.note)
		minutes += r.minutes
		withResult++
	}
	fmt.Fprintf(table, "\nThe age is in commits. %d of %d parts have a result, and took %d minutes in all.\n", withResult, len(ordered), minutes)
	return table.Flush()
}

func printSummary(out io.Writer, ordered []standing) {
	var oldest []string
	for _, s := range ordered {
		if r := s.last; r.result != passed && r.result != noResult {
			fmt.Fprintf(out, "== the soak part %s is %s as of %s: %s\n", r.part, r.result, r.commit, r.note)
		}
		if !s.last.result.needsFix() && len(oldest) < oldestShown {
			oldest = append(oldest, fmt.Sprintf("%s (%s)", s.part.name, s.describeAge()))
		}
	}
	fmt.Fprintf(out, "== the oldest soak parts are %s; make soak-status lists all\n", strings.Join(oldest, ", "))
}

func (s standing) describeAge() string {
	switch {
	case s.last.result == noResult:
		return "no result"
	case s.age == unknownAge:
		return "unknown commit"
	}
	return fmt.Sprintf("%d commits ago", s.age)
}

func printParts(out io.Writer, parts []part) {
	for _, p := range parts {
		fmt.Fprintf(out, "%s\n    %s\n    Covers %s\n", p.name, p.purpose, p.covers)
	}
}
