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
	var form offsetsForm
	cmd := &cobra.Command{
		Use:   "save-offsets {GROUP | PATTERN}...",
		Short: "Save the offsets of groups to a file",
		Long: `Print the offsets of groups, or write them to a new file. The groups may have members. klamm
group reset-offsets --from-file restores the offsets, also into another group.

The file is JSON, which also has the topics' IDs, the type of each group and the metadata of its
commits. With --csv, or if the file's name ends in .csv, it is the CSV of kafka-consumer-groups
--export, which has only the offsets. For a pattern or several groups, each row begins with its group.
A name that a spreadsheet would take for a formula gets an apostrophe, unless --exact-csv is given.

In a pattern, * stands for any text and ? for one character. If a group has exactly that ID,
the argument means only that group.`,
		Example: `  klamm group save-offsets billing -o billing.json
  klamm group save-offsets '*' --csv >offsets.csv`,
		Args: cli.AtLeastOne("group ID"), ValidArgsFunction: flags.CompleteGroups,
		RunE: func(cmd *cobra.Command, args []string) error {
			if (form.csv || form.exact) && flags.JSON && output == "" {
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
					result.Offsets += len(g.Partitions)
					if len(g.Partitions) == 0 {
						cli.Warnf(cmd, "group %q has no offsets", g.ID)
					}
				}
				form.oneName = len(args) == 1 && len(matches.Patterns) == 0
				write := form.writer(cmd, saved, output)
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
	cmd.Flags().BoolVar(&form.csv, "csv", false, "write Kafka's CSV instead of JSON")
	cmd.Flags().BoolVar(&form.exact, "exact-csv", false, "like --csv, but never escape a name, as kafka-consumer-groups needs it")
	return cmd
}

// savedFile is the result of group save-offsets with a file.
type savedFile struct {
	File    string `json:"file"`
	Groups  int    `json:"groups"`
	Offsets int    `json:"offsets"`
}

// offsetsForm is what the command line says of a file. Its columns do not depend on how many groups match.
type offsetsForm struct{ csv, exact, oneName bool }

func (f offsetsForm) writer(cmd *cobra.Command, saved *admin.SavedOffsets, path string) func(io.Writer) error {
	if !f.csv && !f.exact && !strings.EqualFold(filepath.Ext(path), ".csv") {
		return saved.WriteJSON
	}
	switch {
	case f.exact && f.oneName:
		return saved.WriteCSV
	case f.exact:
		return saved.WriteCSVWithGroups
	}
	return func(w io.Writer) error {
		escaped, err := saved.WriteSpreadsheet(w, admin.SpreadsheetOptions{WithGroups: !f.oneName})
		if len(escaped) > 0 {
			cli.Warnf(cmd, "%d name(s), such as %q, have got an apostrophe, because a spreadsheet would run them as formulas; "+
				"klamm reads them back, but Kafka's tool needs klamm group save-offsets --exact-csv", len(escaped), escaped[0])
		}
		return err
	}
}
