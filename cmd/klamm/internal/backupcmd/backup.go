package backupcmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

// New returns the command klamm backup.
func New() *cobra.Command {
	cmd := cli.Group("backup", "Manage the backup, restore from it, and check tiered storage",
		newBackupEnableCommand(), newBackupDisableCommand(), newBackupWaitCommand(),
		newRemoteStatusCommand(), newRemoteVerifyCommand(), newRemoteReleaseCommand(), newRestoreCommand())
	cmd.Long = `With the backup on, the brokers write a recovery point to a bucket at each interval. It has all
topics, the groups' positions and the metadata. docs/operate/backup.md has the details.

  1. Give each broker remote.log.storage.system.enable=true and klamm.remote.url.
  2. klamm backup enable                        turns the backup on
  3. klamm backup status                        shows the age of the newest point
  4. klamm backup verify -c server.properties   checks the objects in the bucket
  5. klamm backup restore -c server.properties  brings back topics, or the whole cluster

The brokers take the recovery points by themselves. Before a risky change, run klamm backup wait.
It returns once a point has everything that is committed now, except in excluded topics.

The commands status, verify and release also cover tiered storage, even if the backup is off.`
	return cmd
}

func newBackupEnableCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var interval time.Duration
	cmd := &cobra.Command{
		Use:   "enable",
		Short: "Turn the backup on, or change its interval",
		Long: `Check that each running broker has a bucket, and set ` + admin.BackupIntervalKey + ` for all brokers.
Afterwards, a broker can join the cluster only if it has a bucket and runs a klamm that supports
the backup. The command therefore asks first, unless --yes is given.`,
		Example: `  klamm backup enable
  klamm backup enable --interval 5m --yes`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if interval < time.Millisecond {
				return cli.Usagef("--interval must be at least 1ms; klamm backup disable turns the backup off")
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				if err := c.CheckBuckets(ctx); err != nil {
					return err
				}
				return setBackupInterval(ctx, cmd, &flags, c, interval, "Take a recovery point every "+grammar.FormatMs(interval.Milliseconds())+
					"? Brokers of Kafka, of earlier releases and without a bucket cannot join afterwards.")
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cli.DurationFlag(cmd, &interval, "interval", time.Minute, "time between two recovery points")
	return cmd
}

func newBackupDisableCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "disable",
		Short: "Turn the backup off",
		Long: `Set ` + admin.BackupIntervalKey + ` to 0 for all brokers. The recovery points stay in the bucket until
you delete them. They lose the records of tiered topics as retention deletes those. The command
asks first, unless --yes is given.`,
		Example: `  klamm backup disable`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				return setBackupInterval(ctx, cmd, &flags, c, 0, "Stop taking recovery points? Nothing that is written afterwards can be restored.")
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	return cmd
}

func setBackupInterval(ctx context.Context, cmd *cobra.Command, flags *cli.ClusterFlags, c *admin.Client, interval time.Duration, question string) error {
	brokers := admin.ConfigResource{Type: kmsg.ConfigResourceTypeBroker}
	changes := admin.ConfigChanges{admin.BackupIntervalKey: new(strconv.FormatInt(interval.Milliseconds(), 10))}
	if flags.DryRun {
		return cli.PreviewConfigs(ctx, cmd, flags, c, brokers, changes)
	}
	if err := flags.Approve(cmd, "%s", question); err != nil {
		return err
	}
	made, err := cli.AlterConfigs(ctx, cmd, c, brokers, changes)
	if err != nil {
		return err
	}
	return flags.ReportChanges(cmd, "altered", "configs of", brokers.String(), made)
}

func newBackupWaitCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var limit time.Duration
	cmd := &cobra.Command{
		Use:   "wait [TOPIC...]",
		Short: "Wait until the backup has everything that is committed now",
		Long: `Wait until the backup has an atomic recovery point with everything that is committed now. That takes
up to two intervals, plus the time for the uploads. klamm backup enable --interval shortens it. The
command prints the time of the point, which klamm backup restore takes as --at.

A recovery point has no records of the topics that match klamm.backup.exclude.topics. The command
lists those topics. If you pass topics, it fails if one of them is excluded or does not exist.`,
		Example: `  klamm backup wait
  klamm backup wait orders && klamm topic delete orders`,
		ValidArgsFunction: flags.CompleteTopics,
		SuggestFor:        []string{"now", "create", "take", "start", "run"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 0 {
				return cli.Usagef("--wait must not be negative")
			}
			return flags.WithClientWithin(cmd, limit, func(ctx context.Context, c *admin.Client, remaining time.Duration) error {
				point, err := c.AwaitPoint(ctx, remaining, cli.WholeTopics(args)...)
				if err != nil {
					return err
				}
				return cli.Show(cmd, &flags, point, printAwaitedPoint)
			})
		},
	}
	flags.Register(cmd)
	cli.DurationFlag(cmd, &limit, "wait", 0, "how long to wait for the point (default: three intervals and 5m)")
	return cmd
}

// listedExclusions limits the excluded topics in the text. JSON has all.
const listedExclusions = 20

func printAwaitedPoint(w io.Writer, p *admin.AwaitedPoint) error {
	text := fmt.Sprintf("the atomic recovery point %s has all that was committed before this command", grammar.FormatTime(p.TimeMs))
	if p.ExcludedTopics > 0 {
		text = fmt.Sprintf("the atomic recovery point %s has what was committed before this command, except in %d topic(s) that klamm.backup.exclude.topics matches",
			grammar.FormatTime(p.TimeMs), p.ExcludedTopics)
	}
	if names := p.Excluded[:min(len(p.Excluded), listedExclusions)]; len(names) > 0 {
		text += ": " + strings.Join(names, ", ")
		if more := p.ExcludedTopics - len(names); more > 0 {
			text += fmt.Sprintf(" and %d more", more)
		}
	}
	_, err := fmt.Fprintln(w, text)
	return err
}
