package main

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
)

// This file has what the commands share that take several names and patterns.

// showChosen is show for the results of names and patterns. The JSON is an object if the command
// line has one name, and otherwise an array, even if a pattern has one match.
func showChosen[T any](cmd *cobra.Command, flags *clusterFlags, results []T, oneName bool, print func(io.Writer, []T) error) error {
	switch {
	case len(results) == 0 && (oneName || !flags.asJSON):
		return nil
	case oneName:
		return showSeveral(cmd, flags, results, 1, print)
	}
	return show(cmd, flags, append([]T{}, results...), print)
}

// isOneName reports whether the arguments are one name without wildcards.
func isOneName(args []string) bool { return len(args) == 1 && !grammar.IsGlob(args[0]) }

// printEach prints results with an empty line between them.
func printEach[T any](print func(io.Writer, T) error) func(io.Writer, []T) error {
	return func(w io.Writer, results []T) (err error) {
		for i, result := range results {
			if i > 0 {
				fmt.Fprintln(w)
			}
			err = errors.Join(err, print(w, result))
		}
		return err
	}
}

// warnOfUnmatched names the patterns of a list that match none of its entries.
func warnOfUnmatched[T any](cmd *cobra.Command, kind string, patterns []string, entries []T, name func(T) string) {
	for _, pattern := range patterns {
		matches := grammar.Glob(kind, pattern)
		if !slices.ContainsFunc(entries, func(entry T) bool { return matches(name(entry)) }) {
			warnf(cmd, "no %s matches %q; a pattern must match the whole name, with * for any text and ? for one character", kind, pattern)
		}
	}
}

// deletion is the deletion of several topics or groups, with one question.
type deletion[T any] struct {
	kind    string
	oneName bool
	targets []T
	// skipped are the errors of the names and patterns that have given no target.
	skipped  []error
	print    func(io.Writer, []T) error
	question string
	// run returns the names of the deleted targets.
	run func() ([]string, error)
}

// deleteFlags are the flags of a deletion.
type deleteFlags struct {
	clusterFlags
	ifExists bool
}

func (f *deleteFlags) registerDelete(cmd *cobra.Command, kind string) {
	f.register(cmd)
	f.registerDryRun(cmd)
	cmd.Flags().BoolVar(&f.ifExists, "if-exists", false, "succeed if a name or a pattern has no "+kind)
}

// excuse turns the errors that match notFound into warnings if --if-exists is given, and returns the others.
func (f *deleteFlags) excuse(cmd *cobra.Command, notFound error, errs ...error) (others []error) {
	for _, err := range errs {
		if f.ifExists && errors.Is(err, notFound) {
			warnf(cmd, "%v", err)
		} else if err != nil {
			others = append(others, err)
		}
	}
	return others
}

// carryOut shows the targets, asks, and deletes them. A skipped name fails the command at the end.
func (d deletion[T]) carryOut(cmd *cobra.Command, flags *clusterFlags) error {
	skipped := errors.Join(d.skipped...)
	if flags.dryRun || len(d.targets) == 0 {
		return errors.Join(showChosen(cmd, flags, d.targets, d.oneName, d.print), skipped)
	}
	if !flags.yes {
		if !d.oneName {
			if err := d.print(cmd.ErrOrStderr(), d.targets); err != nil {
				return err
			}
		}
		for _, err := range d.skipped {
			warnf(cmd, "%v", err)
		}
		if err := flags.approve(cmd, "%s", d.question); err != nil {
			return err
		}
	}
	deleted, err := d.run()
	return errors.Join(showDeleted(cmd, flags, d.kind, deleted, d.oneName), err, skipped)
}

// deletedName is the JSON that report prints for one deletion.
type deletedName struct {
	Name string `json:"deleted"`
}

func showDeleted(cmd *cobra.Command, flags *clusterFlags, kind string, names []string, oneName bool) error {
	var results []deletedName
	for _, name := range names {
		results = append(results, deletedName{name})
	}
	return showChosen(cmd, flags, results, oneName, func(w io.Writer, results []deletedName) error {
		for _, r := range results {
			if _, err := fmt.Fprintln(w, "deleted", kind, termsafe.Line(r.Name)); err != nil {
				return err
			}
		}
		return nil
	})
}
