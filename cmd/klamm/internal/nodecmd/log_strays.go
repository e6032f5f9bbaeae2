package nodecmd

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

func newLogStraysCommand() *cobra.Command {
	var flags cli.NodeFlags
	var remove, dryRun, records, asJSON bool
	cmd := &cobra.Command{
		Use:   "strays [DIR...]",
		Short: "List or remove stray logs and kept copies",
		Long: `List the logs that a node renamed with the suffix -stray, and the copies that it kept of
lost records and of its metadata log. A log becomes a stray if its topic was deleted or
its replica was reassigned while the node was down. It is not served, and stays until you
remove it or its partition is assigned to the node again.

The kept copies include .corrupt files, which hold what a node removed from a log at or
after damage, for example after a power loss.

DIR is a log directory, or one stray log or copy. With --config, the command searches all
of the node's log directories. If the metadata log is among them, it also shows what
happened to each topic.

--remove deletes the listed logs permanently, without asking. A kept copy may be the last
copy of its records, so it is removed only if you name its path. So is a stray log whose
partition has a loss on this node that you have not acknowledged.

The future replica of a cancelled move of a compacted topic is also a kept copy. The node
never restores it, because deleted keys could return. To use it after all replicas of its
partition are lost, stop the node, move the partition's empty directory out of its log
directory, and rename the copy to TOPIC-PARTITION.

A klamm node may be running. Stop a Kafka node first, because Kafka keeps stray logs open.`,
		Example: `  klamm storage log strays /var/lib/klamm/data
  klamm storage log strays --config server.properties --json
  klamm storage log strays --remove /var/lib/klamm/data/orders-0.5f1c0a7e9b3d4c2f8a6e1d0b7c9f2e4a-stray`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if records && (remove || asJSON) {
				return cli.Usagef("--records cannot be combined with --remove or --json; klamm storage log dump --records --json PATH prints JSON")
			}
			if dryRun && !remove {
				return cli.Usagef("--dry-run applies only to --remove")
			}
			dirs, err := flags.Directories(cmd, args)
			if err != nil {
				return err
			}
			strays, err := offline.FindStrays(dirs)
			if err != nil {
				return err
			}
			if remove {
				if strays, err = removeStrays(cmd, strays, args, dryRun); err != nil {
					return err
				}
			}
			if asJSON {
				return cli.WriteJSON(cmd.OutOrStdout(), strays)
			}
			if err := printStrays(cmd.OutOrStdout(), strays, remove && !dryRun); err != nil || !records {
				return err
			}
			return printStrayRecords(cmd.OutOrStdout(), strays)
		},
	}
	flags.Register(cmd)
	cmd.Flags().BoolVar(&remove, "remove", false, "permanently remove the listed logs")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "with --remove, list the logs that would be removed, and change nothing")
	cmd.Flags().BoolVar(&records, "records", false, "also print the records of the listed partition logs")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as a JSON array")
	return cmd
}

// removeStrays removes all strays, except the kept copies whose paths are not named. A dry run
// returns only those that it would remove.
func removeStrays(cmd *cobra.Command, strays []offline.Stray, named []string, dryRun bool) ([]offline.Stray, error) {
	planned := []offline.Stray{}
	for i, s := range strays {
		if s.Kept && !slices.ContainsFunc(named, func(path string) bool { return filepath.Clean(path) == s.Path }) {
			fmt.Fprintf(cmd.ErrOrStderr(), "klamm: not removing the kept copy %s; name its path to remove it\n", termsafe.Line(s.Path))
		} else if dryRun {
			planned = append(planned, s)
		} else if err := strays[i].Remove(); err != nil {
			return nil, err
		}
	}
	if dryRun {
		return planned, nil
	}
	return strays, nil
}

func printStrays(w io.Writer, strays []offline.Stray, removed bool) error {
	if len(strays) == 0 {
		_, err := fmt.Fprintln(w, "no stray logs")
		return err
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "TOPIC\tPARTITION\tTOPIC ID\tBYTES\tLAST WRITTEN\tORIGIN\tPATH")
	var total, count int64
	for _, s := range strays {
		written := "-"
		if !s.Written.IsZero() {
			written = s.Written.Format(time.RFC3339)
		}
		fmt.Fprintf(table, "%s\t%d\t%s\t%d\t%s\t%s\t%s\n", s.Topic, s.Partition, s.TopicID, s.Bytes, written, termsafe.Line(s.Origin), s.Path)
		if s.Removed == removed {
			total, count = total+s.Bytes, count+1
		}
	}
	if err := table.Flush(); err != nil {
		return err
	}
	verb := "in"
	if removed {
		verb = "removed with"
	}
	logs := "logs"
	if count == 1 {
		logs = "log"
	}
	_, err := fmt.Fprintf(w, "%d bytes %s %d %s\n", total, verb, count, logs)
	return err
}

func printStrayRecords(w io.Writer, strays []offline.Stray) error {
	options := storage.DumpOptions{Records: true, Secret: holdsSecret, Texts: recordTexts}
	for _, s := range strays {
		var err error
		switch segments, _ := filepath.Glob(filepath.Join(s.Path, "*.log")); {
		case filepath.Ext(s.Path) == segment.CorruptSuffix: // it need not begin with a batch
		case s.Topic == protocol.MetadataTopic:
			_, err = fmt.Fprintf(w, "\nklamm metadata dump %s prints the metadata\n", s.Path)
		case len(segments) > 0:
			fmt.Fprintln(w)
			err = storage.Dump(w, s.Path, options)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
