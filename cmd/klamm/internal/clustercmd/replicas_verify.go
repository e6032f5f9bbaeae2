package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

func newReplicasVerifyCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var partitions []int32
	var ranges bool
	cmd := &cobra.Command{
		Use:   "verify TOPIC[/PARTITIONS]...",
		Short: "Verify that the replicas of topics are identical",
		Long: `Fetch each partition from its leader and all followers, and compare checksums of
the committed offsets that all replicas still have. If they differ, print the first
offset that differs. Brokers compact at different times. For a compacted topic, the
command therefore compares the records that all replicas have, and the last committed
value of each key. That takes about 80 bytes of memory per key and replica.
For a tiered topic, it begins at the local records; klamm backup verify checks the others.

The command fetches as a consumer, so it works with klamm and Kafka brokers. The
exit code is 0 if all replicas responded and are equal.`,
		Example: `  klamm partition verify orders --bootstrap-server localhost:9092
  klamm partition verify orders/0,3 refunds --ranges --bootstrap-server localhost:9092`,
		Args: cli.AtLeastOne("topic"), ValidArgsFunction: flags.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			all, names, bad := []verifiedPartition{}, []string{}, 0
			err := flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				defer cli.NewReadDisplay(cmd).Show(c.ReadProgress)()
				for _, arg := range args {
					if _, err := grammar.Topics(arg); err != nil {
						return fmt.Errorf("%q is not a valid topic name, nor partitions such as orders/0,3", arg)
					}
					topic, named, err := c.ResolveTopic(ctx, arg)
					if err != nil {
						return err
					}
					if named != nil && len(partitions) > 0 {
						return cli.Usagef("%q names partitions, so --partitions cannot be given too", arg)
					}
					names = append(names, topic)
					err = c.VerifyReplicas(ctx, topic, slices.Concat(named, partitions), func(result admin.VerifiedPartition) {
						if !result.Equal {
							bad++
						}
						if !flags.JSON {
							printVerified(cmd.OutOrStdout(), result, topic, ranges)
						}
						all = append(all, verifiedPartition{topic, result})
					})
					if err != nil {
						return err
					}
				}
				return nil
			})
			if err == nil && flags.JSON {
				err = cli.WriteJSON(cmd.OutOrStdout(), all)
			}
			if err == nil && bad > 0 {
				err = fmt.Errorf("%d of %d partitions of %s have replicas that differ or did not respond", bad, len(all), strings.Join(slices.Compact(names), ", "))
			}
			return err
		},
	}
	flags.RegisterWaiting(cmd)
	cmd.Flags().Int32SliceVarP(&partitions, "partitions", "p", nil, "partitions to verify, separated by commas; an empty list means all")
	cmd.Flags().BoolVar(&ranges, "ranges", false, "print every range with its checksum")
	return cmd
}

// verifiedPartition is a result of partition verify.
type verifiedPartition struct {
	Topic string `json:"topic"`
	admin.VerifiedPartition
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
	of := "of brokers " + cli.FormatIDs(v.Replicas)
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
