package main

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin/offline"
)

func newLogStraysCommand() *cobra.Command {
	var flags configFlags
	var remove, asJSON bool
	cmd := &cobra.Command{
		Use:   "strays [DIR...]",
		Short: "List or remove stray logs",
		Long: `List the logs that a node renamed with the suffix -stray. At startup, a node marks
a log as stray if its topic was deleted or recreated, or the replica was reassigned,
while the node was down. Stray logs are not served, and stay until you remove them.

DIR is a log directory or one stray log. With --config, the command searches all of
the node's log directories. If the metadata log is among them, it also shows what
happened to each topic.

--remove deletes the listed logs permanently. A klamm node may be running. Stop a
Kafka node first, because Kafka keeps stray logs open.`,
		Example: `  klamm log strays /var/lib/klamm
  klamm log strays --config server.properties --json
  klamm log strays --remove /var/lib/klamm/orders-0.5f1c0a7e9b3d4c2f8a6e1d0b7c9f2e4a-stray`,
		RunE: func(cmd *cobra.Command, args []string) error {
			dirs, err := straysWhere(cmd, &flags, args)
			if err != nil {
				return err
			}
			strays, err := offline.FindStrays(dirs)
			if err != nil {
				return err
			}
			if remove {
				for i := range strays {
					if err := strays[i].Remove(); err != nil {
						return err
					}
				}
			}
			if asJSON {
				return writeJSON(cmd.OutOrStdout(), strays)
			}
			return printStrays(cmd.OutOrStdout(), strays, remove)
		},
	}
	flags.register(cmd)
	cmd.Flags().BoolVar(&remove, "remove", false, "permanently remove the listed logs")
	cmd.Flags().BoolVar(&asJSON, "json", false, "a JSON array")
	return cmd
}

// straysWhere returns the directories from the arguments or from the configuration.
func straysWhere(cmd *cobra.Command, flags *configFlags, args []string) ([]string, error) {
	if len(args) == 0 {
		if !flags.given() {
			return nil, usagef("%s takes --config or log directories; see %s --help", cmd.CommandPath(), cmd.CommandPath())
		}
		cfg, err := flags.loadOffline(cmd)
		if err != nil {
			return nil, err
		}
		return cfg.Dirs.All(), nil
	}
	if flags.file != "" || len(flags.overrides) > 0 {
		return nil, usagef("%s takes either --config or directories; --override requires --config", cmd.CommandPath())
	}
	return args, nil
}

func printStrays(w io.Writer, strays []offline.Stray, removed bool) error {
	if len(strays) == 0 {
		_, err := fmt.Fprintln(w, "no stray logs")
		return err
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "TOPIC\tPARTITION\tTOPIC ID\tBYTES\tLAST WRITTEN\tORIGIN\tPATH")
	var total int64
	for _, s := range strays {
		written := "-"
		if !s.Written.IsZero() {
			written = s.Written.Format(time.RFC3339)
		}
		fmt.Fprintf(table, "%s\t%d\t%s\t%d\t%s\t%s\t%s\n", s.Topic, s.Partition, s.TopicID, s.Bytes, written, s.Origin, s.Path)
		total += s.Bytes
	}
	if err := table.Flush(); err != nil {
		return err
	}
	verb := "in"
	if removed {
		verb = "removed with"
	}
	logs := "logs"
	if len(strays) == 1 {
		logs = "log"
	}
	_, err := fmt.Fprintf(w, "%d bytes %s %d %s\n", total, verb, len(strays), logs)
	return err
}
