package groupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

const aboutGroupPatterns = `In a pattern, * stands for any text and ? for one character. If a group has exactly that ID,
the argument means only that group. The JSON is an object for one ID, and an array for several
or for a pattern.`

type groupDeleteFlags struct {
	cli.DeleteFlags
	glob bool
}

func newGroupDeleteCommand() *cobra.Command {
	var flags groupDeleteFlags
	cmd := &cobra.Command{
		Use:   "delete {GROUP | PATTERN}...",
		Short: "Delete groups that have no members, and their offsets",
		Long: `Delete groups that have no members, and their offsets. The command lists the groups and asks
once, unless --yes is given. If a group is missing or has members, or a pattern has no match,
the command deletes the others and exits with code 1.

` + aboutGroupPatterns + `

With --yes, a pattern also needs --glob. This protects a script that deletes a group with an ID
such as "app*": once that group is gone, the ID would match other groups.`,
		Example: `  klamm group delete billing --yes
  klamm group delete 'console-consumer-*' --dry-run
  klamm group delete 'console-consumer-*' --glob --yes`,
		Args: cli.AtLeastOne("group ID"), ValidArgsFunction: flags.CompleteGroups,
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				if flags.Yes && !flags.glob && !flags.DryRun {
					ids, err := c.ResolveGroups(ctx, args...)
					if err != nil {
						return err
					}
					deleted, err := flags.deleteGroups(ctx, cmd, c, ids)
					return errors.Join(cli.ShowDeleted(cmd, &flags.ClusterFlags, "group", deleted, len(args) == 1), err)
				}
				d, err := flags.plan(ctx, cmd, c, args)
				if err != nil {
					return err
				}
				return d.CarryOut(cmd, &flags.ClusterFlags)
			})
		},
	}
	flags.RegisterDelete(cmd, "group")
	cmd.Flags().BoolVar(&flags.glob, "glob", false, "read every argument with * or ? as a pattern, also with --yes")
	return cmd
}

func (f *groupDeleteFlags) plan(ctx context.Context, cmd *cobra.Command, c *admin.Client, args []string) (d cli.Deletion[*admin.Group], _ error) {
	matches, err := c.MatchGroups(ctx, args, f.glob)
	if err != nil {
		return d, err
	}
	groups, missing, err := c.DescribeExistingGroups(ctx, matches.IDs)
	if err != nil {
		return d, err
	}
	d = cli.Deletion[*admin.Group]{
		Kind: "group", OneName: len(args) == 1 && len(matches.Patterns) == 0, Targets: groups,
		Skipped: f.Excuse(cmd, protocol.ErrGroupIDNotFound, slices.Concat(matches.Unmatched, missing)...),
		Print:   printGroupsToDelete, Question: fmt.Sprintf("Delete these %d groups and their offsets?", len(groups)),
	}
	if len(groups) == 1 {
		d.Question = fmt.Sprintf("Delete group %q and its offsets in %d partition(s)?", groups[0].ID, len(groups[0].Partitions))
	}
	d.Run = func() ([]string, error) {
		var ids []string
		for _, g := range groups {
			ids = append(ids, g.ID)
		}
		return f.deleteGroups(ctx, cmd, c, ids)
	}
	return d, nil
}

// deleteGroups goes on after a coordinator has refused a group, and stops after any other error.
func (f *groupDeleteFlags) deleteGroups(ctx context.Context, cmd *cobra.Command, c *admin.Client, ids []string) (deleted []string, _ error) {
	var errs []error
	for _, id := range ids {
		if slices.Contains(deleted, id) {
			continue
		}
		err := c.DeleteGroup(ctx, id)
		if err == nil {
			deleted = append(deleted, id)
			continue
		}
		if errors.Is(err, protocol.ErrGroupIDNotFound) && grammar.IsGlob(id) && f.Yes && !f.glob {
			err = fmt.Errorf("%w; with --yes, a pattern needs --glob", err)
		}
		errs = append(errs, f.Excuse(cmd, protocol.ErrGroupIDNotFound, err)...)
		if !cli.IsRefusal(err) {
			break
		}
	}
	return deleted, errors.Join(errs...)
}

func printGroupsToDelete(w io.Writer, groups []*admin.Group) error {
	table := cli.NewTable(w, "GROUP", "TYPE", "STATE", "MEMBERS", "PARTITIONS")
	active := 0
	for _, g := range groups {
		table.Row(g.ID, g.Type, g.State, len(g.Members), len(g.Partitions))
		active += min(1, len(g.Members))
	}
	if active > 0 {
		table.Notes("warning", []string{fmt.Sprintf("%d group(s) have members, and cannot be deleted until these have stopped", active)})
	}
	return table.Flush()
}
