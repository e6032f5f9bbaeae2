package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/manual"
)

// Show prints a result as JSON if --json was given, and otherwise with print.
func Show[T any](cmd *cobra.Command, flags *ClusterFlags, result T, print func(io.Writer, T) error) error {
	if flags.JSON {
		return WriteJSON(cmd.OutOrStdout(), result)
	}
	return print(cmd.OutOrStdout(), result)
}

// ShowSeveral is like Show, for a command that takes several names. The JSON is an object for one name, and an
// array for more.
func ShowSeveral[T any](cmd *cobra.Command, flags *ClusterFlags, results []T, names int, print func(io.Writer, []T) error) error {
	if flags.JSON && names == 1 && len(results) == 1 {
		return WriteJSON(cmd.OutOrStdout(), results[0])
	}
	return Show(cmd, flags, results, print)
}

// Warnf prints a warning of one line on standard error.
func Warnf(cmd *cobra.Command, format string, args ...any) {
	fmt.Fprintln(cmd.ErrOrStderr(), "klamm: warning:", termsafe.Line(manual.WithCommand(fmt.Sprintf(format, args...))))
}

// Report prints that a change was made, such as: deleted topic orders. The JSON has the
// name under the verb.
func (f *ClusterFlags) Report(cmd *cobra.Command, verb, kind, name string) error {
	if f.JSON {
		return WriteJSON(cmd.OutOrStdout(), map[string]string{verb: name})
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), verb, kind, termsafe.Line(name))
	return err
}

// Incomplete returns an error that lists the problems of a result, or nil if it has none.
func Incomplete(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	text := "the result is incomplete:"
	for _, problem := range problems {
		text += "\n  " + termsafe.Line(problem)
	}
	return errors.New(text)
}

// WriteJSON prints a value as indented JSON.
func WriteJSON(w io.Writer, value any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(value)
}

// Table aligns rows in columns. Its cells may hold text that clients chose.
type Table struct{ *tabwriter.Writer }

// NewTable starts a table with an optional header. The caller must flush it.
func NewTable(w io.Writer, header ...any) Table {
	t := Table{tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)}
	if len(header) > 0 {
		t.Row(header...)
	}
	return t
}

// Row adds a row. It escapes control characters, and prints a dash for an empty cell.
func (t Table) Row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = cmp.Or(termsafe.Line(fmt.Sprint(cell)), "-")
	}
	fmt.Fprintln(t, strings.Join(texts, "\t"))
}

// Section starts another table below this one.
func (t Table) Section(header ...any) {
	fmt.Fprintln(t)
	t.Row(header...)
}

// Notes adds labelled lines below the table.
func (t Table) Notes(label string, texts []string) {
	for i, text := range texts {
		if i == 0 {
			fmt.Fprintln(t)
		}
		fmt.Fprintf(t, "%s: %s\n", label, termsafe.Line(text))
	}
}

// FormatIDs formats IDs as Kafka's tools do.
func FormatIDs[ID ~int32](ids []ID) string {
	if len(ids) == 0 {
		return "-"
	}
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ",")
}

// OrUnknown formats a number that is negative if it is unknown.
func OrUnknown(n int64) string {
	if n < 0 {
		return "?"
	}
	return strconv.FormatInt(n, 10)
}

// OrDash formats a number that is negative if there is none.
func OrDash(n int64) string {
	if n < 0 {
		return "-"
	}
	return strconv.FormatInt(n, 10)
}

// FormatMillis formats a duration that is negative if it is not known.
func FormatMillis(ms int64) string {
	d := saturate.Millis(ms)
	switch {
	case ms < 0:
		return "-"
	case d >= 10*time.Second:
		return d.Round(time.Second).String()
	}
	return d.String()
}

// StaleWarning qualifies the metadata of a broker that has lost contact with the quorum.
const StaleWarning = "this may be out of date, because the broker cannot reach an active controller; see klamm cluster health"

// WarnIfStale qualifies what a command is about to show of brokers, leaders or ISRs.
func WarnIfStale(ctx context.Context, cmd *cobra.Command, c *admin.Client) {
	if stale, err := c.MetadataIsStale(ctx); err == nil && stale {
		Warnf(cmd, StaleWarning)
	}
}

// BrokerState returns the word for a broker's state in a table.
func BrokerState(b admin.Broker, cordoned bool) string {
	switch {
	case b.Fenced:
		return "down"
	case cordoned:
		return "cordoned"
	}
	return "running"
}

// AddSecretsFlag adds --show-secrets to a command that prints metadata records.
func AddSecretsFlag(cmd *cobra.Command, value *bool) {
	cmd.Flags().BoolVar(value, "show-secrets", false, "also print the passwords and SCRAM keys in metadata records")
}

// FormatRemoteSize formats a size that is nil without tiering.
func FormatRemoteSize(bytes *int64) string {
	if bytes == nil {
		return "-"
	}
	return grammar.FormatSize(*bytes)
}

// WithColumns appends optional cells to a row of a table.
func WithColumns(cells []any, wanted bool, optional ...any) []any {
	if wanted {
		return append(cells, optional...)
	}
	return cells
}
