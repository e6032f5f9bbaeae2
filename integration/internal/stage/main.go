//go:build linux

// Stage runs one stage of the gate for .ci/run:
//
//	stage NAME COMMAND [ARGUMENT...]
//
// It prints the events of go test -json as plain go test would, and then the stage's result, its
// wall and CPU time, and its slowest tests. No process of the stage outlives it.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: stage NAME COMMAND [ARGUMENT...]")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	if !runStage(ctx, os.Stdout, os.Args[1], os.Args[2:]) {
		os.Exit(1)
	}
}

func runStage(ctx context.Context, out io.Writer, name string, command []string) (passed bool) {
	started, tests := time.Now(), &report{out: out}
	cpu, err := runReported(ctx, command, tests)
	result := "passed"
	switch {
	case ctx.Err() != nil:
		result = "was stopped"
	case err != nil:
		tests.printUnfinished()
		result = fmt.Sprintf("FAILED (%v)", err)
	default:
		passed = true
	}
	fmt.Fprintf(out, "== %s %s: %.0f s wall, %.0f s CPU\n", name, result, time.Since(started).Seconds(), cpu.Seconds())
	tests.printSlowest()
	return passed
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
