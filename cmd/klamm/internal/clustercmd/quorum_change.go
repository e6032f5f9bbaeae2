package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

func newQuorumAddCommand() *cobra.Command {
	return changeCommand("add", "Promote an observer to voter",
		`Promote an observer to voter, and wait until it has caught up. The controller must
have been formatted with --no-initial-controllers and be running; klamm cluster quorum status
then lists it as an observer. With klamm.quorum.controllers, a new controller adds itself.`,
		(*admin.Client).AddVoter, nil)
}

func newQuorumRemoveCommand() *cobra.Command {
	return changeCommand("remove", "Demote a voter to observer",
		`Demote a voter to observer. The voter may be down. If it is the active controller, another
voter takes over. The active controller refuses the change unless a majority of the
remaining voters is reachable.

The command does not ask for confirmation. --dry-run shows which voter it would remove, but
does not check that majority.`,
		(*admin.Client).RemoveVoter, (*admin.Client).PlanVoterRemoval)
}

func newQuorumReplaceCommand() *cobra.Command {
	return changeCommand("replace", "Replace a voter's lost directory with a new one",
		`Make a controller a voter again after it has lost its disk.
First format the new disk with --no-initial-controllers and start the node. This command
removes the old directory from the voters and adds the new one once it has caught up.
A majority of the voters must be running.`,
		(*admin.Client).ReplaceVoter, nil)
}

// voterOperation takes a node and its directory.
type voterOperation func(*admin.Client, context.Context, int32, string) ([]admin.VoterChange, error)

// changeCommand returns a command that has --dry-run unless planRemoval is nil.
func changeCommand(name, short, long string, change, planRemoval voterOperation) *cobra.Command {
	var flags cli.ClusterFlags
	var directory string
	cmd := &cobra.Command{
		Use: name + " NODE", Short: short, Long: long,
		Example: "  klamm cluster quorum " + name + " 3 --bootstrap-controller localhost:9093",
		Args:    cli.OneArg("node id of a controller"),
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := grammar.NodeID(args[0])
			if err != nil {
				return cli.Usage(err)
			}
			if _, err := protocol.ParseUUID(directory); directory != "" && err != nil {
				return cli.Usagef("--directory %q is not a valid directory id", directory)
			}
			if flags.DryRun {
				return cli.Query(cmd, &flags, func(c *admin.Client, ctx context.Context) ([]admin.VoterChange, error) {
					return planRemoval(c, ctx, node, directory)
				}, printPlannedRemoval)
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				changes, err := change(c, ctx, node, directory)
				if len(changes) == 0 {
					return err
				}
				return errors.Join(err, cli.Show(cmd, &flags, changes, printVoterChanges))
			})
		},
	}
	flags.RegisterWaiting(cmd)
	flags.RegisterControllers(cmd)
	if planRemoval != nil {
		flags.RegisterOnlyDryRun(cmd)
	}
	cmd.Flags().StringVar(&directory, "directory", "", "directory id, if the node is listed with several")
	return cmd
}

func printVoterChanges(w io.Writer, changes []admin.VoterChange) error {
	for _, change := range changes {
		state := "no longer"
		if change.Added {
			state = "now"
		}
		if _, err := fmt.Fprintf(w, "controller %d with directory %s is %s a voter\n", change.Node, change.DirectoryID, state); err != nil {
			return err
		}
	}
	return nil
}

func printPlannedRemoval(w io.Writer, changes []admin.VoterChange) error {
	_, err := fmt.Fprintf(w, "would request the removal of voter %d with directory %s; nothing was changed\n", changes[0].Node, changes[0].DirectoryID)
	return err
}
