package nodecmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
)

func newResetMetadataCommand() *cobra.Command {
	var node cli.NodeFlags
	var options offline.MetadataResetOptions
	var yes, force, asJSON bool
	cmd := &cobra.Command{
		Use:   "reset-metadata --config FILE",
		Short: "Let a node fetch its lost or diverged metadata log again",
		Long: `Prepare a stopped node whose metadata log is lost, corrupt or has diverged to fetch it from the quorum.
The command first asks the controllers, with the node's credentials, whether the quorum works without it.
The node keeps its replicas and its file. A controller gets a new directory ID, because it forgets its votes.

Without --yes the command changes nothing. It never deletes the old log, but keeps it as a copy that
klamm storage log strays lists. docs/operate/runbook.md#a-lost-metadata-log has the steps.`,
		Example: `  klamm storage reset-metadata -c /etc/klamm/server.properties --yes`,
		Args:    node.TakeFile,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := node.LoadOffline(cmd)
			if err != nil {
				return err
			}
			r, err := offline.OpenMetadataReset(cfg, options)
			if err != nil {
				return cli.AsUsage(err)
			}
			defer r.Close()
			if !force {
				if err := checkActiveController(cmd.Context(), cfg, r.ClusterID); err != nil {
					return fmt.Errorf("node %d may have the last copy of the metadata, because no active controller confirms that it has one: %w\n"+
						"Start the other controllers. If they are lost, or this is the only voter, see docs/operate/runbook.md#a-lost-quorum. "+
						"If klamm cluster quorum status shows a leader that only this command cannot reach, add --force", r.Node, err)
				}
			}
			if yes {
				if err := r.Apply(); err != nil {
					return fmt.Errorf("%w; run the command again before you start the node", err)
				}
			}
			if asJSON {
				return cli.WriteJSON(cmd.OutOrStdout(), r)
			}
			printMetadataReset(cmd.OutOrStdout(), r)
			return nil
		},
	}
	node.Register(cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "perform the reset instead of a dry run")
	cmd.Flags().BoolVar(&options.NewDisk, "new-disk", false, "format the metadata log's empty directory, although it had replicas too")
	cmd.Flags().BoolVar(&force, "force", false, "do not ask whether the quorum has an active controller")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}

// electionWait allows for an election, because the node that was just stopped may have been the leader.
const electionWait = 15 * time.Second

func checkActiveController(ctx context.Context, node *config.Config, clusterID string) error {
	addresses := slices.Clone(node.Quorum.Bootstrap)
	for _, voter := range node.Quorum.Voters {
		addresses = append(addresses, voter.Address())
	}
	c, err := admin.New(admin.Config{
		Controllers: addresses,
		Properties:  node.ControllerClientProperties(),
		KafkaOpts:   os.Getenv("KAFKA_OPTS"),
		Timeout:     electionWait,
	})
	if err != nil {
		return err
	}
	defer c.Close()
	quorum, err := c.Quorum(ctx)
	if err == nil && quorum.ClusterID != clusterID {
		return fmt.Errorf("the controllers belong to cluster %s, not to %s", quorum.ClusterID, clusterID)
	}
	return err
}

func printMetadataReset(w io.Writer, r *offline.MetadataReset) {
	if r.Formats {
		fmt.Fprintf(w, "%s is empty, so it counts as a new disk.\n", r.Directory)
	}
	if !r.Applied {
		fmt.Fprintf(w, "Nothing was changed. With --yes, node %d of cluster %s gets an empty metadata log in %s.\n", r.Node, r.ClusterID, r.Directory)
		return
	}
	if r.KeptCopy != "" {
		fmt.Fprintf(w, "The old metadata log is kept in %s.\n", r.KeptCopy)
	}
	fmt.Fprintf(w, "Node %d fetches the metadata from the quorum when you start it.\n", r.Node)
	if r.NeedsVote {
		fmt.Fprintf(w, "Then run klamm cluster quorum replace %d, or klamm cluster quorum add %[1]d if it is no longer a voter.\n", r.Node)
	}
}
