package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// resultsPath is relative to the root of the repository.
const resultsPath = "integration/soak/results.tsv"

const resultsHeader = "part\tresult\tcommit\tseed\tsizes\tminutes\trun\tskipped\tnote"

// result is the verdict on one run of a part.
type result string

const (
	// failed means that a test has failed twice, or that a command has failed outside its tests.
	failed result = "failed"
	// flaky means that a test has failed, and has passed when it ran again.
	flaky result = "flaky"
	// incomplete means that no test has failed, but that some could not run on this machine.
	incomplete result = "incomplete"
	passed     result = "passed"
	// noResult is the result of a part that has not run yet.
	noResult result = "none"
)

// needsFix reports whether the result shows a fault in klamm or in a test.
func (r result) needsFix() bool { return r == failed || r == flaky }

// row is a line of results.tsv.
type row struct {
	part   string
	result result
	commit string
	// sizes are those of the run. After a failure, the next run repeats them.
	sizes        sizes
	minutes      int
	run, skipped int // tests
	// note names the tests that have failed, or what the machine lacked.
	note string
}

// absent stands for an empty field, because editors strip a tab at the end of a line.
const absent = "-"

func (r row) String() string {
	field := func(text string) string {
		if text = strings.Join(strings.Fields(text), " "); text == "" {
			return absent
		}
		return text
	}
	return fmt.Sprintf("%s\t%s\t%s\t%d\t%s\t%d\t%d\t%d\t%s",
		r.part, r.result, field(r.commit), r.sizes.seed, formatSizes(r.sizes), r.minutes, r.run, r.skipped, field(r.note))
}

// formatSizes returns SEEDS, FAULTS and STRESS, with commas between them.
func formatSizes(s sizes) string { return fmt.Sprintf("%d,%v,%v", s.seeds, s.faults, s.stress) }

func parseSizes(seed, text string) (s sizes, _ error) {
	fields := strings.Split(text, ",")
	if len(fields) != 3 {
		return sizes{}, fmt.Errorf("%q is not SEEDS,FAULTS,STRESS", text)
	}
	var errs [4]error
	s.seed, errs[0] = strconv.ParseUint(seed, 10, 64)
	s.seeds, errs[1] = strconv.Atoi(fields[0])
	s.faults, errs[2] = time.ParseDuration(fields[1])
	s.stress, errs[3] = time.ParseDuration(fields[2])
	return s, errors.Join(errs[:]...)
}

func parseRow(line string) (row, error) {
	fields := strings.Split(line, "\t")
	if columns := strings.Count(resultsHeader, "\t") + 1; len(fields) != columns {
		return row{}, fmt.Errorf("the line has %d fields, expected %d with tabs between them", len(fields), columns)
	}
	text := func(field string) string {
		if field == absent {
			return ""
		}
		return field
	}
	r := row{part: fields[0], result: result(fields[1]), commit: text(fields[2]), note: text(fields[8])}
	if !slices.Contains([]result{failed, flaky, incomplete, passed, noResult}, r.result) {
		return row{}, fmt.Errorf("%q is not a result", r.result)
	}
	if strings.Trim(r.commit, "0123456789abcdef") != "" || (r.commit == "") != (r.result == noResult) {
		return row{}, fmt.Errorf("%q is not the commit of the result %s", fields[2], r.result)
	}
	var err error
	if r.sizes, err = parseSizes(fields[3], fields[4]); err != nil {
		return row{}, err
	}
	for i, count := range []*int{&r.minutes, &r.run, &r.skipped} {
		if *count, err = strconv.Atoi(fields[5+i]); err != nil || *count < 0 {
			return row{}, fmt.Errorf("%q is not a count", fields[5+i])
		}
	}
	return r, nil
}

// readResults returns the rows by the names of their parts.
func readResults(file string) (map[string]row, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	rows, number := map[string]row{}, 0
	for line := range strings.Lines(strings.TrimPrefix(string(data), "\ufeff")) {
		number++
		line = strings.TrimRight(line, "\r\n")
		if line == "" || line == resultsHeader {
			continue
		}
		r, err := parseRow(line)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", file, number, err)
		}
		if _, found := rows[r.part]; found {
			return nil, fmt.Errorf("%s:%d: the part %s has a second row; keep the newer row", file, number, r.part)
		}
		rows[r.part] = r
	}
	return rows, nil
}

// replaceRow reads the file again, because another run may have recorded a part meanwhile.
func replaceRow(file string, r row) error {
	rows, err := readResults(file)
	if err != nil {
		return err
	}
	rows[r.part] = r
	lines := []string{resultsHeader}
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		lines = append(lines, rows[name].String())
	}
	return os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}
