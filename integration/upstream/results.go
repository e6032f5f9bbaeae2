package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// A status is the first column of an attempt's results.tsv, which shim/Results.java writes. The other
// columns are the method, the variant, the duration in milliseconds and a note.
type status string

const (
	statusPlanned status = "planned" // The method is going to run.
	statusOmitted status = "omitted" // The method exists, and is not going to run.
	statusEnd     status = "end"     // The JVM has run everything.

	statusPass          status = "pass"
	statusIdle          status = "idle"    // The test passed without a request to a node.
	statusSkipped       status = "skipped" // Kafka has disabled the test, or one of its assumptions is false.
	statusNotApplicable status = "n/a"
	statusFail          status = "fail"
	statusCrash         status = "crash" // A node crashed, whether or not the test noticed.
)

// A method is PACKAGE.CLASS#METHOD.
type method string

// short returns the name without the package.
func (m method) short() string {
	return string(m[strings.LastIndexByte(string(m), '.')+1:])
}

// class returns what precedes the # in the name of a method, or in a pattern for such names.
func class(name string) string {
	name, _, _ = strings.Cut(name, "#")
	return name
}

// A test is one invocation of a method.
type test struct {
	method  method
	variant int // counts from 1; 0 stands for the setup and teardown that all variants share
}

type result struct {
	test
	status       status
	note         string
	explanation  *explanation // nil if none matches
	firstFailure string       // the note of the failure that caused a retry, if any
}

func (r result) unexplained() bool {
	return r.status == statusFail && r.explanation == nil
}

// results is the merged outcome of a run's attempts.
type results struct {
	selectors  []string
	planned    []method // by the first attempt
	omitted    []method // by the first attempt
	tests      map[test]result
	unfinished []string // the directories of the attempts whose JVM ended early
}

func readResults(dir string, explanations []explanation) (*results, error) {
	selectors, err := readLines(filepath.Join(dir, selectorsFile))
	if err != nil {
		return nil, err
	}
	all := &results{selectors: selectors, tests: map[test]result{}}
	for number := 1; ; number++ {
		attempt := attemptDir(dir, number)
		if _, err := os.Stat(attempt); errors.Is(err, fs.ErrNotExist) {
			return all, nil
		}
		rows, err := readRows(filepath.Join(attempt, "results.tsv"), explanations)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(rows, func(r result) bool { return r.status == statusEnd }) {
			all.unfinished = append(all.unfinished, attempt)
		}
		if number == 1 {
			all.planned = methodsWith(statusPlanned, rows)
			all.omitted = methodsWith(statusOmitted, rows)
		}
		all.merge(rows)
	}
}

func readRows(file string, explanations []explanation) ([]result, error) {
	lines, err := readLines(file)
	if err != nil {
		return nil, err
	}
	var rows []result
	for _, line := range lines {
		columns := strings.Split(line, "\t")
		if len(columns) != 5 {
			return nil, fmt.Errorf("%s: %q does not have five columns", file, line)
		}
		variant, err := strconv.Atoi(columns[2])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		r := result{test: test{method(columns[1]), variant}, status: status(columns[0]), note: columns[4]}
		r.explanation = explain(r, explanations)
		rows = append(rows, r)
	}
	return rows, nil
}

func methodsWith(s status, rows []result) []method {
	var methods []method
	for _, r := range rows {
		if r.status == s {
			methods = append(methods, r.method)
		}
	}
	return methods
}

// merge adds an attempt. A retry runs all variants of a method, and replaces only the unexplained
// failures among them. A crash replaces any result.
func (all *results) merge(rows []result) {
	before := maps.Clone(all.tests)
	for _, r := range rows {
		if r.status == statusPlanned || r.status == statusOmitted || r.status == statusEnd {
			continue
		}
		// A setup that succeeds has no row, but its variants do.
		setup := test{method: r.method}
		if before[setup].unexplained() {
			r.firstFailure = before[setup].note
			delete(before, setup)
			delete(all.tests, setup)
		}
		old, known := before[r.test]
		if old.unexplained() {
			r.firstFailure = cmp.Or(old.firstFailure, old.note)
		} else if known && r.status != statusCrash {
			old.firstFailure = cmp.Or(old.firstFailure, r.firstFailure)
			r = old
		}
		if all.tests[r.test].status != statusCrash {
			all.tests[r.test] = r
		}
	}
}

func (all *results) sorted() []result {
	return slices.SortedFunc(maps.Values(all.tests), func(a, b result) int {
		return cmp.Or(cmp.Compare(a.method, b.method), cmp.Compare(a.variant, b.variant))
	})
}
