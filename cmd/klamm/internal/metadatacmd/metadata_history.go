package metadatacmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/changes"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
)

const (
	// screenLines is the number of changes that fit into 20 lines, with the heading and the notes.
	screenLines = 17
	// stepsPerLine is more than one cause takes, so that the newest lines are complete.
	stepsPerLine = 200
	// followInterval is the time between two reads of history --follow.
	followInterval = time.Second
)

type historyFlags struct {
	metadataFlags
	fields, follow bool
	last           int
}

func newHistoryCommand() *cobra.Command {
	var flags historyFlags
	cmd := &cobra.Command{
		Use:   "history [DIR|FILE...] [NAME]",
		Short: "Print what has changed, and why",
		Long: `Print a line for each change of the cluster or of one object, with its time, offset and
cause. Changes with one cause share a line. A long history leaves out the lines in which
only ISRs changed. Without --from, it shows only the newest lines. --last 0 prints all.
--fields and --json print every record instead, with all that it has changed.

Only klamm's controllers record causes. For an administrative change, the cause names
the client's principal and address.` + namesHelp + sourceHelp,
		Example: `  klamm metadata history orders-3 --from yesterday
  klamm metadata history --follow
  klamm metadata history -b localhost:9092 brokers/3 --from 2h --to 1h
  klamm metadata history --json /var/lib/klamm/data topics/orders`,
		RunE: flags.run,
	}
	flags.register(cmd, "print one JSON object per record")
	flags.registerRange(cmd)
	cmd.Flags().BoolVar(&flags.fields, "fields", false, "print every record with all the fields that it has changed")
	cmd.Flags().BoolVarP(&flags.follow, "follow", "f", false, "go on printing new changes, until SIGTERM or SIGINT")
	cmd.Flags().IntVarP(&flags.last, "last", "n", screenLines, "print this many of the newest lines, or all for 0")
	return cmd
}

func (f *historyFlags) run(cmd *cobra.Command, args []string) error {
	files, name, err := f.cutObject(cmd, args)
	if err != nil {
		return err
	}
	span, err := f.parseRange(cmd)
	unfolded := f.fields || f.JSON
	switch {
	case err != nil:
		return err
	case f.follow && span.To != (inspect.At{}):
		return cli.Usagef("--follow has no end, so it cannot be combined with --to or --at")
	case f.last < 0:
		return cli.Usagef("--last must be 0 or more, got %d", f.last)
	case unfolded && cmd.Flags().Changed("last"):
		return cli.Usagef("--last counts the folded lines; limit --fields and --json with --from")
	case unfolded || (cmd.Flags().Changed("from") && !cmd.Flags().Changed("last")):
		f.last = 0
	}
	return f.withLog(cmd, files, func(read logReader) error {
		if unfolded && name.given() && !f.follow {
			return f.printRecords(cmd, read, name, span)
		}
		reader := &changes.Reader{Range: span, Meanings: name.meanings, ForLines: !unfolded, MaxSteps: f.last * stepsPerLine}
		if name.given() {
			reader.WantsPartitionsOf = name.mentions
		}
		page, err := readLog(read, reader.Read)
		if err == nil && page.Object == nil && !f.follow {
			err = name.unknown(page.Latest, page.Gap)
		}
		if err == nil {
			err = f.printFirst(cmd, name, page)
		}
		if err != nil || !f.follow {
			return err
		}
		return f.printNew(cmd, read, reader)
	})
}

// printRecords prints all records of an object, and its state in the snapshot that precedes them.
func (f *historyFlags) printRecords(cmd *cobra.Command, read logReader, name objectName, span changes.Range) error {
	history, err := readLog(read, func(src inspect.Source) (*inspect.History, error) {
		return inspect.ReadHistory(namedTopics{src, name}, span.To, name.meanings...)
	})
	if err != nil {
		return err
	}
	found := slices.IndexFunc(name.meanings, history.Has)
	if err := name.unknown(history.Image, ""); found < 0 && err != nil {
		return err
	}
	history.Events = slices.DeleteFunc(history.Events, func(e inspect.Event) bool { return !span.Contains(e.Offset, e.TimestampMs) })
	return inspect.ShowHistory(cmd.OutOrStdout(), history, name.meanings[max(found, 0)], inspect.Options{JSON: f.JSON})
}

