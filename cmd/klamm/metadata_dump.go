package main

import (
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata/inspect"
)

// dumpFlags are the flags of metadata dump.
type dumpFlags struct {
	metadataFlags
	compact, summary, secrets bool
	from, to                  string
	filter                    inspect.Filter
}

func newDumpCommand() *cobra.Command {
	var flags dumpFlags
	cmd := &cobra.Command{
		Use:   "dump [DIR|FILE]",
		Short: "Print or summarize the records of a metadata log or a snapshot",
		Long: `Print every record of a metadata segment (.log), a snapshot (.checkpoint), or all
of them in a directory or on a node. The default format is that of kafka-dump-log. A
record must pass all given filters. --from and --to leave out snapshots.

A damaged or incomplete file makes the command exit with 1, after it has printed what
it can read.` + sourceHelp,
		Example: `  klamm metadata dump -b localhost:9092 --compact --skip-no-ops --from 15m
  klamm metadata dump --summary /var/lib/klamm
  klamm metadata dump --topic orders --type partition-change --from 1200 /var/lib/klamm
  klamm metadata dump --json 00000000000000000000.log | jq .`,
		RunE: flags.run,
	}
	flags.register(cmd, "print one JSON object per record, or one for the summary")
	cmd.Flags().BoolVar(&flags.compact, "compact", false, "print one line per record, with topic names, times and causes")
	cmd.Flags().BoolVar(&flags.summary, "summary", false, "print the number and size of the records by type")
	cmd.Flags().StringSliceVar(&flags.filter.Types, "type", nil, "print only records of these types, such as TOPIC_RECORD or partition-change")
	cmd.Flags().BoolVar(&flags.filter.SkipNoOps, "skip-no-ops", false, "leave out the records of type NO_OP_RECORD")
	cmd.Flags().StringVar(&flags.filter.Topic, "topic", "", "print only the records of this topic, its partitions and its configs")
	cmd.Flags().StringVar(&flags.from, "from", "", "the first OFFSET, TIME (2006-01-02T15:04:05Z) or DURATION ago (5m, 7d) to print")
	cmd.Flags().StringVar(&flags.to, "to", "", "the last OFFSET, TIME or DURATION ago to print")
	addSecretsFlag(cmd, &flags.secrets)
	return cmd
}

func (f *dumpFlags) run(cmd *cobra.Command, args []string) error {
	files, err := onlySource(cmd, args)
	if err != nil {
		return err
	}
	options := inspect.Options{JSON: f.asJSON, Secrets: f.secrets}
	switch {
	case f.compact && (f.summary || f.asJSON):
		return usagef("--compact cannot be combined with --summary or --json")
	case f.secrets && f.readsBroker(cmd, files):
		return errSecretsOfBroker
	case f.compact:
		options.Format = inspect.CompactFormat
	case f.summary:
		options.Format = inspect.SummaryFormat
	}
	if err := f.completeFilter(cmd); err != nil {
		return err
	}
	if files != nil {
		return inspect.DumpMatching(cmd.OutOrStdout(), args[0], options, f.filter)
	}
	log, err := readMetadata(cmd, &f.metadataFlags, nil, func(src inspect.Source, _ inspect.At) (*inspect.Copy, error) {
		return inspect.Download(src)
	})
	if err != nil {
		return err
	}
	return log.Dump(cmd.OutOrStdout(), options, f.filter)
}

// completeFilter parses --topic, --from and --to.
func (f *dumpFlags) completeFilter(cmd *cobra.Command) (err error) {
	filter := &f.filter
	filter.Topic = grammar.Name(filter.Topic, "topic")
	if filter.From, filter.Since, err = parseBound(cmd, "from", f.from); err != nil {
		return err
	}
	if filter.To, filter.Until, err = parseBound(cmd, "to", f.to); err != nil {
		return err
	}
	if filter.From != nil && filter.To != nil && *filter.To < *filter.From || !filter.Until.IsZero() && filter.Until.Before(filter.Since) {
		return usagef("--from and --to must satisfy from <= to, got %s and %s", f.from, f.to)
	}
	return nil
}

// parseBound returns an offset or a time, or neither if the flag is absent.
func parseBound(cmd *cobra.Command, flag, text string) (offset *int64, _ time.Time, _ error) {
	if !cmd.Flags().Changed(flag) {
		return nil, time.Time{}, nil
	}
	at, err := inspect.ParseAt(text)
	if err != nil {
		// Like all integer flags, these take 0x10 and 1_000.
		if n, notInteger := strconv.ParseInt(text, 0, 64); notInteger == nil && n >= 0 {
			return &n, time.Time{}, nil
		}
		return nil, time.Time{}, usagef("--%s: %w", flag, err)
	}
	if at == (inspect.At{}) {
		return nil, time.Now(), nil
	}
	return at.Offset, at.Time, nil
}
