package metadatacmd

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata/inspect"
)

// dumpFlags are the flags of metadata dump.
type dumpFlags struct {
	metadataFlags
	compact, summary, secrets bool
	filter                    inspect.Filter
}

func newDumpCommand() *cobra.Command {
	var flags dumpFlags
	cmd := &cobra.Command{
		Use:   "dump [DIR|FILE...] [NAME]",
		Short: "Print or summarize the records of a metadata log or a snapshot",
		Long: `Print every record of metadata segments (.log) and snapshots (.checkpoint), or of all
of them in a directory or on a node. The file - is standard input. The default format is
that of kafka-dump-log. A record must pass all given filters. --from and --to leave out
snapshots.

A damaged or incomplete file makes the command exit with 1, after it has printed what
it can read.` + namesHelp + sourceHelp,
		Example: `  klamm metadata dump -b localhost:9092 --compact --skip-no-ops --from 15m
  klamm metadata dump --summary /var/lib/klamm/data
  klamm metadata dump --type partition-change --from 1200 /var/lib/klamm/data orders
  klamm metadata dump --files 00000000000000000000.log,00000000000000001200.log
  klamm metadata dump --json 00000000000000000000.log | jq .`,
		RunE: flags.run,
	}
	flags.register(cmd, "print one JSON object per record, or one for the summary")
	cmd.Flags().BoolVar(&flags.compact, "compact", false, "print one line per record, with topic names, times and causes")
	cmd.Flags().BoolVar(&flags.summary, "summary", false, "print the number and size of the records by type")
	cmd.Flags().StringSliceVar(&flags.filter.Types, "type", nil, "print only records of these types, such as TOPIC_RECORD or partition-change")
	cmd.Flags().BoolVar(&flags.filter.SkipNoOps, "skip-no-ops", false, "leave out the records of type NO_OP_RECORD")
	cmd.Flags().StringVar(&flags.filter.Topic, "topic", "", "print only the records of this topic, its partitions and its configs")
	cmd.Flags().Bool("cluster-metadata-decoder", false, "has no effect; accepted as in kafka-dump-log")
	flags.registerRange(cmd)
	cli.AddSecretsFlag(cmd, &flags.secrets)
	return cmd
}

func (f *dumpFlags) run(cmd *cobra.Command, args []string) error {
	files, name, err := f.cutObject(cmd, args)
	if err != nil {
		return err
	}
	options := inspect.Options{JSON: f.JSON, Secrets: f.secrets}
	switch {
	case f.compact && (f.summary || f.JSON):
		return cli.Usagef("--compact cannot be combined with --summary or --json")
	case f.secrets && f.readsBroker(cmd, files):
		return errSecretsOfBroker
	case f.compact:
		options.Format = inspect.CompactFormat
	case f.summary:
		options.Format = inspect.SummaryFormat
	}
	if err := f.completeFilter(cmd, name); err != nil {
		return err
	}
	if files != nil {
		return inspect.DumpFiles(cmd.OutOrStdout(), files, cmd.InOrStdin(), options, f.filter)
	}
	var log *inspect.Copy
	err = f.withLog(cmd, nil, func(read logReader) (err error) {
		log, err = readLog(read, inspect.Download)
		return err
	})
	if err != nil {
		return err
	}
	return log.Dump(cmd.OutOrStdout(), options, f.filter)
}

// completeFilter adds the name, --topic, --from and --to.
func (f *dumpFlags) completeFilter(cmd *cobra.Command, name objectName) error {
	filter := &f.filter
	if name.given() && filter.Topic != "" {
		return cli.Usagef("%s takes either --topic or a name, not both", cmd.CommandPath())
	}
	filter.Topic = grammar.Name(filter.Topic, "topic")
	for _, o := range name.meanings {
		filter.Topic += o.String() + "\n"
	}
	span, err := f.parseRange(cmd)
	if cmd.Flags().Changed("to") && span.To == (inspect.At{}) {
		span.To.Time = time.Now() // a bound leaves out the snapshots
	}
	filter.From, filter.Since, filter.To, filter.Until = span.From.Offset, span.From.Time, span.To.Offset, span.To.Time
	return err
}
