// Package stage runs a command of the gate or of make soak, and reports its tests.
//
// It prints the events of go test -json as plain go test would, and then the command's result, its
// wall and CPU time, and its slowest tests. On Linux, no process of the command outlives it.
package stage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
)

// Stage is a command whose standard output may have the events of go test -json.
type Stage struct {
	Name    string
	Command []string
	// Transcript, if set, receives the output of all tests as it arrives, as go test -v prints it.
	Transcript io.Writer
}

// Result is the outcome of a stage.
type Result struct {
	// Passed reports whether the command has exited with status 0.
	Passed bool
	// Packages are the packages whose tests have ended, in that order.
	Packages []Package
}

// Run runs the command until it exits or ctx ends, and writes the report to out. The calling process
// must have no other children meanwhile.
func (s Stage) Run(ctx context.Context, out io.Writer) Result {
	started, tests := time.Now(), &report{out: out, transcript: s.Transcript}
	cpu, err := runReported(ctx, s.Command, tests)
	verdict := "passed"
	switch {
	case ctx.Err() != nil:
		verdict = "was stopped"
	case err != nil:
		tests.printUnfinished()
		verdict = fmt.Sprintf("FAILED (%v)", err)
	}
	fmt.Fprintf(out, "== %s %s: %.0f s wall, %.0f s CPU\n", s.Name, verdict, time.Since(started).Seconds(), cpu.Seconds())
	tests.printSlowest()
	return Result{Passed: err == nil && ctx.Err() == nil, Packages: tests.ended}
}

// runReported passes a command's standard output to a report.
func runReported(ctx context.Context, command []string, tests *report) (cpu time.Duration, _ error) {
	r, w, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer r.Close()
	read := make(chan error, 1)
	go func() { read <- tests.read(r) }()
	cpu, err = supervise(ctx, command, w)
	return cpu, errors.Join(err, w.Close(), <-read)
}
