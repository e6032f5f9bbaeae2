package main

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// An explanation accepts one kind of failure of the methods that match a pattern. The head of
// explained.tsv describes the format.
type explanation struct {
	verdict   verdict
	sometimes bool
	pattern   string // for path.Match, of a method's short name
	failure   *regexp.Regexp
}

func readExplanations(file string) ([]explanation, error) {
	lines, err := readLines(file)
	if err != nil {
		return nil, err
	}
	var all []explanation
	for _, line := range lines {
		row, err := parseExplanations(line)
		if err != nil {
			return nil, fmt.Errorf("%s: %q: %w", file, line, err)
		}
		all = append(all, row...)
	}
	return all, nil
}

// parseExplanations returns an explanation for each pattern of a row, so that each must be needed.
func parseExplanations(line string) ([]explanation, error) {
	columns := strings.Split(line, "\t")
	if len(columns) != 4 || slices.Contains(columns, "") {
		return nil, errors.New("a row needs a verdict, tests, a failure and a reason, separated by tabs")
	}
	name, sometimes := strings.CutSuffix(columns[0], ",sometimes")
	if !slices.Contains(explainable, verdict(name)) {
		return nil, fmt.Errorf("the verdict is none of %q", explainable)
	}
	failure, err := regexp.Compile(columns[2])
	if err != nil {
		return nil, err
	}
	var row []explanation
	for pattern := range strings.FieldsSeq(columns[1]) {
		_, err := path.Match(pattern, "")
		if err != nil || !strings.Contains(pattern, "#") {
			return nil, fmt.Errorf("%q is no pattern for CLASS#METHOD", pattern)
		}
		row = append(row, explanation{verdict: verdict(name), sometimes: sometimes, pattern: pattern, failure: failure})
	}
	return row, nil
}

// explain returns the first explanation that accepts a result, or nil.
func explain(r result, explanations []explanation) *explanation {
	if r.status != statusFail && r.status != statusNotApplicable {
		return nil
	}
	for i, e := range explanations {
		if e.matches(r.method) && e.failure.MatchString(r.note) {
			return &explanations[i]
		}
	}
	return nil
}

func (e *explanation) matches(m method) bool {
	ok, _ := path.Match(e.pattern, m.short()) // The parser has checked the pattern.
	return ok
}

func (e *explanation) matchesClassOf(m method) bool {
	ok, _ := path.Match(class(e.pattern), class(m.short()))
	return ok
}
