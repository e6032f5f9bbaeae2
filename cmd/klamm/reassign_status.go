package main

import (
	"fmt"
	"io"
	"strconv"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
)

func newReassignCommand() *cobra.Command {
	return group("reassign", "Inspect partition reassignments", newReassignStatusCommand())
}

func newReassignStatusCommand() *cobra.Command {
	var flags clusterFlags
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the progress of reassignments and their throttles",
		Long: `List the reassignments in progress in a klamm or Kafka cluster. For each new replica,
show how many of the leader's bytes it has. If its broker is down, the reassignment
waits until the broker returns or you cancel it. Replication throttles are listed
even if no reassignment is in progress, because they are easily left behind.

Sizes are those of the logs on disk, so both grow while clients produce.`,
		Example: `  klamm reassign status --bootstrap-server localhost:9092
  klamm reassign status --bootstrap-server localhost:9092 --json`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return query(cmd, &flags, (*admin.Client).Reassignments, printReassignments)
		},
	}
	flags.registerWaiting(cmd)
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

func printReassignments(w io.Writer, s *admin.Reassignments) error {
	var bytes, of int64
	for _, m := range s.Partitions {
		for _, c := range m.Copies {
			if c.Of >= 0 {
				bytes, of = bytes+min(max(c.Bytes, 0), c.Of), of+c.Of
			}
		}
	}
	switch len(s.Partitions) {
	case 0:
		fmt.Fprintln(w, "No reassignments in progress.")
	case 1:
		fmt.Fprintf(w, "1 reassignment in progress, %d of %d bytes have been copied\n\n", bytes, of)
	default:
		fmt.Fprintf(w, "%d reassignments in progress, %d of %d bytes have been copied\n\n", len(s.Partitions), bytes, of)
	}
	if len(s.Partitions) > 0 {
		table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "TOPIC\tPARTITION\tFROM\tTO\tLEADER\tBROKER\tBYTES\tOF\tSTATE")
		for _, m := range s.Partitions {
			leader := "none"
			if m.Leader >= 0 {
				leader = strconv.Itoa(int(m.Leader))
			}
			where := fmt.Sprintf("%s\t%d\t%s\t%s\t%s", m.Topic, m.Partition, list(m.From), list(m.To), leader)
			if len(m.Copies) == 0 {
				fmt.Fprintf(table, "%s\t-\t-\t-\t-\n", where)
			}
			for _, c := range m.Copies {
				fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\n", where, c.Broker, known(c.Bytes), known(c.Of), replicaProgress(c))
			}
		}
		if err := table.Flush(); err != nil {
			return err
		}
	}
	if len(s.Throttles)+len(s.Problems) > 0 {
		fmt.Fprintln(w)
	}
	for _, t := range s.Throttles {
		if t.Leader >= 0 {
			fmt.Fprintf(w, "broker %d has a leader throttle of %d bytes/s\n", t.Broker, t.Leader)
		}
		if t.Follower >= 0 {
			fmt.Fprintf(w, "broker %d has a follower throttle of %d bytes/s\n", t.Broker, t.Follower)
		}
	}
	for _, p := range s.Problems {
		fmt.Fprintln(w, p)
	}
	return nil
}
