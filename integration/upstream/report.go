package main

import (
	"fmt"
	"io"
	"slices"
)

// A verdict is the class of result in which a test is counted. README.md describes each.
type verdict string

const (
	passed        verdict = "passed"
	passedOnRetry verdict = "passed on a retry"
	documented    verdict = "documented"
	wording       verdict = "wording"
	notApplicable verdict = "n/a"
	idle          verdict = "idle"
	skipped       verdict = "skipped"
	failed        verdict = "failed"
)

var (
	verdicts = []verdict{passed, passedOnRetry, documented, wording, notApplicable, idle, skipped, failed}

	// explainable are the verdicts that explained.tsv can give. There is none for a fault of klamm.
	explainable = []verdict{documented, wording, notApplicable}
)

func (r result) verdict() verdict {
	switch {
	case r.explanation != nil:
		return r.explanation.verdict
	case r.status == statusPass && r.firstFailure != "":
		return passedOnRetry
	case r.status == statusPass:
		return passed
	case r.status == statusNotApplicable:
		return notApplicable
	case r.status == statusIdle:
		return idle
	case r.status == statusSkipped:
		return skipped
	}
	return failed
}

// A report is the judgement of a run.
type report struct {
	counts   map[verdict]int
	notes    []string // what a reader should know, although the run may pass
	problems []string // why the run fails
}

// printReport judges the results of the run in a directory, and returns an error unless it has passed.
func printReport(w io.Writer, dir string, all *results, explanations []explanation) error {
	rep := judge(all, explanations)
	for _, note := range rep.notes {
		fmt.Fprintln(w, "note:", note)
	}
	for _, problem := range rep.problems {
		fmt.Fprintln(w, "FAIL:", problem)
	}
	fmt.Fprintf(w, "%d tests", len(all.tests))
	for _, v := range verdicts {
		fmt.Fprintf(w, ", %d %s", rep.counts[v], v)
	}
	fmt.Fprintln(w)
	if len(rep.problems) > 0 {
		return fmt.Errorf("the run has %d problem(s); the stacks and the nodes' logs are in %s", len(rep.problems), dir)
	}
	return nil
}

func judge(all *results, explanations []explanation) *report {
	rep := &report{counts: map[verdict]int{}}
	byMethod := map[method][]result{}
	for _, r := range all.sorted() {
		byMethod[r.method] = append(byMethod[r.method], r)
		rep.count(r)
	}
	for _, dir := range all.unfinished {
		rep.fail("the JVM ended before its tests did: %s", dir)
	}
	for _, m := range all.planned {
		if len(byMethod[m]) == 0 {
			rep.fail("%s has no result", m)
		}
	}
	if len(all.selectors) == 0 {
		rep.fail("no test was selected")
	}
	for _, selector := range all.selectors {
		rep.checkTested(selector, all)
	}
	for i := range explanations {
		rep.checkNeeded(&explanations[i], all, byMethod)
	}
	return rep
}

func (rep *report) count(r result) {
	rep.counts[r.verdict()]++
	if r.verdict() == failed {
		rep.fail("%s [%d] %s: %.300s", r.method, r.variant, r.status, r.note)
	} else if r.firstFailure != "" {
		rep.note("%s [%d] needed a retry after: %.200s", r.method, r.variant, r.firstFailure)
	}
}

// checkTested fails a class or method that has tested nothing. Otherwise a defect of the shim could
// make every test idle or not applicable, and the run would pass.
func (rep *report) checkTested(selector string, all *results) {
	for _, r := range all.tests {
		selected := selector == string(r.method) || selector == class(string(r.method))
		if selected && (r.status == statusPass || r.explanation != nil || r.verdict() == failed) {
			return
		}
	}
	rep.fail("%s has no test that passed or is explained", selector)
}

// checkNeeded fails an explanation for each method that has run without needing it. It says nothing
// about the methods and classes that the run has left out.
func (rep *report) checkNeeded(e *explanation, all *results, byMethod map[method][]result) {
	known := slices.Concat(all.planned, all.omitted)
	if slices.ContainsFunc(known, e.matchesClassOf) && !slices.ContainsFunc(known, e.matches) {
		rep.fail("%s matches no method; remove it from explained.tsv", e.pattern)
	}
	mayNeed := func(r result) bool { return r.explanation == e || r.verdict() == failed }
	for _, m := range all.planned {
		if !e.matches(m) || len(byMethod[m]) == 0 || slices.ContainsFunc(byMethod[m], mayNeed) {
			continue
		}
		if e.sometimes {
			rep.note("%s did not need its explanation this time", m)
		} else {
			rep.fail("%s no longer needs its explanation; remove or narrow %s in explained.tsv", m, e.pattern)
		}
	}
}

func (rep *report) fail(format string, args ...any) {
	rep.problems = append(rep.problems, fmt.Sprintf(format, args...))
}

func (rep *report) note(format string, args ...any) {
	rep.notes = append(rep.notes, fmt.Sprintf(format, args...))
}
