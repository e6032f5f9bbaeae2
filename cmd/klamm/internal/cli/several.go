package cli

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

// ShowChosen is like Show, for the results of names and patterns. The JSON is an object if the command line has
// one name, and otherwise an array, even if a pattern has one match.
func ShowChosen[T any](cmd *cobra.Command, flags *ClusterFlags, results []T, oneName bool, print func(io.Writer, []T) error) error {
	switch {
	case len(results) == 0 && (oneName || !flags.JSON):
		return nil
	case oneName:
		return ShowSeveral(cmd, flags, results, 1, print)
	}
	return Show(cmd, flags, append([]T{}, results...), print)
}

// IsOneName reports whether the arguments are one name without wildcards.
func IsOneName(args []string) bool { return len(args) == 1 && !grammar.IsGlob(args[0]) }

// PrintEach prints results with an empty line between them.
func PrintEach[T any](print func(io.Writer, T) error) func(io.Writer, []T) error {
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

// WarnOfUnmatched names the patterns of a list that match none of its entries.
func WarnOfUnmatched[T any](cmd *cobra.Command, kind string, patterns []string, entries []T, name func(T) string) {
	for _, pattern := range patterns {
		matches := grammar.Glob(kind, pattern)
		if !slices.ContainsFunc(entries, func(entry T) bool { return matches(name(entry)) }) {
			Warnf(cmd, "no %s matches %q; a pattern must match the whole name, with * for any text and ? for one character", kind, pattern)
		}
	}
}

// Deletion is the deletion of several topics or groups, with one question.
type Deletion[T any] struct {
	Kind    string
	OneName bool
	Targets []T
	// Skipped are the errors of the names and patterns that have given no target.
	Skipped  []error
	Print    func(io.Writer, []T) error
	Question string
	// Run returns the names of the deleted targets.
	Run func() ([]string, error)
}

// DeleteFlags are the flags of a deletion.
type DeleteFlags struct {
	ClusterFlags
	ifExists bool
}

// RegisterDelete adds the flags of the cluster and of the confirmation, and --if-exists.
func (f *DeleteFlags) RegisterDelete(cmd *cobra.Command, kind string) {
	f.Register(cmd)
	f.RegisterDryRun(cmd)
	cmd.Flags().BoolVar(&f.ifExists, "if-exists", false, "succeed if a name or a pattern has no "+kind)
}

// Excuse turns the errors that match notFound into warnings if --if-exists is given, and returns the others.
func (f *DeleteFlags) Excuse(cmd *cobra.Command, notFound error, errs ...error) (others []error) {
	for _, err := range errs {
		if f.ifExists && errors.Is(err, notFound) {
			Warnf(cmd, "%v", err)
		} else if err != nil {
			others = append(others, err)
		}
	}
	return others
}

// CarryOut shows the targets, asks, and deletes them. A skipped name fails the command at the end.
func (d Deletion[T]) CarryOut(cmd *cobra.Command, flags *ClusterFlags) error {
	skipped := errors.Join(d.Skipped...)
	if flags.DryRun || len(d.Targets) == 0 {
		return errors.Join(ShowChosen(cmd, flags, d.Targets, d.OneName, d.Print), skipped)
	}
	if !flags.Yes {
		if !d.OneName {
			if err := d.Print(cmd.ErrOrStderr(), d.Targets); err != nil {
				return err
			}
		}
		for _, err := range d.Skipped {
			Warnf(cmd, "%v", err)
		}
		if err := flags.Approve(cmd, "%s", d.Question); err != nil {
			return err
		}
	}
	deleted, err := d.Run()
	return errors.Join(ShowDeleted(cmd, flags, d.Kind, deleted, d.OneName), err, skipped)
}

// deletedName is the JSON that Report prints for one deletion.
type deletedName struct {
	Name string `json:"deleted"`
}

// ShowDeleted reports the deleted topics or groups, with the JSON of ShowChosen.
func ShowDeleted(cmd *cobra.Command, flags *ClusterFlags, kind string, names []string, oneName bool) error {
	var results []deletedName
	for _, name := range names {
		results = append(results, deletedName{name})
	}
	return ShowChosen(cmd, flags, results, oneName, func(w io.Writer, results []deletedName) error {
		for _, r := range results {
			if _, err := fmt.Fprintln(w, "deleted", kind, termsafe.Line(r.Name)); err != nil {
				return err
			}
		}
		return nil
	})
}
