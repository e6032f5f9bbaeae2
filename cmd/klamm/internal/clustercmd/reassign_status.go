package clustercmd

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
)

func newReassignCommand() *cobra.Command {
	return cli.Group("reassign", "Apply, inspect and cancel partition reassignments", newReassignApplyCommand(), newReassignStatusCommand(), newReassignCancelCommand())
}

func newReassignStatusCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the progress of reassignments and their throttles",
		Long: `List the reassignments in progress in a klamm or Kafka cluster. For each new replica,
show how many of the leader's bytes it has. If the replica's broker is down, the reassignment
waits until that broker returns, or until you run klamm partition reassign cancel. Replication throttles
are listed even if no reassignment is in progress, because they are easily left behind.
The balancer's moves are marked with their reason.

Sizes are those of the logs on disk, so the replica's and the leader's both grow while
clients produce.`,
		Example: `  klamm partition reassign status --bootstrap-server localhost:9092
  klamm partition reassign status --bootstrap-server localhost:9092 --json`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Query(cmd, &flags, (*admin.Client).Reassignments, printReassignments)
		},
	}
	flags.RegisterWaiting(cmd)
	return cmd
}

func replicaProgress(c admin.NewReplica) string {
	switch {
	case c.InSync:
		return "in sync"
	case c.Down:
		return "down"
	case c.Of <= 0 || c.Bytes < 0:
		return "?"
	}
	// A replica is not complete until it is in sync.
	return fmt.Sprintf("%d %%", min(99, 100*c.Bytes/c.Of))
}

// throttleRate keeps the exact number, which is the value of the config.
func throttleRate(rate int64) string {
	if rate < 1024 {
		return fmt.Sprint(rate, " bytes/s")
	}
	return fmt.Sprintf("%d bytes/s (%s/s)", rate, grammar.FormatSize(rate))
}

func printReassignments(w io.Writer, s *admin.Reassignments) error {
	var bytes, of int64
	for _, m := range s.Partitions {
		for _, c := range m.Copies {
			if c.Of >= 0 {
				bytes, of = bytes+min(max(c.Bytes, 0), c.Of), of+c.Of
			}
		}
	}
	copied := grammar.FormatSize(bytes) + " of " + grammar.FormatSize(of)
	switch len(s.Partitions) {
	case 0:
		fmt.Fprintln(w, "No reassignments in progress.")
	case 1:
		fmt.Fprintf(w, "1 reassignment in progress, %s have been copied\n\n", copied)
	default:
		fmt.Fprintf(w, "%d reassignments in progress, %s have been copied\n\n", len(s.Partitions), copied)
	}
	if len(s.Partitions) > 0 {
		table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "TOPIC\tPARTITION\tFROM\tTO\tLEADER\tBROKER\tBYTES\tOF\tSTATE")
		for _, m := range s.Partitions {
			leader := "none"
			if m.Leader >= 0 {
				leader = strconv.Itoa(int(m.Leader))
			}
			where := fmt.Sprintf("%s\t%d\t%s\t%s\t%s", m.Topic, m.Partition, cli.FormatIDs(m.From), cli.FormatIDs(m.To), leader)
			if len(m.Copies) == 0 {
				fmt.Fprintf(table, "%s\t-\t-\t-\t-\n", where)
			}
			for _, c := range m.Copies {
				state := replicaProgress(c)
				if m.Balancer != nil {
					state += " (balancer: " + termsafe.Line(m.Balancer.Reason) + ")"
				}
				fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\n", where, c.Broker, grammar.FormatSize(c.Bytes), grammar.FormatSize(c.Of), state)
			}
		}
		if err := table.Flush(); err != nil {
			return err
		}
	}
	automatic := slices.IndexFunc(s.Partitions, func(m admin.Reassignment) bool { return m.Balancer != nil })
	if len(s.Throttles)+len(s.Problems) > 0 || automatic >= 0 {
		fmt.Fprintln(w)
	}
	if automatic >= 0 {
		fmt.Fprintf(w, "the balancer limits each broker to %s\n", throttleRate(s.Partitions[automatic].Balancer.BytesPerSecond))
	}
	for _, t := range s.Throttles {
		if t.Leader >= 0 {
			fmt.Fprintf(w, "broker %d has a leader throttle of %s\n", t.Broker, throttleRate(t.Leader))
		}
		if t.Follower >= 0 {
			fmt.Fprintf(w, "broker %d has a follower throttle of %s\n", t.Broker, throttleRate(t.Follower))
		}
	}
	for _, p := range s.Problems {
		fmt.Fprintln(w, p)
	}
	return nil
}
