package groupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func newSaveOffsetsCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var output string
	var asCSV bool
	cmd := &cobra.Command{
		Use:   "save-offsets {GROUP | PATTERN}...",
		Short: "Save the offsets of groups to a file",
		Long: `Print the offsets of groups, or write them to a new file. The groups may have members. klamm
group reset-offsets --from-file restores the offsets, also into another group.

The file is JSON, which also has the topics' IDs, the type of each group and the metadata of its
commits. With --csv, or if the file's name ends in .csv, it is the CSV of kafka-consumer-groups
--export, which has only the offsets. For a pattern or several groups, each row begins with its group.

In a pattern, * stands for any text and ? for one character. If a group has exactly that ID,
the argument means only that group.`,
		Example: `  klamm group save-offsets billing -o billing.json
  klamm group save-offsets '*' --csv >offsets.csv`,
		Args: cli.AtLeastOne("group ID"), ValidArgsFunction: flags.CompleteGroups,
		RunE: func(cmd *cobra.Command, args []string) error {
			if asCSV && flags.JSON && output == "" {
				return cli.Usagef("%s prints either --csv or --json", cmd.CommandPath())
			}
			if err := cli.CheckNewFiles(cmd, "output"); err != nil {
				return err
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				matches, err := c.MatchGroups(ctx, args, false)
				if err != nil {
					return err
				}
				if len(matches.Unmatched) > 0 {
					return errors.Join(matches.Unmatched...)
				}
				if i := slices.Index(matches.IDs, ""); i >= 0 {
					cli.Warnf(cmd, "the group with the empty ID is left out, because a file cannot name it")
					matches.IDs = slices.Delete(matches.IDs, i, i+1)
				}
				saved, err := c.SaveOffsets(ctx, matches.IDs...)
				if err != nil {
					return err
				}
				result := savedFile{File: output, Groups: len(saved.Groups)}
				for _, g := range saved.Groups {
					if result.Offsets += len(g.Partitions); len(g.Partitions) == 0 {
						cli.Warnf(cmd, "group %q has no offsets", g.ID)
					}
				}
				write := offsetsWriter(saved, output, asCSV, len(args) == 1 && len(matches.Patterns) == 0)
				if output == "" {
					return write(cmd.OutOrStdout())
				}
				if err := cli.WriteNewFile(output, write); err != nil {
					return err
				}
				return cli.Show(cmd, &flags, result, func(w io.Writer, r savedFile) error {
					_, err := fmt.Fprintf(w, "saved %d offset(s) of %d group(s) to %s\n", r.Offsets, r.Groups, r.File)
					return err
				})
			})
		},
	}
	flags.Register(cmd)
	cmd.Flags().StringVarP(&output, "output", "o", "", "file to create (default: standard output)")
	cmd.Flags().BoolVar(&asCSV, "csv", false, "write Kafka's CSV instead of JSON")
	return cmd
}

// savedFile is the result of group save-offsets with a file.
type savedFile struct {
	File    string `json:"file"`
	Groups  int    `json:"groups"`
	Offsets int    `json:"offsets"`
}

// offsetsWriter chooses the form of the CSV by the command line, so that it does not depend on how many groups match.
func offsetsWriter(saved *admin.SavedOffsets, path string, asCSV, oneName bool) func(io.Writer) error {
	switch {
	case !asCSV && !strings.EqualFold(filepath.Ext(path), ".csv"):
		return saved.WriteJSON
	case oneName:
		return saved.WriteCSV
	}
	return saved.WriteCSVWithGroups
}
