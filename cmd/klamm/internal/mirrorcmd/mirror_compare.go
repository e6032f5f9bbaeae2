package mirrorcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
)

func newMirrorCompareCommand() *cobra.Command {
	var flags sourceFlags
	var savePath string
	cmd := &cobra.Command{
		Use:   "compare NAME [TOPIC...] --source-config FILE",
		Short: "Show what differs from the source, and what is left out",
		Long: `Compare the topics, partitions, configs, replicas, committed ends and groups of both clusters, as
create, verify and promote do. The exit code is 1 if a difference is a problem.

After a promotion or a failover, --save writes every committed record that only the source has, in
the format of klamm topic consume --json. The exit code is then 0 if the file is complete.`,
		Example: `  klamm mirror compare old --source-config old.properties
  klamm mirror compare primary --source-config primary.properties --save missing.json`,
		Args: cli.AtLeastOne("name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.CheckNewFiles(cmd, "save"); err != nil {
				return err
			}
			return flags.withSource(cmd, func(ctx context.Context, c, source *admin.Client) error {
				compared, err := c.CompareMirror(ctx, source, admin.ComparisonOptions{Mirror: args[0], Topics: cli.WholeTopics(args[1:])})
				if err == nil {
					err = cli.Show(cmd, &flags.ClusterFlags, compared, func(w io.Writer, r *admin.MirrorComparison) error {
						return printComparison(w, r, savePath != "")
					})
				}
				switch {
				case err != nil:
					return err
				case savePath != "":
					defer cli.NewReadDisplay(cmd).Show(c.ReadProgress)()
					return saveMissing(ctx, cmd, compared, savePath)
				case compared.HasProblems():
					return cli.ExitCode(1)
				}
				return nil
			})
		},
	}
	flags.register(cmd)
	cmd.Flags().StringVar(&savePath, "save", "", "write the committed records that only the source has to this new file")
	return cmd
}

// printComparison shows problems as warnings if the records are being saved, because the command then succeeds.
func printComparison(w io.Writer, r *admin.MirrorComparison, isSaving bool) error {
	table := cli.NewTable(w, "TOPIC", "STATE", "PARTITIONS", "REPLICAS", "OFFSETS ONLY ON THE SOURCE")
	for _, t := range r.Topics {
		state := t.State
		if t.SourceDeleted {
			state = keptState
		}
		table.Row(t.Name, state, thereAndHere(t.SourcePartitions, t.Partitions), thereAndHere(t.SourceReplicas, t.Replicas), cli.OrUnknown(t.OnlyOnSource))
	}
	if r.Groups > 0 {
		fmt.Fprintf(table, "\n%d group(s) have positions in these topics. %d of them are ahead on the source.\n", r.Groups, r.GroupsBehind)
	}
	var problems, notes []string
	for _, d := range r.Differences {
		if d.Problem {
			problems = append(problems, d.Text)
		} else {
			notes = append(notes, d.Text)
		}
	}
	table.Notes("note", notes)
	if isSaving {
		table.Notes("warning", problems)
	} else {
		table.Notes("problem", problems)
	}
	return table.Flush()
}

func saveMissing(ctx context.Context, cmd *cobra.Command, compared *admin.MirrorComparison, path string) error {
	count := 0
	err := cli.WriteNewFile(path, func(w io.Writer) error {
		lines := json.NewEncoder(w)
		return compared.ReadMissing(ctx, func(r *admin.Record) error {
			count++
			return lines.Encode(r)
		})
	})
	if err == nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "saved %d record(s) to %s\n", count, termsafe.Line(path))
	}
	return err
}

func warnOfDifferences(ctx context.Context, cmd *cobra.Command, c, source *admin.Client, args []string) error {
	compared, err := c.CompareMirror(ctx, source, admin.ComparisonOptions{Mirror: args[0], Topics: cli.WholeTopics(args[1:])})
	if err != nil {
		return err
	}
	for _, d := range compared.Differences {
		cli.Warnf(cmd, "%s", d.Text)
	}
	return nil
}

func newMirrorVerifyCommand() *cobra.Command {
	var flags sourceFlags
	cmd := &cobra.Command{
		Use:   "verify NAME [TOPIC...] --source-config FILE",
		Short: "Compare the copy with the source",
		Long: `Read mirrored topics from both clusters, and compare the records that have been copied. Leader
epochs and producer IDs may differ. Consumers must get the same records at both isolation levels.
For a compacted topic, the command compares the records that both clusters have, and the last
committed value of each key. That takes about 160 bytes of memory per key.

A partition that differs is marked as unverified, and cannot be promoted. One that passes and has
caught up loses that mark. The exit code is 0 if all partitions are equal. The differences that
klamm mirror compare finds follow as warnings.`,
		Example: `  klamm mirror verify old --source-config old.properties
  klamm mirror verify old prices --source-config old.properties`,
		Args: cli.AtLeastOne("name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.withSource(cmd, func(ctx context.Context, c, source *admin.Client) error {
				defer cli.NewReadDisplay(cmd).Show(c.ReadProgress)()
				all := []admin.VerifiedCopy{}
				err := c.VerifyMirror(ctx, source, args[0], cli.WholeTopics(args[1:]), flags.DryRun, func(v admin.VerifiedCopy) {
					all = append(all, v)
					if !flags.JSON {
						printVerifiedCopy(cmd.OutOrStdout(), v)
					}
				})
				if err == nil && flags.JSON {
					err = cli.WriteJSON(cmd.OutOrStdout(), all)
				}
				if err == nil {
					err = warnOfDifferences(ctx, cmd, c, source, args)
				}
				total := len(all)
				if bad := len(slices.DeleteFunc(all, func(v admin.VerifiedCopy) bool { return v.Equal })); err == nil && bad > 0 {
					return fmt.Errorf("%d of %d partitions differ from the source or could not be compared; if a partition differs, klamm mirror recopy copies its topic again", bad, total)
				}
				return err
			})
		},
	}
	flags.register(cmd)
	flags.RegisterOnlyDryRun(cmd)
	cmd.Flags().Lookup("dry-run").Usage = "only compare, and neither set nor remove the mark as unverified"
	return cmd
}

func printVerifiedCopy(w io.Writer, v admin.VerifiedCopy) {
	name, mark := termsafe.Line(fmt.Sprintf("%s-%d", v.Topic, v.Partition)), ""
	for _, problem := range v.Problems {
		fmt.Fprintf(w, "%s: %s\n", name, termsafe.Line(problem))
	}
	if v.Cleared {
		mark = "; it is no longer unverified"
	} else if v.Unverified {
		mark = "; it stays unverified until it passes with no lag, and without --dry-run"
	}
	switch {
	case !v.Equal:
	case v.From == v.To:
		fmt.Fprintf(w, "%s: there are no records to compare, at offset %d%s\n", name, v.From, mark)
	default:
		fmt.Fprintf(w, "%s: offsets %d to %d are equal%s\n", name, v.From, v.To-1, mark)
	}
}
