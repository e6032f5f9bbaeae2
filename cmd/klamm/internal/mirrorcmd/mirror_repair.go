package mirrorcmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
)

// nameAndOthers accepts a mirror's name with at least one more argument.
func nameAndOthers(cmd *cobra.Command, args []string) error {
	if len(args) < 2 {
		return cli.WrongArgs(cmd)
	}
	return nil
}

func newMirrorResolveCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var keep string
	cmd := &cobra.Command{
		Use:   "resolve NAME GROUP... --keep {source | here}",
		Short: "Choose the side of a group that has used both clusters",
		Long: `A group is in conflict if its position on the source changes after it has committed here. Its topics
cannot be promoted until you choose a side.

--keep source discards what the group has committed here, as after a trial, and the mirror copies its
positions again. Stop its members here first. --keep here keeps its positions. Stop its members on the
source first, or the conflict returns.`,
		Example: `  klamm mirror resolve old billing --keep source`,
		Args:    nameAndOthers,
		RunE: func(cmd *cobra.Command, args []string) error {
			if keep != "source" && keep != "here" {
				return cli.Usagef("%s needs --keep source or --keep here", cmd.CommandPath())
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				r, err := c.PlanResolution(ctx, admin.ResolutionOptions{Mirror: args[0], Groups: args[1:], KeepHere: keep == "here"})
				if err != nil {
					return err
				}
				question, result := "Replace these positions with the source's?", "follow the source again"
				if r.KeepHere {
					question, result = "Keep these positions, and ignore the source's?", "stay as they are here"
				}
				if proceed, err := cli.Preview(cmd, &flags, r, printResolution, question); !proceed {
					return err
				}
				if err := r.Run(ctx); err != nil {
					return err
				}
				return cli.Show(cmd, &flags, r, func(w io.Writer, r *admin.Resolution) error {
					_, err := fmt.Fprintf(w, "%d position(s) %s\n", len(r.Positions), result)
					return err
				})
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().StringVar(&keep, "keep", "", "whose positions count: source or here (required)")
	return cmd
}

func printResolution(w io.Writer, r *admin.Resolution) error {
	table := cli.NewTable(w, "GROUP", "TOPIC", "PARTITION", "HERE", "SOURCE")
	for _, p := range r.Positions {
		table.Row(p.Group, p.Topic, p.Partition, p.Offset, cli.OrUnknown(p.SourceOffset))
	}
	return table.Flush()
}

func newMirrorRecopyCommand() *cobra.Command {
	var flags sourceFlags
	cmd := &cobra.Command{
		Use:   "recopy NAME TOPIC... --source-config FILE",
		Short: "Delete topics here, and copy them again",
		Long: `Replace the copy of topics, as after a difference or a rehearsal. Records that only this cluster has
are lost, and the command first counts their offsets. It refuses a topic that the source lacks.

Groups that have moved here keep their positions, unless the topic was promoted or the source has
created it again. Stop them first, and start them once the first copy has ended. The new topic has
a new ID, and lacks configs that were set only here. If the command is interrupted, run it again.`,
		Example: `  klamm mirror recopy old prices --source-config old.properties`,
		Args:    nameAndOthers,
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.withSource(cmd, func(ctx context.Context, c, source *admin.Client) error {
				r, err := c.PlanRecopy(ctx, source, admin.RecopyOptions{Mirror: args[0], Topics: cli.WholeTopics(args[1:])})
				if err != nil {
					return err
				}
				question := fmt.Sprintf("Delete %d topic(s) here, and copy them again?", len(r.Topics))
				if proceed, err := cli.Preview(cmd, &flags.ClusterFlags, r, printRecopy, question); !proceed {
					return err
				}
				if err := r.Run(ctx); err != nil {
					return err
				}
				return cli.Show(cmd, &flags.ClusterFlags, r, func(w io.Writer, r *admin.Recopy) error {
					for _, t := range r.Topics {
						fmt.Fprintln(w, "started a new copy of topic", termsafe.Line(t.Name))
					}
					return nil
				})
			})
		},
	}
	flags.register(cmd)
	flags.RegisterDryRun(cmd)
	return cmd
}

func printRecopy(w io.Writer, r *admin.Recopy) error {
	table := cli.NewTable(w, "TOPIC", "STATE", "OFFSETS ONLY HERE", "GROUPS THAT KEEP THEIR POSITIONS")
	for _, t := range r.Topics {
		table.Row(t.Name, t.State, cli.OrUnknown(t.OnlyHere), strings.Join(t.Groups, ", "))
	}
	table.Notes("warning", r.Warnings)
	return table.Flush()
}
