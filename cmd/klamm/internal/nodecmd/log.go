package nodecmd

import (
	"github.com/spf13/cobra"

	groups "github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

func newLogCommand() *cobra.Command {
	return cli.Group("log", "Inspect partition logs", newLogDumpCommand(), newLogStraysCommand())
}

// recordTexts decode the records of internal topics.
var recordTexts = map[string]func(key, value []byte) (string, string, bool){protocol.OffsetsTopic: groups.RecordText}

func newLogDumpCommand() *cobra.Command {
	options := storage.DumpOptions{Texts: recordTexts}
	var secrets bool
	cmd := &cobra.Command{
		Use:   "dump FILE|DIR",
		Short: "Print the files of a partition's log",
		Long: `Print a segment (.log), an index (.index, .timeindex, .txnindex), a producer
snapshot (.snapshot), or all of them in a partition directory or log directory,
in the format of kafka-dump-log.

The command only reads, so the node may be running. It also reads Kafka's files.`,
		Example: `  klamm storage log dump /var/lib/klamm/data/orders-0
  klamm storage log dump --records /var/lib/klamm/data/orders-0/00000000000000000000.log
  klamm storage log dump --records --json /var/lib/klamm/data/orders-0 | jq 'select(.type == "record").value'`,
		Args: cli.OneArg("file or directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !secrets {
				options.Secret = holdsSecret
			}
			return storage.Dump(cmd.OutOrStdout(), args[0], options)
		},
	}
	cmd.Flags().BoolVar(&options.Records, "records", false, "print each record's key and value, decoded for __consumer_offsets")
	cmd.Flags().BoolVar(&options.JSON, "json", false, "print a JSON object for each line, whose \"type\" says what it describes")
	cli.AddSecretsFlag(cmd, &secrets)
	return cmd
}

// holdsSecret recognizes metadata records by content, because a segment may have been
// copied elsewhere. In the metadata log, a record that cannot be read counts as secret.
func holdsSecret(topic string, value []byte) bool {
	rec, err := record.ReadFrame(value)
	if err != nil {
		return topic == protocol.MetadataTopic
	}
	return metadata.Redacted(rec) != rec
}
