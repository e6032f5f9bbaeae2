package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/internal/base/termsafe"
)

// show prints a result as JSON if --json was given, and otherwise with print.
func show[T any](cmd *cobra.Command, flags *clusterFlags, result T, print func(io.Writer, T) error) error {
	if flags.asJSON {
		return writeJSON(cmd.OutOrStdout(), result)
	}
	return print(cmd.OutOrStdout(), result)
}

// showSeveral is show for a command that takes several names. The JSON is an object for one name,
// and an array for more.
func showSeveral[T any](cmd *cobra.Command, flags *clusterFlags, results []T, names int, print func(io.Writer, []T) error) error {
	if flags.asJSON && names == 1 && len(results) == 1 {
		return writeJSON(cmd.OutOrStdout(), results[0])
	}
	return show(cmd, flags, results, print)
}

// warnf prints a warning of one line on standard error.
func warnf(cmd *cobra.Command, format string, args ...any) {
	fmt.Fprintln(cmd.ErrOrStderr(), "klamm: warning:", termsafe.Line(fmt.Sprintf(format, args...)))
}

// report prints that a change was made, such as: deleted topic orders. The JSON has the
// name under the verb.
func (f *clusterFlags) report(cmd *cobra.Command, verb, kind, name string) error {
	if f.asJSON {
		return writeJSON(cmd.OutOrStdout(), map[string]string{verb: name})
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), verb, kind, termsafe.Line(name))
	return err
}

// incomplete returns an error that lists the problems of a result, or nil if it has none.
func incomplete(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	text := "the result is incomplete:"
	for _, problem := range problems {
		text += "\n  " + termsafe.Line(problem)
	}
	return errors.New(text)
}

func writeJSON(w io.Writer, value any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(value)
}

// table aligns rows in columns. Its cells may hold text that clients chose.
type table struct{ *tabwriter.Writer }

func newTable(w io.Writer, header ...any) table {
	t := table{tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)}
	if len(header) > 0 {
		t.row(header...)
	}
	return t
}

func (t table) row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = cmp.Or(termsafe.Line(fmt.Sprint(cell)), "-")
	}
	fmt.Fprintln(t, strings.Join(texts, "\t"))
}

// section starts another table below this one.
func (t table) section(header ...any) {
	fmt.Fprintln(t)
	t.row(header...)
}

// notes adds labelled lines below the table.
func (t table) notes(label string, texts []string) {
	for i, text := range texts {
		if i == 0 {
			fmt.Fprintln(t)
		}
		fmt.Fprintf(t, "%s: %s\n", label, termsafe.Line(text))
	}
}

// list formats IDs as Kafka's tools do.
func list[ID ~int32](ids []ID) string {
	if len(ids) == 0 {
		return "-"
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ",")
}

// known formats a number that is negative if it is unknown.
func known(n int64) string {
	if n < 0 {
		return "?"
	}
	return strconv.FormatInt(n, 10)
}

// orDash formats a number that is negative if there is none.
func orDash(n int64) string {
	if n < 0 {
		return "-"
	}
	return strconv.FormatInt(n, 10)
}

// milliseconds prints a duration that is negative if it is not known.
func milliseconds(ms int64) string {
	d := time.Duration(ms) * time.Millisecond
	switch {
	case ms < 0:
		return "-"
	case d >= 10*time.Second:
		return d.Round(time.Second).String()
	}
	return d.String()
}
