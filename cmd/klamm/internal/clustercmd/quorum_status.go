package clustercmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/protocol"
)

func newQuorumStatusCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var node cli.NodeFlags
	cmd := &cobra.Command{
		Use:   "status [DIR|FILE]",
		Short: "Show the leader, voters and observers, and their lag",
		Long: `Show the quorum of a running cluster: the leader and epoch, the voters and observers
with their lag in records and milliseconds, and the newest snapshot if a controller is
reachable.

Given the directory or the --config of a running or stopped node, show that node's epoch,
vote, voters, log end and newest snapshot. Both forms also work with Apache Kafka.`,
		Example: `  klamm cluster quorum status --bootstrap-server localhost:9092
  klamm cluster quorum status --bootstrap-controller localhost:9093 --json
  klamm cluster quorum status /var/lib/klamm/data`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 || (flags.Given() && len(args) == 1) {
				return cli.Usagef("%s takes either --bootstrap-server, --bootstrap-controller or one directory; see %s --help", cmd.CommandPath(), cmd.CommandPath())
			}
			if node.Named() && (flags.Given() || len(args) > 0) {
				return cli.Usagef("--config names the node's directory, so it excludes another directory and a cluster")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if node.Named() {
				cfg, err := node.LoadOffline(cmd)
				if err != nil {
					return err
				}
				args = []string{cfg.Dirs.Metadata}
			}
			if len(args) == 1 {
				return quorumOfDirectory(cmd.OutOrStdout(), args[0], flags.JSON)
			}
			return cli.Query(cmd, &flags, (*admin.Client).Quorum, printQuorum)
		},
	}
	flags.RegisterWaiting(cmd)
	flags.RegisterControllers(cmd)
	node.Register(cmd)
	return cmd
}

func printQuorum(w io.Writer, s *admin.Quorum) error {
	fmt.Fprintf(w, "cluster %s: controller %d leads in epoch %d, high watermark %d\n", s.ClusterID, s.Leader, s.Epoch, s.HighWatermark)
	switch {
	case s.SnapshotError != "":
		// This is usual where only nodes may use the controller listener, so it must not read like a failure.
		fmt.Fprintln(w, "newest snapshot: not shown, because this command cannot ask the controller itself; --json has the reason")
	case s.Snapshot == nil:
		fmt.Fprintln(w, "newest snapshot: none yet")
	default:
		fmt.Fprintf(w, "newest snapshot: offsets below %d, epoch %d, %d bytes\n", s.Snapshot.EndOffset, s.Snapshot.Epoch, s.Snapshot.Bytes)
	}
	fmt.Fprintln(w)
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "ROLE\tNODE\tDIRECTORY\tLOG END\tLAG\tLAG MS\tENDPOINTS")
	rows := func(role string, replicas []admin.QuorumReplica) {
		for _, r := range replicas {
			role := role
			if r.Node == s.Leader && role == "voter" {
				role = "leader"
			}
			directory := r.DirectoryID
			if directory == protocol.ZeroUUID.String() {
				directory = "-"
			}
			fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\t%s\t%s\n", role, r.Node, directory, cli.OrUnknown(r.LogEndOffset), cli.OrUnknown(r.Lag), cli.OrUnknown(r.LagMs),
				cmp.Or(strings.Join(r.Endpoints, " "), "-"))
		}
	}
	rows("voter", s.Voters)
	rows("observer", s.Observers)
	return table.Flush()
}
