package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
)

func newGroupCommand() *cobra.Command {
	return group("group", "Manage consumer, share and streams groups", newGroupListCommand(), newGroupDescribeCommand(),
		newGroupExplainCommand(), newResetOffsetsCommand(), newGroupDeleteCommand())
}

func newGroupListCommand() *cobra.Command {
	var flags clusterFlags
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List groups of all types",
		Example: `  klamm group list`,
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				groups, err := c.Groups(ctx)
				if err != nil && len(groups) == 0 {
					return err
				} else if err != nil {
					err = fmt.Errorf("the list is incomplete: %w", err)
				}
				return errors.Join(show(cmd, &flags, groups, printGroups), err)
			})
		},
	}
	flags.register(cmd)
	return cmd
}

func printGroups(w io.Writer, groups []admin.GroupSummary) error {
	table := newTable(w, "GROUP", "TYPE", "STATE", "COORDINATOR")
	for _, g := range groups {
		table.row(g.ID, g.Type, g.State, g.Coordinator)
	}
	return table.Flush()
}

func newGroupDescribeCommand() *cobra.Command {
	var flags clusterFlags
	cmd := &cobra.Command{
		Use:   "describe GROUP",
		Short: "Show a group's members, offsets and lag",
		Long: `Show the members of a group of any type, and its offset and lag in each partition. If a part
is unknown, the command prints the rest and exits with code 1.`,
		Example: `  klamm group describe billing
  klamm group describe billing --json | jq .lag`,
		Args: oneArg("group ID"), ValidArgsFunction: first(flags.completeGroups),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				g, err := c.Group(ctx, args[0])
				if err != nil {
					return err
				}
				return errors.Join(show(cmd, &flags, g, printGroup), incomplete(g.Problems))
			})
		},
	}
	flags.register(cmd)
	return cmd
}

func printGroup(w io.Writer, g *admin.Group) error {
	table := newTable(w)
	table.row("group", g.ID)
	table.row("type", g.Type)
	table.row("state", g.State)
	table.row("coordinator", g.Coordinator)
	table.row("assignor", g.Assignor)
	table.row("lag", g.Lag)
	if len(g.Members) > 0 {
		table.section("MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS")
	}
	for _, m := range g.Members {
		count := 0
		for _, partitions := range m.Assignment {
			count += len(partitions)
		}
		table.row(m.ID, m.InstanceID, m.ClientID, m.Host, count)
	}
	if len(g.Partitions) > 0 {
		table.section("TOPIC", "PARTITION", "OFFSET", "HIGH WATERMARK", "LAG", "MEMBER")
	}
	for _, p := range g.Partitions {
		table.row(p.Topic, p.Partition, orDash(p.Offset), known(p.HighWatermark), orDash(p.Lag), strings.Join(p.Members, ","))
	}
	return table.Flush()
}

func newGroupDeleteCommand() *cobra.Command {
	var flags clusterFlags
	cmd := &cobra.Command{
		Use:     "delete GROUP",
		Short:   "Delete a group that has no members, and its offsets",
		Example: `  klamm group delete billing --yes`,
		Args:    oneArg("group ID"), ValidArgsFunction: first(flags.completeGroups),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				if !flags.yes {
					g, err := c.Group(ctx, args[0])
					if err != nil {
						return err
					}
					if err := flags.approve(cmd, "Delete group %q and its offsets in %d partition(s)?", g.ID, len(g.Partitions)); err != nil {
						return err
					}
				}
				if err := c.DeleteGroup(ctx, args[0]); err != nil {
					return err
				}
				return flags.report(cmd, "deleted", "group", args[0])
			})
		},
	}
	flags.register(cmd)
	flags.registerYes(cmd)
	return cmd
}