// printFirst prints the changes of the first read, below a heading that says what they cover.
func (f *historyFlags) printFirst(cmd *cobra.Command, name objectName, page *changes.Page) error {
	out := cmd.OutOrStdout()
	if f.JSON {
		return f.print(cmd, page)
	}
	subject := "the cluster"
	if page.Object != nil {
		subject = page.Object.String()
	} else if name.given() {
		subject = name.meanings[0].String()
	}
	fmt.Fprintf(out, "%s, up to offset %d\n", subject, page.Latest.Offset())
	lines := changes.Fold(page.Changes)
	// Replicas leave and join far more often than anything else changes.
	others := slices.DeleteFunc(slices.Clone(lines), changes.Line.OnlyChangesISRs)
	mayShorten := len(lines) > screenLines && !f.fields && !cmd.Flags().Changed("last")
	if mayShorten && len(others) > 0 && len(others) < len(lines) {
		fmt.Fprintf(out, "(%d changes of only the ISRs are left out; --last 0 prints them)\n", len(lines)-len(others))
		lines = others
	}
	if f.last > 0 && (len(lines) > f.last || page.Cut) {
		lines = lines[max(0, len(lines)-f.last):]
		fmt.Fprintln(out, "(earlier changes are left out; use --from, or --last 0 for all)")
	} else if page.Gap != "" {
		fmt.Fprintf(out, "(%s)\n", page.Gap)
	}
	if len(lines) == 0 && !f.follow {
		fmt.Fprintln(out, "no changes found")
	}
	return f.write(out, page.Changes, lines)
}

// print prints the changes of a read without a heading.
func (f *historyFlags) print(cmd *cobra.Command, page *changes.Page) error {
	if page.Gap != "" {
		cli.Warnf(cmd, "%s", page.Gap)
	}
	return f.write(cmd.OutOrStdout(), page.Changes, changes.Fold(page.Changes))
}

func (f *historyFlags) write(w io.Writer, all []changes.Change, lines []changes.Line) error {
	switch {
	case f.JSON:
		return changes.WriteJSON(w, all)
	case f.fields:
		return changes.WriteFields(w, all)
	}
	return changes.WriteLines(w, lines)
}

// printNew follows the log until a signal. It outlasts an outage, which is when one wants to watch.
func (f *historyFlags) printNew(cmd *cobra.Command, read logReader, reader *changes.Reader) error {
	ctx, failing := cmd.Context(), false
	for wait.Sleep(ctx, followInterval) {
		page, err := readLog(read, reader.Read)
		if err != nil {
			if !failing && ctx.Err() == nil {
				cli.Warnf(cmd, "cannot read the metadata log, and will keep trying: %v", err)
			}
			failing = true
			continue
		}
		if failing {
			fmt.Fprintln(cmd.ErrOrStderr(), "klamm: reading the metadata log again")
		}
		failing = false
		if err := f.print(cmd, page); err != nil {
			return err
		}
	}
	return nil
}

// unknown returns the error for a name of which the log knows nothing. It is nil for a name whose
// history can be empty.
func (n objectName) unknown(end *metadata.Image, gap string) error {
	if !n.given() || n.meanings[0].MayBeEmpty(end) {
		return nil
	}
	if end.Offset() < 0 {
		return errors.New("the log has no record that early; choose a later moment")
	}
	var names []string
	for _, o := range n.meanings {
		names = append(names, o.String())
	}
	reason := cmp.Or(gap, "expected an object that existed by then, such as orders, orders-0, brokers/1 or users/alice, or a directory")
	return fmt.Errorf("no record concerns %s up to offset %d (%s); %s", termsafe.Line(strings.Join(names, " or ")), end.Offset(), changes.Time(end.TimestampMs()), reason)
}
