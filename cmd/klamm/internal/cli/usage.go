package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin/offline"
)

// ExitCode is the result of a command that has printed all there is to say.
type ExitCode int

func (c ExitCode) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

// usageError is a mistake of the caller: exit code 2.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// Usage marks an error as a mistake of the caller, for which klamm exits with 2.
func Usage(err error) error { return usageError{err} }

// IsUsage reports whether an error wraps one that Usage has marked.
func IsUsage(err error) bool {
	_, ok := errors.AsType[usageError](err)
	return ok
}

// Usagef formats an error, and marks it with Usage.
func Usagef(format string, args ...any) error { return Usage(fmt.Errorf(format, args...)) }

// AsUsage gives a mistake in the options its exit code.
func AsUsage(err error) error {
	if _, ok := errors.AsType[*offline.InvalidError](err); ok {
		return Usage(err)
	}
	return err
}

// NoArgs refuses any argument. Unlike cobra's, its error has exit code 2.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Usagef("%s: unexpected argument %q; see %s --help", cmd.CommandPath(), args[0], cmd.CommandPath())
	}
	return nil
}

// OneArg requires exactly one argument, which the error calls by the given noun.
func OneArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return Usagef("%s takes one %s, not %d; see %s --help", cmd.CommandPath(), what, len(args), cmd.CommandPath())
		}
		return nil
	}
}

// AtLeastOne is OneArg for a command that takes several.
func AtLeastOne(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return Usagef("%s takes one %s or more; see %[1]s --help", cmd.CommandPath(), what)
		}
		return nil
	}
}

// WrongArgs is the error for arguments that do not fit the command's usage line.
func WrongArgs(cmd *cobra.Command) error {
	return Usagef("%s takes %s; see %[1]s --help", cmd.CommandPath(), strings.TrimPrefix(cmd.Use, cmd.Name()+" "))
}

// Group returns a command that only holds others. Package main makes it refuse an unknown one.
func Group(use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(commands...)
	return cmd
}
