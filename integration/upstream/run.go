package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// selectorsFile lists what a run was asked to test. It is in the run's directory.
const selectorsFile = "selected.txt"

// retryLanes limits the lanes of each retry. Many tests have short timeouts, and fail on a busy machine.
var retryLanes = []int{3, 1}

// A launcher runs the selected tests once, and writes their results.tsv into a directory.
type launcher func(ctx context.Context, dir string, selectors []string, lanes int) error

// A run is one attempt at all tests of a part, followed by retries of the unexplained failures.
type run struct {
	dir          string
	part         part
	explanations []explanation
	launch       launcher
}

// newRun creates a new directory for a run, so that it cannot see the results of another.
func newRun(parent string, p part, explanations []explanation, launch launcher) (*run, error) {
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, p.name+time.Now().Format("-20060102-1504-"))
	if err != nil {
		return nil, err
	}
	err = os.WriteFile(filepath.Join(dir, selectorsFile), []byte(strings.Join(p.selectors, "\n")+"\n"), 0o644)
	if err != nil {
		return nil, err
	}
	return &run{dir: dir, part: p, explanations: explanations, launch: launch}, nil
}

// attemptDir returns the directory of an attempt. The first has the number 1.
func attemptDir(runDir string, number int) string {
	return filepath.Join(runDir, strconv.Itoa(number))
}

// attemptAll runs the tests. A test that fails is no error; the report judges it.
func (r *run) attemptAll(ctx context.Context) error {
	if err := r.attempt(ctx, 1, r.part.selectors, r.part.lanes); err != nil {
		return err
	}
	for i, lanes := range retryLanes {
		failed, err := r.unexplainedMethods()
		if err != nil || len(failed) == 0 {
			return err
		}
		if err := r.attempt(ctx, i+2, failed, min(lanes, r.part.lanes)); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) attempt(ctx context.Context, number int, selectors []string, lanes int) error {
	dir := attemptDir(r.dir, number)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	if err := r.launch(ctx, dir, selectors, lanes); err != nil {
		return fmt.Errorf("attempt %d: %w", number, err)
	}
	return nil
}

func (r *run) unexplainedMethods() ([]string, error) {
	all, err := readResults(r.dir, r.explanations)
	if err != nil {
		return nil, err
	}
	var methods []string
	for _, res := range all.sorted() {
		if res.unexplained() {
			methods = append(methods, string(res.method))
		}
	}
	return slices.Compact(methods), nil
}
