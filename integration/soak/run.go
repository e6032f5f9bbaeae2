package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/stage"
)

const (
	// stepTimeout ends a step that hangs. A part that needs longer should be split.
	stepTimeout = 40 * time.Minute
	// maxRetried is the most failed tests of a package that run again. More failures are no accident.
	maxRetried = 5
	// maxNamed is the most tests or reasons in the note of a row.
	maxNamed = 5
)

// outcome is what the steps of a part have shown.
type outcome struct {
	run, skipped int
	// failed and flaky name tests, or a package or command that has failed outside its tests.
	failed, flaky []string
	// missing has the reasons why tests could not run.
	missing []string
}

func (o outcome) verdict() (_ result, note string) {
	switch {
	case len(o.failed) > 0:
		return failed, someOf(o.failed)
	case len(o.flaky) > 0:
		return flaky, someOf(o.flaky)
	case len(o.missing) > 0:
		return incomplete, someOf(o.missing)
	}
	return passed, ""
}

func someOf(names []string) string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > maxNamed {
		return fmt.Sprintf("%s; and %d more", strings.Join(names[:maxNamed], "; "), len(names)-maxNamed)
	}
	return strings.Join(names, "; ")
}

// partRunner runs the steps of parts in a work tree.
type partRunner struct {
	root string
	out  io.Writer
}

// run runs all steps of a part, also after a failure. If ctx ends, it returns the outcome of the finished steps.
func (r partRunner) run(ctx context.Context, p part, size sizes) outcome {
	env, err := r.environment(ctx, p.programs)
	if err != nil {
		return outcome{missing: []string{err.Error()}}
	}
	transcript, err := r.createTranscript(p.name)
	if err != nil {
		return outcome{missing: []string{err.Error()}}
	}
	defer transcript.Close()
	fmt.Fprintf(r.out, "== the output of all tests goes to %s\n", transcript.Name())
	execute := func(s step) stage.Result {
		command := slices.Concat([]string{"env"}, env, s.env, s.words())
		fmt.Fprintln(r.out, strings.Join(slices.Concat(s.env, s.words()), " "))
		return stage.Stage{Name: p.name, Command: command, Transcript: transcript}.Run(ctx, r.out)
	}
	var o outcome
	for _, s := range p.steps(size) {
		next := o
		next.runStep(s, execute)
		if ctx.Err() != nil {
			break // The tests of an interrupted step have not failed by themselves.
		}
		o = next
	}
	return o
}

// environment installs programs, and returns the variables with which the tests find them and klamm.
func (r partRunner) environment(ctx context.Context, programs []string) ([]string, error) {
	root, err := filepath.Abs(r.root)
	if err != nil {
		return nil, err
	}
	install := exec.CommandContext(ctx, filepath.Join(root, "scripts", "programs"), programs...)
	install.Stderr = r.out
	dir, err := install.Output()
	if err != nil {
		return nil, fmt.Errorf("scripts/programs cannot install %s: %w", strings.Join(programs, " "), err)
	}
	return []string{
		"PATH=" + os.Getenv("PATH") + string(os.PathListSeparator) + strings.TrimSpace(string(dir)),
		"KLAMM=" + filepath.Join(root, "bin", "klamm"),
		check.CountsUnavailableVariable + "=1",
	}, nil
}

func (r partRunner) createTranscript(name string) (*os.File, error) {
	dir := filepath.Join(r.root, "bin", "soak")
	mkdirErr := os.MkdirAll(dir, 0o755)
	file, err := os.Create(filepath.Join(dir, name+".log"))
	return file, errors.Join(mkdirErr, err)
}

// runStep runs a step, and then once more the tests that have failed.
func (o *outcome) runStep(s step, execute func(step) stage.Result) {
	first := execute(s)
	explained := false // whether a package accounts for a failure of the command
	for _, p := range first.Packages {
		o.run += p.Passed + len(p.Failed)
		o.skipped += p.Skipped + len(p.Unavailable)
		o.missing = append(o.missing, p.Unavailable...)
		explained = explained || p.Aborted || len(p.Failed) > 0 || len(p.Unavailable) > 0
		switch {
		case p.Aborted && len(p.Failed) == 0:
			o.failed = append(o.failed, p.Dir+" ended before its tests did")
		case len(p.Failed) == 0:
			if p.Passed == 0 && len(p.Unavailable) == 0 {
				o.missing = append(o.missing, "no test of "+p.Dir+" has run")
			}
		case p.Aborted || len(p.Failed) > maxRetried || s.command != nil:
			o.failed = append(o.failed, p.Failed...)
		default:
			o.retry(s, p, execute)
		}
	}
	switch {
	case !first.Passed && !explained:
		o.failed = append(o.failed, "the command has failed outside its tests")
	case len(first.Packages) == 0:
		o.missing = append(o.missing, "no test has run")
	}
}

// retry runs each failed test of a package again, alone.
func (o *outcome) retry(s step, p stage.Package, execute func(step) stage.Result) {
	for _, test := range p.Failed {
		s.packages, s.run = []string{"./" + p.Dir}, exactPattern(test)
		again := execute(s)
		if again.Passed && len(again.Packages) == 1 && again.Packages[0].Passed > 0 {
			o.flaky = append(o.flaky, test)
		} else {
			o.failed = append(o.failed, test)
		}
	}
}

// exactPattern returns the value of go test -run that selects only one test or subtest.
func exactPattern(test string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
}

// step is a command of a part. It is a run of go test, unless command is set.
type step struct {
	env       []string
	packages  []string
	run, skip string   // patterns of tests
	flags     []string // of go test
	args      []string // of the test binary
	timeout   time.Duration
	// isSeeded runs go test on the runtime of scripts/sim.
	isSeeded bool

	// command must print the events of go test -json. It retries its tests itself, if at all.
	command []string
}

func (s step) words() []string {
	if s.command != nil {
		return s.command
	}
	// make lint vets the packages.
	words := []string{goCommand(), "test", "-json", "-vet=off", "-count=1", "-timeout=" + cmp.Or(s.timeout, stepTimeout).String()}
	if s.isSeeded {
		words[0] = "scripts/sim"
	}
	words = append(words, s.flags...)
	if s.run != "" {
		words = append(words, "-run="+s.run)
	}
	if s.skip != "" {
		words = append(words, "-skip="+s.skip)
	}
	words = append(words, s.packages...)
	if len(s.args) > 0 {
		words = slices.Concat(words, []string{"-args"}, s.args)
	}
	return words
}

// goCommand is the Makefile's variable GO.
func goCommand() string { return cmp.Or(os.Getenv("GO"), "go") }
