package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
)

func newReplicasCommand() *cobra.Command {
	return group("replicas", "Inspect partition replicas", newReplicasVerifyCommand())
}

func newReplicasVerifyCommand() *cobra.Command {
	var flags clusterFlags
	var partitions []int32
	var ranges bool
	cmd := &cobra.Command{
		Use:   "verify TOPIC",
		Short: "Verify that the replicas of a topic are identical",
		Long: `Fetch each partition from its leader and all followers, and compare checksums of
the committed offsets that all replicas still have. If they differ, print the first
offset that differs. Brokers compact at different times, so for a compacted topic
compare the records that they share and the last committed value of each key.
That takes about 80 bytes of memory per key and replica.

The command fetches as a consumer, so it works with klamm and Kafka brokers. The
exit code is 0 if all replicas responded and are equal.`,
		Example: `  klamm replicas verify orders --bootstrap-server localhost:9092
  klamm replicas verify orders --partitions 0,3 --ranges --bootstrap-server localhost:9092`,
		Args: oneArg("topic"), ValidArgsFunction: first(flags.completeTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			all, bad := []admin.VerifiedPartition{}, 0
			err := flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				return c.VerifyReplicas(ctx, args[0], partitions, func(result admin.VerifiedPartition) {
					if !result.Equal {
						bad++
					}
					if !flags.asJSON {
						printVerified(cmd.OutOrStdout(), result, args[0], ranges)
					}
					all = append(all, result)
				})
			})
			if err == nil && flags.asJSON {
				err = writeJSON(cmd.OutOrStdout(), all)
			}
			if err != nil {
				return err
			}
			if bad > 0 {
				return fmt.Errorf("%d of %d partitions of %s have replicas that differ or did not respond", bad, len(all), args[0])
			}
			return nil
		},
	}
	flags.registerWaiting(cmd)
	cmd.Flags().Int32SliceVar(&partitions, "partitions", nil, "partitions to verify, separated by commas (default all)")
	cmd.Flags().BoolVar(&ranges, "ranges", false, "print every range with its checksum")
	return cmd
}

func printVerified(w io.Writer, v admin.VerifiedPartition, topic string, ranges bool) {
	name := fmt.Sprintf("%s-%d", topic, v.Partition)
	for _, p := range v.Problems {
		fmt.Fprintf(w, "%s: %s\n", name, p)
	}
	for _, r := range v.Ranges {
		if !ranges && r.Equal {
			continue
		}
		what := "equal"
		if !r.Equal {
			what = fmt.Sprintf("DIFFERENT from offset %d on", *r.First)
		}
		fmt.Fprintf(w, "%s: offsets %d to %d %s:", name, r.From, r.To-1, what)
		for i, c := range r.Copies {
			if i > 0 {
				fmt.Fprint(w, ";")
			}
			fmt.Fprintf(w, " broker %d %s, %d bytes in %d batches", c.Broker, c.Checksum, c.Bytes, c.Batches)
		}
		fmt.Fprintln(w)
	}
	of := "of brokers " + list(v.Replicas)
	different := slices.ContainsFunc(v.Ranges, func(r admin.ComparedRange) bool { return !r.Equal })
	switch {
	case len(v.Replicas) < 2:
		fmt.Fprintf(w, "%s: there is no other replica to compare with\n", name)
	case different:
		fmt.Fprintf(w, "%s: offsets %d to %d %s are NOT equal\n", name, v.From, v.To-1, of)
	case v.From == v.To:
		fmt.Fprintf(w, "%s: the logs %s are equal: empty at offset %d\n", name, of, v.From)
	default:
		fmt.Fprintf(w, "%s: offsets %d to %d %s are equal: %s, %d bytes\n", name, v.From, v.To-1, of, v.Checksum, v.Bytes)
	}
}
