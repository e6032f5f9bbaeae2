package main

import (
	"encoding/json"
	"fmt"
	"io"
)

// An event is a line of go test -json. An event without a test is the result of the whole run.
type event struct{ Action, Package, Test string }

// printEvents prints the results of a run as go test -json would.
func printEvents(w io.Writer, all *results, runPassed bool) error {
	out := json.NewEncoder(w)
	for _, r := range all.sorted() {
		e := event{Action: "pass", Package: sourceDir, Test: fmt.Sprintf("%s[%d]", r.method.short(), r.variant)}
		switch r.verdict() {
		case failed:
			e.Action = "fail"
		case skipped, notApplicable, idle:
			e.Action = "skip"
		}
		if err := out.Encode(e); err != nil {
			return err
		}
	}
	if runPassed {
		return out.Encode(event{Action: "pass", Package: sourceDir})
	}
	return out.Encode(event{Action: "fail", Package: sourceDir})
}
