package stage

import (
	"slices"
	"strings"

	"github.com/klamm/klamm/integration/internal/check"
)

// Package is the outcome of the tests of one package.
//
// It counts a test with subtests only through its subtests, because go test reports the parent of
// skipped subtests as passed. A parent that has failed although none of its subtests has is counted too.
type Package struct {
	// Dir is the package's directory, relative to the root of the module.
	Dir string
	// Passed and Skipped count tests. Skipped does not include the unavailable tests.
	Passed, Skipped int
	// Failed has the full names of the failed tests, without the unavailable tests.
	Failed []string
	// Unavailable has the reason of each test that could not run on this machine.
	Unavailable []string
	// Aborted reports a failure outside the tests, or before the last of them: a build error, a panic or
	// a timeout.
	Aborted bool
}

// outcomeOf summarizes the events of a package. The event last is the result of the package.
func outcomeOf(events []event, last event) Package {
	p := Package{Dir: strings.TrimPrefix(last.Package, module)}
	reasons := map[string]string{}
	hasSubtest, hasFailedSubtest := map[string]bool{}, map[string]bool{}
	for _, e := range events { // A subtest ends before its parent.
		if e.Action == "attr" && e.Key == check.UnavailableAttribute {
			reasons[e.Test] = e.Value
		}
		if !e.succeeded() && e.Action != "fail" {
			continue
		}
		for i, c := range e.Test {
			if c == '/' {
				hasSubtest[e.Test[:i]] = true
				hasFailedSubtest[e.Test[:i]] = hasFailedSubtest[e.Test[:i]] || e.Action == "fail"
			}
		}
		reason, unavailable := reasons[e.Test]
		switch {
		case unavailable:
			p.Unavailable = append(p.Unavailable, reason)
		case e.Action == "fail" && !hasFailedSubtest[e.Test]:
			p.Failed = append(p.Failed, e.Test)
		case e.Action == "pass" && !hasSubtest[e.Test]:
			p.Passed++
		case e.Action == "skip" && !hasSubtest[e.Test]:
			p.Skipped++
		}
	}
	if last.Action == "fail" {
		// A test binary prints this line after its last test.
		ranAll := slices.ContainsFunc(events, func(e event) bool { return e.Test == "" && e.Output == "FAIL\n" })
		p.Aborted = !ranAll || !slices.ContainsFunc(events, func(e event) bool { return e.Action == "fail" })
	}
	return p
}
