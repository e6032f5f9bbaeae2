package cli

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/protocol"
)

// Change is the old and the new value of one setting, as a person reads them.
type Change struct{ Name, Old, New string }

// Words for a value that is missing.
const (
	NotSet       = "(not set)"
	UnknownValue = "(unknown)"
)

// ReportChanges is like Report, and adds the old and the new values. Its JSON is that of Report, which scripts
// read as an object of strings.
func (f *ClusterFlags) ReportChanges(cmd *cobra.Command, verb, kind, name string, changes []Change) error {
	if f.JSON {
		return f.Report(cmd, verb, kind, name)
	}
	fmt.Fprintln(cmd.OutOrStdout(), verb, kind, termsafe.Line(name))
	return PrintChanges(cmd.OutOrStdout(), changes)
}

// PrintChanges prints an indented line for each change.
func PrintChanges(w io.Writer, changes []Change) error {
	table := NewTable(w)
	for _, c := range changes {
		if c.Old == c.New {
			table.Row("  "+c.Name, c.Old+", as before")
		} else {
			table.Row("  "+c.Name, c.Old+" -> "+c.New)
		}
	}
	return table.Flush()
}

// IsRefusal reports whether the cluster has responded with an error code. An old value that it
// refuses to show does not stop a change, but a cluster that does not respond is not awaited twice.
func IsRefusal(err error) bool {
	_, refused := errors.AsType[protocol.Error](err)
	return refused
}

// WarnOfAll prints each of the warnings with Warnf.
func WarnOfAll(cmd *cobra.Command, warnings []string) {
	for _, warning := range warnings {
		Warnf(cmd, "%s", warning)
	}
}
