// Command upstream runs Apache Kafka's own integration tests against klamm, and judges their results by
// explained.tsv. README.md describes its use, and how the shim replaces Kafka's servers.
//
// run.go starts the attempts of a run, results.go merges their results, and report.go decides whether
// the run has passed.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

// sourceDir is this folder, relative to the root of the repository.
const sourceDir = "integration/upstream"

type options struct {
	part      string
	selectors []string // CLASS or CLASS#METHOD; empty for all classes of the part
	lanes     int
	out       string
	reportOn  string
	events    bool
	timeout   time.Duration
	jvm       jvm
}

func main() {
	var o options
	flag.StringVar(&o.part, "part", "upstream", "the part to run; arguments CLASS or CLASS#METHOD replace its tests")
	flag.IntVar(&o.lanes, "lanes", 0, "the number of tests that run at once (default: that of the part)")
	flag.StringVar(&o.out, "out", "bin/upstream", "the `directory` in which each run creates its own")
	flag.StringVar(&o.reportOn, "report", "", "run nothing, and judge the run in this `directory` again")
	flag.BoolVar(&o.events, "json", false, "after the report, print the results as events of go test -json, for make soak")
	flag.DurationVar(&o.timeout, "timeout", 40*time.Minute, "the limit for the whole run")
	flag.StringVar(&o.jvm.klamm, "klamm", "bin/klamm", "the `binary` to test")
	flag.StringVar(&o.jvm.overrides, "set", "", "KEY=VALUE `pairs` for every klamm node, separated by spaces")
	flag.BoolVar(&o.jvm.kafka, "kafka", false, "run against Kafka itself, without explanations, as a control")
	flag.Parse()
	o.selectors = flag.Args()

	if err := execute(o); err != nil {
		fmt.Fprintln(os.Stderr, "upstream:", err)
		os.Exit(1)
	}
}

func execute(o options) error {
	explanations, err := readExplanations(filepath.Join(sourceDir, "explained.tsv"))
	if err != nil {
		return err
	}
	if o.jvm.kafka {
		explanations = nil
	}
	dir := o.reportOn
	var runErr error
	if dir == "" {
		r, err := prepare(o, explanations)
		if err != nil {
			return err
		}
		dir = r.dir
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		ctx, cancel := context.WithTimeout(ctx, o.timeout)
		defer cancel()
		runErr = r.attemptAll(ctx)
	}
	return printRun(os.Stdout, dir, explanations, runErr, o.events)
}

// printRun prints the report on the run in a directory, and returns an error unless the run has passed.
// The results of a run that has ended with runErr are still worth reading.
func printRun(w io.Writer, dir string, explanations []explanation, runErr error, withEvents bool) error {
	all, err := readResults(dir, explanations)
	if err != nil {
		return errors.Join(runErr, err)
	}
	err = errors.Join(runErr, printReport(w, dir, all, explanations))
	if withEvents {
		err = errors.Join(err, printEvents(w, all, err == nil))
	}
	return err
}

func prepare(o options, explanations []explanation) (*run, error) {
	p, err := readPart(sourceDir, o.part)
	if err != nil {
		return nil, err
	}
	if len(o.selectors) > 0 {
		p.selectors = o.selectors
	}
	if o.lanes > 0 {
		p.lanes = o.lanes
	}
	o.jvm.combined = p.combined
	return newRun(o.out, p, explanations, o.jvm.launch)
}
