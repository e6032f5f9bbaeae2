package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/protocol"
)

// change is the old and the new value of one setting, as a person reads them.
type change struct{ name, old, new string }

// Words for a value that is missing.
const (
	notSet       = "(not set)"
	unknownValue = "(unknown)"
)

// reportChanges is report with the old and the new values. Its JSON is that of report, which
// scripts read as an object of strings.
func (f *clusterFlags) reportChanges(cmd *cobra.Command, verb, kind, name string, changes []change) error {
	if f.asJSON {
		return f.report(cmd, verb, kind, name)
	}
	fmt.Fprintln(cmd.OutOrStdout(), verb, kind, termsafe.Line(name))
	return printChanges(cmd.OutOrStdout(), changes)
}

func printChanges(w io.Writer, changes []change) error {
	table := newTable(w)
	for _, c := range changes {
		if c.old == c.new {
			table.row("  "+c.name, c.old+", as before")
		} else {
			table.row("  "+c.name, c.old+" -> "+c.new)
		}
	}
	return table.Flush()
}

// isRefusal reports whether the cluster has responded with an error code. An old value that it
// refuses to show does not stop a change, but a cluster that does not respond is not awaited twice.
func isRefusal(err error) bool {
	_, refused := errors.AsType[protocol.Error](err)
	return refused
}

func warnOfAll(cmd *cobra.Command, warnings []string) {
	for _, warning := range warnings {
		warnf(cmd, "%s", warning)
	}
}
