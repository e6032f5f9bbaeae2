package groupcmd

import (
	"context"
	"math"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func newGroupExplainCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "explain GROUP",
		Short: "Show why a group rebalanced, and what it is waiting for",
		Long: `Show the recent rebalances of a classic, consumer, share or streams group, oldest first.
Each rebalance has its cause and the events that prolonged it: who joined, who left and
why. While the group is not stable, the command also lists the members that it is waiting for.

The coordinator keeps this history in memory, so it starts again when the coordinator
moves or restarts. Times are in UTC, by the coordinator's clock.

The command needs Describe on the group. It fails if the coordinator is a Kafka broker or
an older klamm, which keep no history.`,
		Example: `  klamm group explain billing -b localhost:9092
  klamm group explain billing -b localhost:9092 --json`,
		Args: cli.OneArg("group ID"), ValidArgsFunction: cli.CompleteFirst(flags.CompleteGroups),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args[0]) > math.MaxInt16 {
				return cli.Usagef("a group ID has at most %d bytes, not %d", math.MaxInt16, len(args[0]))
			}
			return cli.Query(cmd, &flags, func(c *admin.Client, ctx context.Context) (*admin.GroupHistory, error) {
				id, err := c.ResolveGroup(ctx, args[0])
				if err != nil {
					return nil, err
				}
				return c.ExplainGroup(ctx, id)
			}, printGroupHistory)
		},
	}
	flags.Register(cmd)
	return cmd
}
