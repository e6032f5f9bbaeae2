package nodecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/internal/fsck"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/storage"
)

// The exit codes of a check that was completed.
const (
	exitRepairable cli.ExitCode = 3
	exitDamaged    cli.ExitCode = 4
)

func newFsckCommand() *cobra.Command {
	var opts fsck.Options
	var node cli.NodeFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "fsck {DIR... | --config FILE}",
		Short: "Check the files of a stopped node",
		Long: `Read every batch in a log directory, or in one replica's directory, and compare the
indexes, snapshots and checkpoints with them. Report what is wrong, where, and what
klamm would do at its next start. The directory can be klamm's or Apache Kafka's,
and the node must be stopped. With --config, the command checks all of the node's
directories, and prints one report.

Nothing is changed without --repair, which rebuilds derived files and never changes
records.

Exit codes:
  0  nothing is wrong, or everything was repaired
  1  the check or the repair could not be completed
  2  the command line is wrong
  3  derived files are wrong, and --repair can rebuild them
  4  there is damage that --repair cannot correct`,
		Example: `  klamm storage fsck /var/lib/klamm/data
  klamm storage fsck --config server.properties
  klamm storage fsck --json /var/lib/klamm/data/orders-0
  klamm storage fsck --repair --metadata-dir /disk1/klamm /disk2/klamm`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && !node.Given() {
				return cli.Usagef("%s takes one directory or more, or --config; see %[1]s --help", cmd.CommandPath())
			}
			dirs, err := node.Directories(cmd, args)
			if err != nil {
				return err
			}
			all, checked := storage.CheckReport{CleanShutdown: true, Findings: []storage.Finding{}, Logs: []storage.CheckedLog{}}, 0
			var failed error
			for i, dir := range dirs {
				if len(args) == 0 && i > 0 {
					opts.MetadataDir = cmp.Or(opts.MetadataDir, dirs[0])
				}
				report, err := checkDirectory(cmd, dir, opts)
				if err != nil {
					failed = errors.Join(failed, err)
					continue
				}
				checked++
				all.CleanShutdown = all.CleanShutdown && report.CleanShutdown
				all.Findings, all.Logs = append(all.Findings, report.Findings...), append(all.Logs, report.Logs...)
			}
			if checked == 0 {
				return failed
			}
			err = printCheck(cmd.OutOrStdout(), all, asJSON)
			if failed != nil {
				return fmt.Errorf("only %d of %d directories were checked: %w", checked, len(dirs), failed)
			}
			return err
		},
	}
	node.Register(cmd)
	cmd.Flags().BoolVar(&opts.Repair, "repair", false, "rebuild the derived files that are wrong")
	cmd.Flags().StringVar(&opts.MetadataDir, "metadata-dir", "", "the log directory with the metadata log, if DIR does not have it")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as a JSON object")
	return cmd
}

// checkDirectory shows its progress on a terminal.
func checkDirectory(cmd *cobra.Command, dir string, opts fsck.Options) (storage.CheckReport, error) {
	bar := cli.ProgressBar{Out: termsafe.Unwrap(cmd.ErrOrStderr())}
	if cli.IsTerminal(bar.Out) {
		opts.Progress = bar.Update
	}
	report, err := fsck.Run(cmd.Context(), dir, opts)
	bar.Erase()
	if errors.Is(err, fsck.ErrNoLogs) {
		return report, cli.Usagef("%s", printable(err.Error()))
	} else if err != nil {
		return report, errors.New(printable(err.Error()))
	}
	return report, nil
}

// printCheck prints a report and returns its exit code.
func printCheck(out io.Writer, report storage.CheckReport, asJSON bool) error {
	count := map[storage.Severity]int{}
	for _, f := range report.Findings {
		count[f.Severity]++
	}
	var text strings.Builder
	if !asJSON {
		formatCheck(&text, report, count)
	} else if err := cli.WriteJSON(&text, report); err != nil {
		return err
	}
	for line := range strings.Lines(text.String()) {
		if _, err := fmt.Fprintln(out, printable(strings.TrimSuffix(line, "\n"))); err != nil {
			return err
		}
	}
	switch {
	case count[storage.SeverityDamaged] > 0:
		return exitDamaged
	case count[storage.SeverityRepairable] > 0:
		return exitRepairable
	}
	return nil
}

func formatCheck(w *strings.Builder, report storage.CheckReport, count map[storage.Severity]int) {
	for _, f := range report.Findings {
		fmt.Fprintf(w, "%s: %s", f.Severity, printable(f.Path))
		if f.Position != nil {
			fmt.Fprintf(w, ", byte %d, offset %d", *f.Position, *f.Offset)
		}
		fmt.Fprintf(w, "\n  %.500s\n", printable(f.Problem))
		if f.AtStart != "" {
			fmt.Fprintf(w, "  At its next start, the node %s.\n", f.AtStart)
		}
	}
	var bytes int64
	for _, log := range report.Logs {
		bytes += log.Bytes
	}
	shutdown := "clean"
	if !report.CleanShutdown {
		shutdown = "not marked clean, so a start recovers the unflushed segments"
	}
	fmt.Fprintf(w, "logs: %d, bytes: %d, shutdown: %s\n", len(report.Logs), bytes, shutdown)
	fmt.Fprintf(w, "damaged: %d, repairable: %d, repaired: %d, notes: %d\n",
		count[storage.SeverityDamaged], count[storage.SeverityRepairable], count[storage.SeverityRepaired], count[storage.SeverityNote])
}

// printable escapes what a terminal would not show as text, in JSON's notation.
func printable(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
