package groupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// New returns the command klamm group.
func New() *cobra.Command {
	return cli.Group("group", "Manage consumer, share and streams groups", newGroupListCommand(), newGroupDescribeCommand(),
		newGroupExplainCommand(), newSaveOffsetsCommand(), newResetOffsetsCommand(), newDeleteOffsetsCommand(), newGroupDeleteCommand())
}

func newGroupListCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var lag bool
	cmd := &cobra.Command{
		Use:   "list [PATTERN...]",
		Short: "List groups of all types",
		Long: `List the groups that match one of the patterns, or all groups if no pattern is given. In a
pattern, * stands for any text and ? for one character. With --lag, the command describes each
group, and the JSON has the same fields as that of klamm group describe.`,
		Example: `  klamm group list
  klamm group list 'billing*' --lag`,
		RunE: func(cmd *cobra.Command, args []string) error {
			matches := cli.NameFilter("group", args)
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				groups, err := c.Groups(ctx)
				if err != nil && len(groups) == 0 {
					return err
				} else if err != nil {
					err = fmt.Errorf("the list is incomplete: %w", err)
				}
				groups = slices.DeleteFunc(groups, func(g admin.GroupSummary) bool { return !matches(g.ID) })
				cli.WarnOfUnmatched(cmd, "group", args, groups, func(g admin.GroupSummary) string { return g.ID })
				if !lag {
					return errors.Join(cli.Show(cmd, &flags, groups, printGroups), err)
				}
				described, describeErr := c.DescribeListedGroups(ctx, groups)
				if describeErr != nil {
					return describeErr
				}
				return errors.Join(cli.Show(cmd, &flags, described, printGroupLags), err, cli.Incomplete(groupProblems(described)))
			})
		},
	}
	flags.Register(cmd)
	cmd.Flags().BoolVar(&lag, "lag", false, "also show each group's members and lag")
	return cmd
}

func printGroups(w io.Writer, groups []admin.GroupSummary) error {
	table := cli.NewTable(w, "GROUP", "TYPE", "STATE", "COORDINATOR")
	for _, g := range groups {
		table.Row(g.ID, g.Type, g.State, g.Coordinator)
	}
	return table.Flush()
}

func printGroupLags(w io.Writer, groups []*admin.Group) error {
	table := cli.NewTable(w, "GROUP", "TYPE", "STATE", "COORDINATOR", "MEMBERS", "LAG")
	for _, g := range groups {
		table.Row(g.ID, g.Type, g.State, g.Coordinator, len(g.Members), groupLag(g))
	}
	return table.Flush()
}

// groupLag marks a lag that leaves out partitions.
func groupLag(g *admin.Group) string {
	switch {
	case g.PartitionsWithoutOffset > 0:
		return fmt.Sprintf("at least %d; %d partition(s) have no offset", g.Lag, g.PartitionsWithoutOffset)
	case len(g.Problems) > 0:
		return fmt.Sprint("at least ", g.Lag)
	}
	return fmt.Sprint(g.Lag)
}

// groupProblems names the group of each problem if there are several groups.
func groupProblems(groups []*admin.Group) (problems []string) {
	for _, g := range groups {
		for _, problem := range g.Problems {
			if len(groups) > 1 {
				problem = fmt.Sprintf("group %q: %s", g.ID, problem)
			}
			problems = append(problems, problem)
		}
	}
	return problems
}

func newGroupDescribeCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "describe {GROUP | PATTERN}...",
		Short: "Show the members, offsets and lag of groups",
		Long: `Show the members of groups of any type, and their offset and lag in each partition. If some
of this cannot be fetched, the command prints the rest and exits with code 1.

The lag of a partition without an offset is unknown. If such a partition has had records, the
group's lag is shown as "at least".

` + aboutGroupPatterns,
		Example: `  klamm group describe billing 'shipping-*'
  klamm group describe billing --json | jq .lag`,
		Args: cli.AtLeastOne("group ID"), ValidArgsFunction: flags.CompleteGroups,
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) (err error) {
				matches, err := c.MatchGroups(ctx, args, false)
				if err != nil {
					return err
				}
				unmatched := errors.Join(matches.Unmatched...)
				if len(matches.IDs) == 0 {
					return unmatched
				}
				groups, err := c.DescribeGroups(ctx, matches.IDs...)
				if err != nil {
					return err
				}
				oneName := len(args) == 1 && len(matches.Patterns) == 0
				return errors.Join(cli.ShowChosen(cmd, &flags, groups, oneName, cli.PrintEach(printGroup)), unmatched, cli.Incomplete(groupProblems(groups)))
			})
		},
	}
	flags.Register(cmd)
	return cmd
}

func printGroup(w io.Writer, g *admin.Group) error {
	table := cli.NewTable(w)
	table.Row("group", g.ID)
	table.Row("type", g.Type)
	table.Row("state", g.State)
	table.Row("coordinator", g.Coordinator)
	table.Row("assignor", g.Assignor)
	table.Row("lag", groupLag(g))
	if len(g.Members) > 0 {
		table.Section("MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS")
	}
	for _, m := range g.Members {
		count := 0
		for _, partitions := range m.Assignment {
			count += len(partitions)
		}
		table.Row(m.ID, m.InstanceID, m.ClientID, m.Host, count)
	}
	if len(g.Partitions) > 0 {
		table.Section("TOPIC", "PARTITION", "OFFSET", "HIGH WATERMARK", "LAG", "MEMBER")
	}
	for _, p := range g.Partitions {
		table.Row(p.Topic, p.Partition, cli.OrDash(p.Offset), cli.OrUnknown(p.HighWatermark), cli.OrDash(p.Lag), strings.Join(p.Members, ","))
	}
	return table.Flush()
}
