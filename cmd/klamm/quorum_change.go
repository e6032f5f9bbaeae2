package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/protocol"
)

func newQuorumAddCommand() *cobra.Command {
	return changeCommand("add", "Promote an observer to voter",
		`Promote an observer to voter, and wait until it has caught up. The controller must
have been formatted with --no-initial-controllers and be running; klamm quorum status
then lists it as an observer.`,
		(*admin.Client).AddVoter)
}

func newQuorumRemoveCommand() *cobra.Command {
	return changeCommand("remove", "Demote a voter to observer",
		`Demote a voter to observer. It may be down. If it is the active controller, another
voter takes over. The change is refused unless a majority of the remaining voters is
reachable.`,
		(*admin.Client).RemoveVoter)
}

func newQuorumReplaceCommand() *cobra.Command {
	return changeCommand("replace", "Replace a voter's lost directory with a new one",
		`Replace the directory of a voter that lost its disk, and with it its votes and records.
First format the new disk with --no-initial-controllers and start the node. This command
removes the old directory from the voters and adds the new one once it has caught up.
A majority of the voters must be running.`,
		(*admin.Client).ReplaceVoter)
}

func changeCommand(name, short, long string, change func(*admin.Client, context.Context, int32, string) ([]admin.VoterChange, error)) *cobra.Command {
	var flags clusterFlags
	var directory string
	cmd := &cobra.Command{
		Use: name + " NODE", Short: short, Long: long,
		Example: "  klamm quorum " + name + " 3 --bootstrap-controller localhost:9093",
		Args:    oneArg("node id of a controller"),
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := nodeIDs(cmd, args)
			if err != nil {
				return err
			}
			if _, err := protocol.ParseUUID(directory); directory != "" && err != nil {
				return usagef("--directory %q is not a valid directory id", directory)
			}
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				changes, err := change(c, ctx, node[0], directory)
				if len(changes) == 0 {
					return err
				}
				return errors.Join(err, show(cmd, &flags, changes, printVoterChanges))
			})
		},
	}
	flags.registerWaiting(cmd)
	flags.registerControllers(cmd)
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
