package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

func newRemoteVerifyCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var store cli.BackupFlags
	var options admin.VerifyOptions
	var offline bool
	var at string
	cmd := &cobra.Command{
		Use:   "verify [TOPIC...]",
		Short: "Verify that the bucket has the records of tiered topics and of the backup",
		Long: `For a tiered partition, check that each of its objects exists and has the right size, and that no
offsets are missing between the bucket and the leader's disk.

For the backup, check the objects of all recovery points. The command names the newest point that
has all of its objects, and lists the points that are missing.

Only --crc finds damage within an object. With --repair, the brokers then upload the records of
damaged backup objects again.

The command reads the bucket itself, and asks the brokers for the offsets, which needs Describe
on the cluster and on the topics. It exits with 0 if it has checked every partition and found
no fault. With --offline or --store, it checks only the backup, and needs
no cluster.`,
		Example: `  klamm backup verify -c server.properties -b broker1:9092
  klamm backup verify orders --crc -c server.properties
  klamm backup verify --offline --at 2h -c server.properties`,
		ValidArgsFunction: flags.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			options.Topics, options.CRC = cli.WholeTopics(args), options.CRC || options.Repair
			if cmd.Flags().Changed("at") {
				var err error
				if options.At, err = grammar.Time(at, time.Now()); err != nil {
					return cli.Usagef("--at: %w", err)
				}
			}
			if offline || store.Store != "" {
				return verifyOffline(cmd, &flags, &store, options)
			}
			bucket, err := store.Open(cmd)
			if err != nil {
				return err
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				defer cli.NewReadDisplay(cmd).Show(c.ReadProgress)()
				result, err := c.VerifyRemoteWith(ctx, bucket, options)
				if err != nil {
					return err
				}
				return errors.Join(cli.Show(cmd, &flags, result, printRemoteVerification), remoteVerdict(result), backupVerdict(result.Backup))
			})
		},
	}
	flags.Register(cmd)
	store.Register(cmd)
	cmd.Flags().BoolVar(&options.CRC, "crc", false, "download every object, and check its CRCs")
	cmd.Flags().BoolVar(&options.Repair, "repair", false, "like --crc, and ask the brokers to replace damaged objects of the backup")
	cmd.Flags().StringVar(&at, "at", "", "check only the newest recovery point up to this time, such as 0s for now, or 2h for that long ago")
	cmd.Flags().BoolVar(&offline, "offline", false, "check only the backup, without a cluster")
	return cmd
}

func remoteVerdict(v *admin.RemoteVerification) error {
	var unchecked []string
	faults := 0
	for _, p := range v.Partitions {
		faults += len(p.Faults)
		if p.Error != "" {
			unchecked = append(unchecked, fmt.Sprintf("%s-%d: %s", p.Topic, p.Partition, p.Error))
		}
	}
	if v.HiddenTopics > 0 {
		unchecked = append(unchecked, fmt.Sprint("tiered topics that this principal may not describe: ", v.HiddenTopics))
	}
	if faults == 0 {
		return cli.Incomplete(unchecked)
	}
	return errors.Join(fmt.Errorf("found %d fault(s); see docs/operate/runbook.md#the-bucket-has-lost-objects", faults), cli.Incomplete(unchecked))
}

func printRemoteVerification(w io.Writer, v *admin.RemoteVerification) error {
	if v.Backup != nil {
		if err := printBackupCheck(w, v.Backup); err != nil || len(v.Partitions) == 0 {
			return err
		}
		fmt.Fprintln(w)
	}
	var faults []string
	table := cli.NewTable(w, "TOPIC", "PARTITION", "SEGMENTS", "SIZE", "RESULT")
	for _, p := range v.Partitions {
		result := "ok"
		if len(p.Faults) > 0 {
			result = fmt.Sprint(len(p.Faults), " fault(s)")
		} else if p.Error != "" {
			result = "incomplete"
		}
		table.Row(p.Topic, p.Partition, p.Segments, grammar.FormatSize(p.Bytes), result)
		for _, f := range p.Faults {
			faults = append(faults, fmt.Sprintf("%s-%d, offsets %d to %d: %s", p.Topic, p.Partition, f.From, f.To-1, f.Message))
		}
	}
	table.Notes("fault", faults)
	return table.Flush()
}

func newRemoteReleaseCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var store cli.BucketFlags
	var held string
	cmd := &cobra.Command{
		Use:   "release TOPIC-ID | --point TIME",
		Short: "Give up the objects of an unknown topic, or a held recovery point",
		Long: `Let the brokers delete objects that they keep because these may be the last copy of some records.

If a topic is missing from the metadata although nobody deleted it, its objects stay in the bucket.
Pass the topic's ID to mark it as deleted. A broker then removes its objects after
klamm.remote.delete.delay.ms.

A recovery point that klamm backup status lists as held does not expire. Pass its time to --point
to let it expire.

The command writes to the bucket itself, and refuses a topic that exists.`,
		Example: `  klamm backup release q1Sh9yTnRaO3vXk0bWm2Zw -c server.properties
  klamm backup release --point 2026-01-31T12:00:00.250Z -c server.properties`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case held != "" && len(args) == 0:
				return releasePoint(cmd, &flags, &store, held)
			case held != "" || len(args) != 1:
				return cli.Usagef("%s takes one topic ID, or --point; see %[1]s --help", cmd.CommandPath())
			}
			id, err := protocol.ParseUUID(args[0])
			if err != nil || id == protocol.ZeroUUID {
				return cli.Usagef("%q is not a topic ID; klamm backup status lists the unknown ones", args[0])
			}
			bucket, err := store.Open(cmd)
			if err != nil {
				return err
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				plan, err := c.PlanRemoteReleaseIn(ctx, bucket, id)
				if err != nil {
					return err
				}
				if proceed, err := cli.Preview(cmd, &flags, plan, printRemoteRelease, "Delete these objects, which may be the last copy of their records?"); !proceed {
					return err
				}
				if err := c.ReleaseRemote(ctx, plan); err != nil {
					return err
				}
				return flags.Report(cmd, "released", "topic ID", plan.TopicID)
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().StringVar(&held, "point", "", "TIME of a held recovery point, as klamm backup status prints it")
	store.Register(cmd)
	return cmd
}

func printRemoteRelease(w io.Writer, r *admin.RemoteRelease) error {
	table := cli.NewTable(w, "TOPIC", "PREFIX", "OBJECTS", "SIZE")
	table.Row(r.Topic, r.Prefix, r.Objects, grammar.FormatSize(r.Bytes))
	return table.Flush()
}
