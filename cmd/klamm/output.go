package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/internal/termsafe"
)

// show prints a result as JSON if --json was given, and otherwise with print.
func show[T any](cmd *cobra.Command, flags *clusterFlags, result T, print func(io.Writer, T) error) error {
	if flags.asJSON {
		return writeJSON(cmd.OutOrStdout(), result)
	}
	return print(cmd.OutOrStdout(), result)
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
