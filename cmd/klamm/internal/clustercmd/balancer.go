package clustercmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
)

func newBalancerCommand() *cobra.Command {
	cmd := cli.Group("balancer", "Watch and pause the automatic moves of replicas",
		newBalancerStatusCommand(), newBalancerPauseCommand(), newBalancerResumeCommand())
	cmd.Long = `The balancer is off until you choose a mode. docs/operate/balancer.md has the details.

  klamm config set brokers ` + config.BalancerModeKey + `=repair   replaces lost replicas, and relieves full disks
  klamm config set brokers ` + config.BalancerModeKey + `=full     also fills new brokers, and spreads over racks`
	return cmd
}

func newBalancerStatusCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show what the balancer does, or would do",
		Long: `Show which partitions the balancer moves, and why others wait or are blocked. While the balancer
is off, the command shows what the mode full would do. klamm partition reassign status lists each move.`,
		Example: `  klamm cluster balancer status`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Query(cmd, &flags, (*admin.Client).BalancerStatus, printBalancerStatus)
		},
	}
	flags.Register(cmd)
	return cmd
}

func printBalancerStatus(w io.Writer, s *admin.BalancerStatus) error {
	sentences := []string{"Mode: " + s.Mode + "."}
	if s.PausedUntilMs > 0 {
		sentences = append(sentences, "Paused until "+grammar.FormatTime(s.PausedUntilMs)+".")
	}
	sentences = append(sentences, s.Notes...)
	switch {
	case len(s.Work) == 0:
		sentences = append(sentences, "No replica needs to move.")
	case s.Mode == string(balancerstate.Off):
		sentences = append(sentences, "The mode full would do this:")
	}
	if _, err := fmt.Fprintln(w, strings.Join(sentences, " ")); err != nil || len(s.Work) == 0 {
		return err
	}
	table := cli.NewTable(w, "REASON", "PARTITIONS", "BYTES", "STATE")
	for _, work := range s.Work {
		table.Row(work.Reason, work.Partitions, grammar.FormatSize(work.Bytes), work.Describe())
	}
	return table.Flush()
}

// balancerPause is the result of pause and resume.
type balancerPause struct {
	PausedUntilMs int64 `json:"pausedUntilMs"`
}

func setBalancerPause(cmd *cobra.Command, flags *cli.ClusterFlags, until time.Time) error {
	return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
		if err := c.PauseBalancer(ctx, until); err != nil {
			return err
		}
		result, text := balancerPause{}, "resumed the balancer"
		if !until.IsZero() {
			result.PausedUntilMs = until.UnixMilli()
			text = "paused the balancer until " + grammar.FormatTime(result.PausedUntilMs)
		}
		return cli.Show(cmd, flags, result, func(w io.Writer, _ balancerPause) error {
			_, err := fmt.Fprintln(w, text)
			return err
		})
	})
}

func newBalancerPauseCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var period time.Duration
	cmd := &cobra.Command{
		Use:   "pause",
		Short: "Start no automatic move for some time",
		Long: `Keep the balancer from starting moves and repairs, as before a long maintenance. The moves in
progress continue; klamm partition reassign cancel ends them. The pause ends by itself.`,
		Example: `  klamm cluster balancer pause --for 4h`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if period <= 0 {
				return cli.Usagef("--for must be positive; klamm cluster balancer resume ends a pause")
			}
			return setBalancerPause(cmd, &flags, time.Now().Add(period))
		},
	}
	flags.Register(cmd)
	cli.DurationFlag(cmd, &period, "for", time.Hour, "length of the pause")
	return cmd
}

func newBalancerResumeCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:     "resume",
		Short:   "End a pause",
		Example: `  klamm cluster balancer resume`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return setBalancerPause(cmd, &flags, time.Time{})
		},
	}
	flags.Register(cmd)
	return cmd
}
