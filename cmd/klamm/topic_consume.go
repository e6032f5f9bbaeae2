package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/termsafe"
)

func newConsumeCommand() *cobra.Command {
	var flags clusterFlags
	var selection admin.Selection
	var from, group, separator string
	var exitAtEnd bool
	cmd := &cobra.Command{
		Use:   "consume TOPIC",
		Short: "Print a topic's records",
		Long: `Print the value of each record on a line, and wait for more. With --json, each line is an
object that also has the partition, offset, timestamp, key and headers; bytes that are not
UTF-8 appear as {"base64": "..."}. Control characters are escaped only on a terminal.

--from takes start, end, an offset, -N for the last N offsets of each partition, a time such
as 2026-01-31T12:00:00Z, or a duration such as 15m. A group continues at its committed
offsets, uses --from only where it has none, and commits what has been printed.`,
		Example: `  klamm topic consume orders --exit-at-end
  klamm topic consume orders --from 15m --partitions 0,3 --json
  klamm topic consume orders --group billing -n 100`,
		Args: oneArg("topic"), ValidArgsFunction: first(flags.completeTopics),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			selection.Topic = args[0]
			switch selection.From, err = admin.ParsePosition(from, time.Now()); {
			case err != nil:
				return usagef("--from: %w", err)
			case cmd.Flags().Changed("num") && selection.Limit < 1:
				return usagef("--num must be at least 1, got %d", selection.Limit)
			case group != "" && (exitAtEnd || len(selection.Partitions) > 0):
				return usagef("--group assigns the partitions and their offsets, so it excludes --partitions and --exit-at-end; --num ends it")
			}
			print := recordPrinter(cmd.OutOrStdout(), flags.asJSON, separator)
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				if exitAtEnd {
					return c.Read(ctx, selection, print)
				}
				return c.Consume(ctx, selection, group, print)
			})
		},
	}
	flags.register(cmd)
	cmd.Flags().StringVarP(&from, "from", "f", "start", "position of the first record")
	cmd.Flags().Int32SliceVarP(&selection.Partitions, "partitions", "p", nil, "partitions to read, separated by commas (default all)")
	cmd.Flags().IntVarP(&selection.Limit, "num", "n", 0, "exit after this many records")
	cmd.Flags().BoolVarP(&exitAtEnd, "exit-at-end", "e", false, "read the partitions in turn, up to their present ends, and exit")
	cmd.Flags().StringVarP(&group, "group", "g", "", "consume as a member of this group")
	cmd.Flags().BoolVar(&selection.ReadCommitted, "read-committed", false, "leave out aborted and open transactions")
	cmd.Flags().StringVarP(&separator, "key-separator", "K", "", "print the key and this text before the value")
	_ = cmd.RegisterFlagCompletionFunc("group", flags.completeGroups) // the flag exists
	return cmd
}

// recordPrinter returns a function that has written its records when it returns. A pipe or
// file gets keys and values unchanged.
func recordPrinter(out io.Writer, asJSON bool, separator string) func([]admin.Record) error {
	text := func(b []byte) []byte { return []byte(termsafe.Line(string(b))) }
	if raw := termsafe.Unwrap(out); !isTerminal(raw) && !asJSON {
		out, text = raw, func(b []byte) []byte { return b }
	}
	w := bufio.NewWriterSize(out, 64<<10)
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	return func(records []admin.Record) error {
		for _, r := range records {
			switch {
			case asJSON:
				if err := encoder.Encode(r); err != nil {
					return err
				}
			case separator != "":
				fmt.Fprintf(w, "%s%s%s\n", text(r.Key), separator, text(r.Value))
			default:
				fmt.Fprintf(w, "%s\n", text(r.Value))
			}
		}
		return w.Flush()
	}
}
